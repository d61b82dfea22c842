/** Restores any recovery point in a backup. */

import { dirname, join } from "node:path";
import { withFullTtl } from "../../codec/lease-row.ts";
import type { LogPosition } from "../../codec/raftpb/entry.ts";
import { withSpaceFor } from "../../datadir/copy-space.ts";
import { shrinkBackend, syncFiles } from "../../datadir/create-backend.ts";
import { newGeneration, newGenerationId, writeHistoryState } from "../../datadir/history-state.ts";
import { type Inventory, takeInventory } from "../../datadir/inventory.ts";
import { names } from "../../datadir/layout.ts";
import {
  clusterRows,
  createMemberDir,
  type NewCluster,
  type NewMemberOptions,
} from "../../datadir/new-member.ts";
import { assert } from "../../lib/assert.ts";
import { writeTextFile } from "../../lib/disk.ts";
import { isWitnessId, type RaftIndex, type Revision, termAfterJump } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import type { OnProgress } from "../../lib/progress-bar.ts";
import { tokenDigest } from "../../replication/raft/auto/protocol.ts";
import { Replay } from "../../replication/raft/start/replay.ts";
import { idsAfter, storedMembers } from "../../replication/shared-log/members.ts";
import { nodeDisk } from "../../runtime/disk/disk.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import { AuthState, authBuckets, authEnabledKey } from "../../state/auth/auth-state.ts";
import { leaseBucket } from "../../state/lease/lessor.ts";
import { membershipBuckets, removedRow } from "../../state/membership/cluster.ts";
import { parseMemberId } from "../../state/membership/member.ts";
import { alarmBucket } from "../../state/requests/alarm/alarms.ts";
import { bumpedTo } from "../../state/snapshot/file-rows.ts";
import type { Backend, MetaChange } from "../../storage/backend/backend.ts";
import { openBackend } from "../../storage/backend/open.ts";
import type { CopyLimits } from "../../storage/backend/space.ts";
import { type Catalog, readCatalog } from "../catalog.ts";
import { endOf, relatedHistories } from "../compare.ts";
import type { RecoveryPoint } from "../names.ts";
import {
  candidateHistories,
  type Goal,
  gapAfter,
  planRestore,
  type RestorePlan,
  strandedAfter,
} from "../plan-restore.ts";
import { encodePosition } from "../position.ts";
import type { SnapshotFile } from "../read-files.ts";
import type { BackupTarget } from "../target.ts";
import { readIdentity } from "../target-identity.ts";
import type { Generation, TimelineLink } from "../timeline-file.ts";
import { applyEntries, type Reached } from "./apply-entries.ts";
import { fetchSnapshot, snapshotSize } from "./fetch-snapshot.ts";
import { type LaterTrust, readLaterTrust } from "./later-trust.ts";

/**
 * Watch clients such as Kubernetes cache revisions. After restoring an older state, new revisions must exceed
 * any that they have seen. This also clears hundreds of bumps (replication/raft/revision-bump.ts) that never
 * reached the backup.
 */
export const revisionBump = 1_000_000_000_000;

/** SQLite's page cache for reads. It is small, because a restore must fit into any `--memory-limit`. */
export const cacheBytes = 2 * 1024 * 1024;

interface BackupSource {
  readonly target: BackupTarget;
  /** The contents of the target, if the caller has listed it. */
  readonly catalog?: Catalog;
  readonly goal: Goal;
  /** Restore this timeline and its ancestors. Required if several histories contain the recovery point. */
  readonly timeline: string | undefined;
  /**
   * Step by which the restored revision is raised until it exceeds every revision in the backup. The
   * resulting revision is marked as compacted. 0 disables both the bump and the compaction.
   */
  readonly bumpRevision: number;
  /** Set if a single member restores the backup in the place of its unusable data. */
  readonly bounds?: ReplacementBounds | undefined;
  /** Whether an operator restores the backup in the place of a member's data. */
  readonly replacesData?: boolean | undefined;
  /** Whether the restored member is known to have a cluster secret. */
  readonly hasClusterSecret?: boolean | undefined;
  /** Whether it will find a trust record in the backup that its current secret has sealed. */
  readonly hasTrustRecord?: boolean | undefined;
  /** The data directory on the disk that receives the database. */
  readonly beside?: Inventory;
  /** The free space to leave on that disk. Default: what a member needs for its WAL. */
  readonly keptBytes?: number;
  /** Follows the snapshot, and then the entries. The total is 0 for the work after them. */
  readonly onProgress?: OnProgress | undefined;
}

export type BackupRestoreOptions = BackupSource & NewMemberOptions;

export interface Restored extends Reached {
  readonly catalog: Catalog;
  readonly plan: RestorePlan;
  readonly snapshot: SnapshotFile;
  /** The last entry that the restored backend has applied. */
  readonly position: LogPosition;
  /** The initial revision of the new cluster. */
  readonly revision: Revision;
  /** Undefined for the latest recovery point, and for a cluster without a cluster secret. */
  readonly laterTrust: LaterTrust | undefined;
}

/** A complete backend whose data directory has not been published yet. */
export interface RestoredStore {
  readonly dir: string;
  readonly cluster: NewCluster;
  readonly generation: Generation;
}

/**
 * Creates the data directory for a member of a new cluster.
 * @param startHistory Uploads the store, and resolves with the end of the timeline that the member is to
 * continue.
 * @throws Error with a message for the operator if the backup cannot be restored.
 */
export async function restoreBackup(
  options: BackupRestoreOptions,
  logger: Logger,
  startHistory?: (store: RestoredStore) => Promise<TimelineLink>,
): Promise<Restored> {
  let restored: Restored | undefined;
  await createMemberDir(options, logger, async (dir, createCluster) => {
    let cluster: NewCluster | undefined;
    const beside = await takeInventory(options);
    restored = await restoreStore({ ...options, beside }, dir, logger, (data) => {
      cluster = createCluster(data);
      return clusterRows(cluster);
    });
    await syncFiles(dir);
    const site = {
      memberNames: [...options.initialCluster.keys()],
      tokenDigest: tokenDigest("backup", options.initialClusterToken),
    };
    // `--timeline` may name an ancestor of a history's tip.
    const { histories } = restored.catalog;
    const { tip } = restored.plan.history;
    const sources = histories.filter(({ lineage }) => lineage.some(({ timeline }) => timeline === tip));
    const generation = {
      id: newGenerationId(),
      replaces: relatedHistories(histories, sources, site).map(endOf),
    };
    const target = await readIdentity(options.target, generation.id);
    const written = await startHistory?.({ dir, cluster: cluster!, generation });
    // Otherwise the next restore could issue this one's revisions again.
    const isInBackup = written !== undefined;
    assert(
      isInBackup || !options.isAutomatic,
      "backup: an automatic restore is uploaded before it is published",
    );

    await writeTextFile(
      nodeDisk,
      join(dirname(dir), names.backupPosition),
      encodePosition({ generation, written, target }),
    );
    // The old cluster may run until the new one starts.
    if (written === undefined && options.bumpRevision > 0)
      await writeHistoryState(dirname(dir), newGeneration(generation.id));
    return { ...restored.position, cluster: cluster! };
  });
  return restored!;
}

/**
 * Creates a backend in `dir`, without syncing it. `newMembers` returns the rows that replace the membership;
 * its argument identifies the restored state.
 * @throws Error with a message for the operator if the backup cannot be restored.
 */
export async function restoreStore(
  source: BackupSource,
  dir: string,
  logger: Logger,
  newMembers: (data: string) => readonly MetaChange[] = () => [],
): Promise<Restored> {
  const { target, goal } = source;
  const catalog = source.catalog ?? (await readCatalog(target, { skipSizes: true }));
  const plan = planRestore(candidateHistories(catalog, target.location, source.timeline), goal);
  const copy = {
    purpose: "restore the backup",
    dir,
    beside: source.beside,
    bytes: await snapshotSize(target, plan),
    keptBytes: source.keptBytes,
  };
  return withSpaceFor(copy, (limits) =>
    buildStore({ ...source, catalog, plan, limits, snapshotBytes: copy.bytes }, dir, logger, newMembers),
  );
}

interface PlannedRestore extends BackupSource {
  readonly catalog: Catalog;
  readonly plan: RestorePlan;
  readonly limits: CopyLimits;
  /** Of the plan's best snapshot; 0 if unknown. */
  readonly snapshotBytes: number;
}

/** The part of the way from `start` to the goal that is done at `point`, and the whole way. */
function replayProgress(
  { goal, plan: { chain } }: PlannedRestore,
  start: RecoveryPoint,
  point: RecoveryPoint,
): [done: number, total: number] {
  if (goal.revision !== undefined) return [point.revision - start.revision, goal.revision - start.revision];

  const isBeforeEnd = goal.atMs !== undefined && goal.atMs < chain.to.atMs;
  // A clock may have been set back.
  if (isBeforeEnd) return [Math.max(0, point.atMs - start.atMs), goal.atMs! - start.atMs];
  return [point.index - start.index, chain.to.index - start.index];
}

async function buildStore(
  source: PlannedRestore,
  dir: string,
  logger: Logger,
  newMembers: (data: string) => readonly MetaChange[],
): Promise<Restored> {
  const { target, goal, catalog, plan, limits, snapshotBytes, onProgress } = source;
  const onRead = (bytes: number) => onProgress?.(bytes, snapshotBytes, "snapshot");
  const snapshot = await fetchSnapshot(target, plan, dir, logger, limits.keptBytes, onRead);
  const backend = await openBackend({ kind: "sqlite", dir, sync: false, cacheBytes, ...limits });
  try {
    // The member list of a shared log may become empty, which Raft forbids. The restore replaces the members
    // anyway.
    const replay = new Replay({ backend, clock: systemClock, logger, votersAfter: idsAfter });
    const onApplied = (point: RecoveryPoint) =>
      onProgress?.(...replayProgress(source, snapshot, point), "entries");
    const reached = await replay.run(() => applyEntries(target, plan, snapshot, goal, replay, onApplied));
    onProgress?.(0, 0);
    await shrinkBackend(backend);
    const { index, revision } = reached.point;
    if (goal.revision !== undefined && revision > goal.revision) {
      throw new Error(
        `revision ${goal.revision} is not in the backup: the cluster skipped it after its shared log had lost writes`,
      );
    }
    if (source.bounds !== undefined) checkReplacement(backend, source.bounds);
    const bumpRevision = bumpBeyond(catalog, revision, source.bumpRevision);
    // The cluster ID is derived from the recovery point, so members restored to different points cannot form
    // one cluster.
    const members = newMembers(`entry ${index} revision ${revision + bumpRevision}`);
    // A cluster retires the record of a witness that it has removed. After any other restore, the original
    // may still be running.
    const witness =
      source.replacesData && replay.witnessId !== undefined ? [removedRow(replay.witnessId)] : [];
    // Alarms describe the old members' disks, and would make the new cluster reject requests.
    const alarms = [...rowsOf(backend, alarmBucket)].map(({ key }) => ({
      bucket: alarmBucket,
      key,
      value: undefined,
    }));
    const laterTrust = await laterTrustOf(source, backend);
    const rows = [...members, ...witness, ...alarms, ...(laterTrust?.rows ?? [])];
    const position = await finalizeBackend(backend, rows, bumpRevision);
    const problem = reached.next
      ? undefined
      : (reached.problem ?? gapAfter(plan) ?? strandedAfter(catalog.histories, plan));
    return {
      ...reached,
      problem,
      catalog,
      plan,
      snapshot,
      position,
      laterTrust,
      revision: backend.position.revision,
    };
  } finally {
    await backend.close();
  }
}

async function laterTrustOf(
  {
    target,
    goal,
    timeline,
    catalog,
    plan,
    hasClusterSecret,
    hasTrustRecord,
  }: BackupSource & Pick<Restored, "catalog" | "plan">,
  backend: Backend,
): Promise<LaterTrust | undefined> {
  const isLatest = goal.revision === undefined && goal.atMs === undefined && timeline === undefined;
  if (isLatest) return undefined;

  const read = (bucket: string) =>
    new Map([...rowsOf(backend, bucket)].map(({ key, value }) => [key, value]));
  const auth = new AuthState();
  auth.load(read(authBuckets.auth), read(authBuckets.users), read(authBuckets.roles));
  // Other clusters must not pay for the download.
  if (auth.trust.isEmpty && !hasClusterSecret) return undefined;

  const restored = { history: plan.history, afterIndex: backend.position.appliedIndex };
  // An evicted host may have written another history. The record has what the honest ones add, and cannot be
  // forged.
  return readLaterTrust(target, catalog, restored, auth, { followsReplacements: !hasTrustRecord });
}

/** What the unusable data of a member still shows. */
export interface ReplacementBounds {
  /** The revision that the result must have. */
  readonly revisionMin: number;
  /** A result that ends before this entry must have authentication enabled. */
  readonly authIndex?: number | undefined;
}

export function isAuthEnabledIn(backend: Backend): boolean {
  const rows = backend.meta(authBuckets.auth, undefined, 1000);
  return rows.some(({ key, value }) => key === authEnabledKey && value[0] === 1);
}

/** @throws Error if the restored state is out of bounds, or has other voters. */
function checkReplacement(backend: Backend, { revisionMin, authIndex = 0 }: ReplacementBounds): void {
  const { revision, appliedIndex } = backend.position;
  if (revision < revisionMin)
    throw new Error(`the backup ends at revision ${revision}, and must reach ${revisionMin}`);

  if (appliedIndex < authIndex && !isAuthEnabledIn(backend)) {
    throw new Error(
      "the backup ends before authentication was enabled: restore it with `etclite utl restore --replace`, and enable that again before you admit clients",
    );
  }

  if (storedMembers(backend).voters().length > 1) {
    throw new Error(
      "the backup belongs to a cluster of several members: replace this member, or use --force-new-cluster if the others are gone",
    );
  }
}

/**
 * Returns the multiple of `step` that raises `revision` above every revision in the backup. After a repeated
 * restore, clients may have seen the revisions of the first restored cluster. A margin of half a step covers
 * revisions that were never backed up.
 */
function bumpBeyond({ timelines }: Catalog, revision: Revision, step: number): number {
  if (step === 0) return 0;
  let latest = revision;
  for (const { snapshots, segments } of timelines.values()) {
    for (const file of [...snapshots, ...segments.map(({ last }) => last)])
      if (file.revision > latest) latest = file.revision;
  }
  return step * Math.ceil((latest - revision) / step + 0.5);
}

/**
 * Replaces the membership, except for removed witnesses, and resets all leases to their full TTL, as a
 * snapshot restore does.
 */
export async function finalizeBackend(
  backend: Backend,
  newMembers: readonly MetaChange[],
  bumpRevision: number,
): Promise<LogPosition> {
  const { members, removed } = membershipBuckets;
  const meta: MetaChange[] = [];
  for (const bucket of [members, removed]) {
    for (const { key } of rowsOf(backend, bucket))
      if (!isWitnessId(parseMemberId(key))) meta.push({ bucket, key, value: undefined });
  }
  meta.push(...newMembers);
  for (const { key, value } of rowsOf(backend, leaseBucket)) {
    meta.push({ bucket: leaseBucket, key, value: withFullTtl(value) });
  }
  const { appliedIndex, appliedTerm, revision, compactRevision } = backend.position;
  const bumped = (revision + bumpRevision) as Revision;
  // Treat the membership change as one additional entry.
  const term = bumpRevision > 0 ? termAfterJump(appliedTerm, bumpRevision, bumped) : appliedTerm;
  const position = { index: (appliedIndex + 1) as RaftIndex, term };
  await backend.write({
    versions: bumpRevision > 0 ? [bumpedTo(bumped)] : [],
    meta,
    appliedIndex: position.index,
    appliedTerm: position.term,
    revision: bumped,
    compactRevision: bumpRevision > 0 ? bumped : compactRevision,
    // The bumped revision is stored as a row with an empty key, which may exist from an earlier restore.
    isImport: true,
  });
  return position;
}

function* rowsOf(
  backend: Backend,
  bucket: string,
): Generator<{ readonly key: string; readonly value: Uint8Array }> {
  for (let after: string | undefined; ;) {
    const rows = backend.meta(bucket, after, 1000);
    yield* rows;
    after = rows.at(-1)?.key;
    if (after === undefined) return;
  }
}
