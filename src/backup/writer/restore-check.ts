/** Runs the plan of an automatic restore on a listing of the target. */
import { messageOf } from "../../lib/caught.ts";
import { type Catalog, historyEndingAt, listErrorsOf } from "../catalog.ts";
import type { History } from "../histories.ts";
import { planAutomaticRestore } from "../plan-restore.ts";
import type { SnapshotFile } from "../read-files.ts";
import { describeTimeline } from "../timeline-file.ts";
import type { BackupDependencies } from "./dependencies.ts";

export type RestoreProblem = Readonly<Record<"error" | "action", string>>;

/** What the writer had stored before the listing started. */
interface Uploaded {
  readonly tipId: string;
  readonly snapshot: SnapshotFile;
}

/** Returns undefined if the restore would choose the writer's history. */
export function findRestoreProblem(
  { target, member, server }: BackupDependencies,
  catalog: Catalog,
  { tipId, snapshot }: Uploaded,
): RestoreProblem | undefined {
  const { timelines, histories, duplicates } = catalog;
  const tip = timelines.get(tipId);
  const base = timelines.get(snapshot.timeline);
  const isSnapshotListed = base?.snapshots.some(({ name }) => name === snapshot.name);
  if (tip === undefined || !isSnapshotListed) {
    const missing = tip === undefined ? tipId : snapshot.name;
    return {
      error: base?.listError ?? `${missing} was uploaded, but the target does not list it`,
      action: "check the target's permissions and its cache of listings, or use another --backup-to",
    };
  }

  const own =
    histories.find((history) => history.tip === tip) ??
    duplicates.get(tip) ??
    histories.find(({ lineage }) => lineage.some(({ timeline }) => timeline === tip));
  const remedy = actionFor(catalog, own);

  try {
    const { history } = planAutomaticRestore(catalog, target.location, { tokenDigest: member.tokenDigest });
    if (history !== own) {
      return {
        error: `the history of ${describeTimeline(history.tip)} has replaced that of this cluster`,
        action: remedy,
      };
    }

    // A copy of an idle member continues its history without a fork. Only entries that the leader lacks
    // reveal it.
    const isContinued = history.tip !== tip && history.endIndex > server.applied.index;
    if (!isContinued) return undefined;
    const error = `${describeTimeline(history.tip)} continues this cluster's history with entries that the cluster does not have`;
    return { error, action: actionFor(catalog, historyEndingAt(tip, timelines)) };
  } catch (error) {
    return { error: messageOf(error), action: remedy };
  }
}

const namedTimelinesMax = 20;

function actionFor({ timelines, duplicates }: Catalog, own: History | undefined): string {
  const isIncomplete = listErrorsOf(timelines.values()).length > 0;
  if (isIncomplete) return "let this member list and read every timeline in the target";

  const kept = new Set(own?.lineage.map(({ timeline }) => timeline));
  const others = [...timelines.values()].filter((one) => !kept.has(one) && duplicates.get(one) !== own);
  if (others.length === 0) return "if this outlasts the next upload, use a new --backup-to";

  const ids = others.slice(0, namedTimelinesMax).map(({ id }) => id);
  const more = others.length > ids.length ? ` and ${others.length - ids.length} more` : "";
  return `if this cluster has lost its data, stop it and restore the backup; otherwise give each cluster its own --backup-to, and move the directories of other histories out of the target: ${ids.join(" ")}${more}`;
}
