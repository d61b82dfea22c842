/** Restores the latest recovery point without an operator, and retries until that succeeds. See ../DESIGN.md. */
import { setTimeout as sleep } from "node:timers/promises";
import { messageOf } from "../../lib/caught.ts";
import type { RestoreControl } from "../../replication/raft/auto/supervise-restore.ts";
import type { NewMemberOptions } from "../../server/datadir/new-member.ts";
import { abandonAutomaticRestore } from "../../server/datadir/staging.ts";
import { type Catalog, readCatalog } from "../catalog.ts";
import type { EncryptedTarget } from "../encrypted-target.ts";
import { isTimelineId, parseName } from "../names.ts";
import type { BackupTarget } from "../target.ts";
import { describeWriter } from "../timeline-file.ts";
import { type FirstTimeline, uploadFirstSnapshot } from "./first-snapshot.ts";
import { MeteredTarget } from "./metered-target.ts";
import { type Restored, restoreBackup, revisionBump } from "./restore-backup.ts";

export interface AutomaticRestoreOptions {
  /** Called for each attempt, so that a corrected key file takes effect. */
  readonly openTarget: () => Promise<EncryptedTarget>;
  readonly member: NewMemberOptions;
  readonly timeline: FirstTimeline;
  /** For how long the backup must not grow. */
  readonly quietMs: number;
  /** Runs before each attempt. Resolves with false if there is nothing to restore; a rejection is the reason to wait. */
  readonly isNeeded: (target: BackupTarget) => Promise<boolean>;
  /** The ways out of a wait, for the log. */
  readonly action: string;
}

/** Failed attempts transfer about this much in the long run, or one attempt's bytes if that is more. */
const retryBytesPerDay = 100_000_000;
const [dayMs, minuteMs] = [86_400_000, 60_000];

/** The delay after `failures` attempts in a row that each transferred `bytes`. It reaches its limit with the fourth. */
export function retryDelayMs(bytes: number, failures: number): number {
  const limitMs = Math.max(minuteMs, dayMs * Math.min(1, bytes / retryBytesPerDay));
  return limitMs / 4 ** Math.max(0, 4 - failures);
}

/**
 * Whether the target has neither a snapshot nor a change to a key. Stops listing at the first one.
 * @throws BackupTargetError if the listing fails.
 */
export async function isTargetEmpty(target: BackupTarget): Promise<boolean> {
  for (const id of (await target.directories()).filter(isTimelineId)) {
    for await (const page of target.scan(`${id}/`, { skipSizes: true })) {
      const files = page.flatMap(({ name }) => parseName(name) ?? []);
      if (files.some((file) => file.kind === "snapshot" || (file.kind === "entries" && file.revision > 1)))
        return false;
    }
  }
  return true;
}

/**
 * Creates the data directory of a single-member cluster, after the first snapshot of its history is in the target. Resolves with
 * undefined if there is nothing to restore.
 * @throws if the target's settings are invalid, or after `control.signal` is aborted.
 */
export async function restoreAutomatically(
  options: AutomaticRestoreOptions,
  control: RestoreControl,
): Promise<Restored | undefined> {
  const { member, timeline, quietMs, action } = options;
  const { signal, report, logger } = control;
  const target = new MeteredTarget(await options.openTarget(), signal);
  const progress = (step: string) => report("restoring the backup", { target: target.location, step });
  const retry = async <T>(attempt: () => Promise<T>): Promise<T> => {
    for (let [failures, lastBytes] = [0, 0]; ; ) {
      const startBytes = target.bytes;
      try {
        return await attempt();
      } catch (error) {
        signal.throwIfAborted();
        const bytes = target.bytes - startBytes;
        // An attempt that came much further than the previous one failed for another reason.
        [failures, lastBytes] = [bytes > 2 * lastBytes ? 1 : failures + 1, bytes];
        const delayMs = retryDelayMs(bytes, failures);
        const fields = { error: messageOf(error), "retry-after-seconds": Math.ceil(delayMs / 1000), action };
        report("waiting to restore the backup", { target: target.location, ...fields });
        await sleep(delayMs, undefined, { signal });
      }
    }
  };
  return retry(async () => {
    const opened = await options.openTarget();
    target.inner = opened;
    if (!(await options.isNeeded(target))) return undefined;
    progress(`checking for ${quietMs / 1000} s that no other cluster writes to the target`);
    const catalog = await readCatalog(target, { skipSizes: true });
    checkToken(catalog, timeline);
    await sleep(quietMs, undefined, { signal });
    await control.whenAllEmpty();
    await checkUnchanged(target, catalog);
    progress("downloading");
    const source = { target, catalog, goal: {}, timeline: undefined, bumpRevision: revisionBump };
    return restoreBackup({ ...source, ...member, isAutomatic: true }, logger, async (store) => {
      const upload = uploadFirstSnapshot(target, store, { ...timeline, keyId: opened.keyIds[0] }, signal);
      // A failed upload does not repeat the download.
      return retry(async () => {
        await control.whenAllEmpty();
        progress("uploading the first snapshot of the new history");
        return upload();
      });
    }).finally(() => abandonAutomaticRestore(member));
  });
}

/** Timelines of earlier versions have no digest. */
function checkToken({ histories }: Catalog, { tokenDigest }: FirstTimeline): void {
  const infos = histories.flatMap(({ tip, windows }) => (windows.length > 0 && tip.info) || []);
  if (infos.length === 0 || infos.some((info) => (info.tokenDigest ?? tokenDigest) === tokenDigest)) return;
  throw new Error(
    `the backup was written by ${describeWriter(infos[0]!)} with another --initial-cluster-token: ` +
      "if the configuration was copied from another site, correct --backup-to, and otherwise the token",
  );
}

/** Lists only what follows the end of each history. */
async function checkUnchanged(target: BackupTarget, { timelines, histories }: Catalog): Promise<void> {
  for (const id of (await target.directories()).filter(isTimelineId)) {
    const known = timelines.get(id);
    if (known !== undefined && !histories.some(({ tip }) => tip === known)) continue;
    const last = known?.segments.at(-1)?.last.name ?? "";
    for await (const page of target.scan(`${id}/entries-`, { startAfter: last, skipSizes: true })) {
      if (!page.some(({ name }) => name > last && parseName(name) !== undefined)) continue;
      const writer = known?.info === undefined ? `timeline ${id}` : describeWriter(known.info);
      throw new Error(`the backup is still growing (${writer}): stop the cluster that writes it`);
    }
  }
}
