/** Restores the latest recovery point without an operator, and retries until that succeeds. See ../DESIGN.md. */

import { setTimeout as sleep } from "node:timers/promises";
import { messageOf } from "../../lib/caught.ts";
import { systemClock } from "../../lib/runtime/system-clock.ts";
import type { RestoreControl } from "../../replication/raft/auto/supervise-restore.ts";
import type { ReplacedData } from "../../server/datadir/history-record.ts";
import type { NewMemberOptions } from "../../server/datadir/new-member.ts";
import { abandonAutomaticRestore } from "../../server/datadir/staging.ts";
import { authBuckets, authEnabledKey } from "../../state/auth/auth-state.ts";
import { openBackend } from "../../storage/backend/open.ts";
import { grantPermit, hasPermit } from "../auth-permit.ts";
import { type Catalog, readCatalog } from "../catalog.ts";
import { revisionOf } from "../compare.ts";
import type { EncryptedTarget } from "../encrypted-target.ts";
import { isTimelineId, parseName } from "../names.ts";
import { planAutomaticRestore } from "../plan-restore.ts";
import type { BackupTarget, ListedFile, OutageWait } from "../target.ts";
import { describeWriter } from "../timeline-file.ts";
import { type FirstTimeline, uploadFirstSnapshot } from "./first-snapshot.ts";
import { MeteredTarget } from "./metered-target.ts";
import { cacheBytes, type Restored, restoreBackup, revisionBump } from "./restore-backup.ts";

export interface AutomaticRestoreOptions {
  /** Called for each attempt, so that a corrected key file takes effect. */
  readonly openTarget: (wait?: OutageWait) => Promise<EncryptedTarget>;
  readonly member: NewMemberOptions;
  readonly timeline: FirstTimeline;
  readonly backupDelayMs: number;
  /** `--enable-authorization` */
  readonly enablesAuth: boolean;
  /** Runs before each attempt. Resolves with false if there is nothing to restore; a rejection is the reason to wait. */
  readonly isNeeded: (target: BackupTarget) => Promise<boolean>;
  /** The ways out of a wait, for the log. */
  readonly action: string;
  /** Set if the member has data. It is set aside only when the restored data is complete. */
  readonly replaced?: ReplacedData | undefined;
  /** Whether the first failure ends the restore, because the member may be able to serve without it. */
  readonly triesOnce?: boolean | undefined;
}

/** Failed attempts transfer about this much in the long run, or one attempt's bytes if that is more. */
const retryBytesPerDay = 100_000_000;
const [dayMs, minuteMs] = [86_400_000, 60_000];
/** Every valid snapshot is larger: it starts with bbolt's two meta pages. */
const snapshotBytesMin = 2048;

/** The delay after `failures` attempts in a row that each transferred `bytes`. It reaches its limit with the fourth. */
export function retryDelayMs(bytes: number, failures: number): number {
  const limitMs = Math.max(minuteMs, dayMs * Math.min(1, bytes / retryBytesPerDay));
  return limitMs / 4 ** Math.max(0, 4 - failures);
}

/**
 * Whether no name shows that a key was ever written, and no file can be a snapshot, which may hold users. Stops listing at the first one.
 * @throws BackupTargetError if the listing fails.
 */
export async function isTargetEmpty(target: BackupTarget): Promise<boolean> {
  const hasData = ({ name, bytes }: ListedFile) => {
    const file = parseName(name);
    if (file === undefined || file.kind === "metadata") return false;
    return file.revision > 1 || (file.kind === "snapshot" && bytes >= snapshotBytesMin);
  };
  for (const id of (await target.directories()).filter(isTimelineId)) {
    for await (const page of target.scan(`${id}/`)) if (page.some(hasData)) return false;
  }
  return true;
}

/** How long to watch for another writer: three of its upload intervals, less the age of the last upload if they are long. */
export function quietMs({ histories }: Catalog, delayMs: number, wallMs: number): number {
  const lastMs = Math.max(...histories.map(({ windows }) => windows.at(-1)?.to.atMs ?? 0));
  return Math.max(1000, 3 * Math.min(delayMs, 10_000), 3 * delayMs - Math.max(0, wallMs - lastMs));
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
  const { member, timeline, action, replaced } = options;
  const { signal, report, logger } = control;
  const target = new MeteredTarget(await options.openTarget(), signal);
  let step = "";
  const progress = (next: string) => {
    step = next;
    report("restoring the backup", { target: target.location, step });
  };
  const wait = async (error: string, delayMs: number) => {
    signal.throwIfAborted();
    if (options.triesOnce) throw new Error(error);
    const fields = { error, "retry-after-seconds": Math.ceil(delayMs / 1000), action };
    report("waiting to restore the backup", { target: target.location, ...fields });
    await sleep(delayMs, undefined, { signal });
    progress(step);
  };
  const retry = async <T>(attempt: () => Promise<T>): Promise<T> => {
    for (let [failures, lastBytes] = [0, 0]; ; ) {
      const startBytes = target.bytes;
      try {
        return await attempt();
      } catch (error) {
        const bytes = target.bytes - startBytes;
        // An attempt that came much further than the previous one failed for another reason.
        [failures, lastBytes] = [bytes > 2 * lastBytes ? 1 : failures + 1, bytes];
        await wait(messageOf(error), retryDelayMs(bytes, failures));
      }
    }
  };
  return retry(async () => {
    progress("listing the target");
    // A request that finds the link down transfers nothing, so its delay starts at seconds even if it is large.
    const opened = await options.openTarget((reason, bytes, failures) =>
      wait(reason, Math.min(500 * 2 ** failures, retryDelayMs(bytes, 4))),
    );
    target.inner = opened;
    if (!(await options.isNeeded(target))) return undefined;
    const catalog = await readCatalog(target, { skipSizes: true });
    planAutomaticRestore(catalog, target.location, timeline.tokenDigest);
    if (replaced?.revision && catalog.histories.every((history) => revisionOf(history) < replaced.revision))
      throw new Error(`the backup does not reach revision ${replaced.revision}, which this member has`);
    const watchMs = quietMs(catalog, options.backupDelayMs, systemClock.wallMs());
    progress(`checking for ${Math.ceil(watchMs / 1000)} s that no other cluster writes to the target`);
    await sleep(watchMs, undefined, { signal });
    await control.whenAllEmpty();
    await checkUnchanged(target, catalog);
    progress("downloading");
    const source = { target, catalog, goal: {}, timeline: undefined, bumpRevision: revisionBump, replaced };
    return restoreBackup({ ...source, ...member, isAutomatic: true }, logger, async (store) => {
      // The download may have taken hours.
      await checkUnchanged(target, catalog);
      const [keyId] = opened.keyIds;
      const needsPermit =
        keyId !== undefined && !options.enablesAuth && !(await hasAuthentication(store.dir));
      if (needsPermit && opened.usesPermit && !(await hasPermit(target))) throw new Error(noPermitMessage);
      const upload = uploadFirstSnapshot(target, store, { ...timeline, keyId }, signal);
      // A failed upload does not repeat the download.
      return retry(async () => {
        await control.whenAllEmpty();
        progress("uploading the first snapshot of the new history");
        if (needsPermit) await grantPermit(target, keyId);
        return upload();
      });
    }).finally(() => abandonAutomaticRestore(member));
  });
}

async function hasAuthentication(dir: string): Promise<boolean> {
  const backend = await openBackend({ kind: "sqlite", dir, cacheBytes });
  try {
    const rows = backend.meta(authBuckets.auth, undefined, 1000);
    return rows.some(({ key, value }) => key === authEnabledKey && value[0] === 1);
  } finally {
    await backend.close();
  }
}

const noPermitMessage =
  "the latest recovery point has authentication disabled, but the backup has no valid file authentication-off-*, so later " +
  "files may have been deleted: start with --enable-authorization, or restore by hand if the cluster had no authentication";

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
