/**
 * Converts a data directory to etcd's format: the backend becomes the bbolt database, and the entries that it
 * has not applied become etcd's WAL. The member keeps its identity.
 */

import { chmod } from "node:fs/promises";
import { join } from "node:path";
import { type ConfState, emptyConfState } from "../../codec/raftpb/entry.ts";
import { isWitnessId, type RaftIndex } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import type { OnProgress } from "../../lib/progress-bar.ts";
import { finish, isPause } from "../../lib/steps.ts";
import { membersAfter } from "../../replication/raft/start/force-new-cluster.ts";
import { reconcile } from "../../replication/raft/start/reconcile.ts";
import { rm } from "../../runtime/disk/claimed-files.ts";
import { nodeDisk } from "../../runtime/disk/disk.ts";
import { chownTreeToDirOwner, diskForOwner } from "../../runtime/files/dir-owner.ts";
import { exists } from "../../runtime/files/exists.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import { storedConfState } from "../../state/membership/conf-state-row.ts";
import { withoutV2 } from "../../state/requests/from-v2.ts";
import { MemoryBackendPair } from "../../state/snapshot/backend-pair.ts";
import { entryInCopy } from "../../state/snapshot/lease-times.ts";
import { encodeRaftData } from "../../state/snapshot/raft-data.ts";
import { bucketsAt, copyPlainBuckets } from "../../state/snapshot/store-buckets.ts";
import type { Backend, BackendPosition } from "../../storage/backend/backend.ts";
import { openBackend } from "../../storage/backend/open.ts";
import { planDatabase } from "../../storage/bbolt/plan-database.ts";
import { writeDatabase } from "../../storage/bbolt/write-database.ts";
import { writeSnapshotFile } from "../../storage/etcd-wal/snapshot-file.ts";
import { writeEtcdLog } from "../../storage/etcd-wal/write-log.ts";
import { openWal } from "../../storage/wal/open.ts";
import type { WalContents } from "../../storage/wal/wal.ts";
import { databaseIn, isEtcdMember, snapDirIn, walDirIn, writeEtcdGuardFile } from "../etcd-guard-file.ts";
import { memberDirOf, names, stagingDirOf } from "../layout.ts";
import { lockStopped, requireOwnWal } from "../offline/open-stopped.ts";
import { clearStagingDir, lockStagingDir } from "../staging.ts";

export interface ExportOptions {
  /** etclite's data directory. Its server must be stopped. */
  readonly dataDir: string;
  /** The server's `--wal-dir`, if any. */
  readonly walDir: string | undefined;
  /** The data directory to create for etcd. */
  readonly to: string;
  /** Receives the bytes of the database that are written, and its size. */
  readonly onProgress?: OnProgress;
}

/** The mode that etcd gives its directories. */
const dirMode = 0o700;

/**
 * Placed at the path of etcd's database until the export is complete, so that etcd fails to start. etcd
 * ignores the staging directory and would otherwise start empty.
 */
const incompleteNotice = new TextEncoder().encode(
  "`etclite utl export` was interrupted, has failed or is still running, so this data directory is incomplete. Repeat the export.\n",
);

/**
 * @throws Error if `to` has a `member` directory, unless that is only the notice of an interrupted export.
 */
async function rejectExistingMember(to: string): Promise<void> {
  const member = memberDirOf(to);

  const wasInterrupted = await exists(stagingDirOf(to, "export"));
  if (wasInterrupted) {
    const isUsed = (await isEtcdMember(member)) || (await exists(join(member, names.lock)));
    if (!isUsed) return;
  }

  if (await exists(member)) throw new Error(`${member} exists already`);
}

/**
 * Durable when it resolves. Rejects if the source is in use or corrupt, or if `to` already holds a member's
 * data.
 */
export async function exportToEtcd(options: ExportOptions, logger: Logger): Promise<void> {
  const { dataDir, walDir, to, onProgress } = options;
  const member = memberDirOf(to);
  const staging = stagingDirOf(to, "export");
  await rejectExistingMember(to);

  const source = await lockStopped(dataDir, walDir, undefined);
  try {
    if (source.found.isCache) {
      throw new Error(
        `${dataDir} is the cache of a shared log, and may lack its latest writes: run \`etcdctl snapshot save\` on a ` +
          "running member, and restore that file with etcdutl",
      );
    }
    requireOwnWal(source);

    const lock = await lockStagingDir(to, "export");
    try {
      await writeEtcdGuardFile(member, incompleteNotice);
      await clearStagingDir(staging);
      await rm(walDirIn(member), { recursive: true, force: true });
      const { revision, appliedIndex } = await convert(
        source.store,
        source.found.log,
        staging,
        logger,
        onProgress,
      );
      await publish(staging, to);
      logger.info("exported to etcd", { "data-dir": to, revision, "applied-index": appliedIndex });
    } catch (error) {
      // Keep the notice and the staging directory. Without them, a server would start here with an empty
      // store.
      await clearStagingDir(staging);
      throw error;
    } finally {
      lock.release();
    }
    await rm(staging, { recursive: true, force: true });
    await nodeDisk.syncDir(to);
  } finally {
    source.release();
  }
}

/** Writes `snap` and `wal` in etcd's format into `staging`. Returns the position of the database. */
async function convert(
  storeDir: string,
  log: string,
  staging: string,
  logger: Logger,
  onProgress: OnProgress | undefined,
): Promise<BackendPosition> {
  const backend = await openBackend({ kind: "sqlite", dir: storeDir });
  try {
    const contents = await readUnapplied(log, backend, logger);
    if (contents.hardState?.isRecovering) {
      throw new Error(
        "this member has lost the end of its WAL, and etcd would vote as if it had not: start it until it has caught up with " +
          "its peers, or once with --force-new-cluster, and repeat the export",
      );
    }
    const confState = votersOf(backend);
    if ([...membersAfter(confState, contents.entries).voters].some(isWitnessId)) {
      throw new Error(
        "the cluster has a witness, which etcd does not support: run `etclite ctl witness remove` while both members are running, or " +
          "start this one once with --force-new-cluster, and repeat the export",
      );
    }
    const snap = snapDirIn(staging);
    await nodeDisk.makeDir(snap);
    const data = await writeFileOf(backend, join(snap, "db"), onProgress);
    const { appliedIndex: index, appliedTerm: term } = backend.position;
    // If the member was killed before its first flush, etcd too replays the WAL from its first entry.
    const record = index === 0 ? undefined : { index, term, confState };
    if (record) await writeSnapshotFile(nodeDisk, snap, { metadata: record, data });
    const hardState = contents.hardState;
    if (!hardState) throw new Error(`the WAL in ${log} has no hard state`);
    await writeEtcdLog(nodeDisk, walDirIn(staging), {
      metadata: contents.metadata,
      hardState: { ...hardState, commit: Math.max(hardState.commit, index) as RaftIndex },
      snapshot: record,
      entries: contents.entries.map(withoutV2).map(entryInCopy),
    });
    return backend.position;
  } finally {
    await backend.close();
  }
}

/** Moves the staged files into `to/member`. Replacing the notice with the database is the commit point. */
async function publish(staging: string, to: string): Promise<void> {
  const member = memberDirOf(to);
  const snap = snapDirIn(member);
  for (const name of await nodeDisk.list(snap)) if (name !== "db") await nodeDisk.remove(join(snap, name));
  for (const name of await nodeDisk.list(snapDirIn(staging))) {
    if (name !== "db") await nodeDisk.rename(join(snapDirIn(staging), name), join(snap, name));
  }
  await nodeDisk.rename(walDirIn(staging), walDirIn(member));
  for (const path of [to, member, snap, walDirIn(member)]) await chmod(path, dirMode);
  for (const path of [databaseIn(staging), member]) chownTreeToDirOwner(to, path);
  for (const path of [snap, member]) await nodeDisk.syncDir(path);
  await nodeDisk.rename(databaseIn(staging), databaseIn(member));
  await nodeDisk.syncDir(snap);
}

/** Reads the WAL entries that the backend has not applied, after the same recovery as at a start. */
async function readUnapplied(dir: string, backend: Backend, logger: Logger): Promise<WalContents> {
  const walFiles = { dir, disk: diskForOwner(dir), clock: systemClock };
  const { wal, contents } = await reconcile({
    stores: new MemoryBackendPair(() => backend),
    walFiles,
    openWal: (metadata, from) => openWal({ ...walFiles, metadata }, from),
    logger,
    forceNewCluster: false,
  });
  await wal.close();
  return contents;
}

/** Writes the backend as a bbolt database, and returns the payload for the matching Raft snapshot. */
async function writeFileOf(backend: Backend, path: string, onProgress?: OnProgress): Promise<Uint8Array> {
  const copies = finish(copyPlainBuckets(backend));
  const buckets = bucketsAt(backend, backend.position.revision, copies);
  const plan = finish(planDatabase(buckets));
  const file = await nodeDisk.open(path, "create");
  try {
    let at = 0;
    for (const chunk of writeDatabase(buckets, plan)) {
      if (isPause(chunk)) continue;
      await file.write(chunk, at);
      at += chunk.length;
      onProgress?.(at, plan.bytes);
    }
    await file.sync();
  } finally {
    await file.close();
  }
  return encodeRaftData(copies);
}

function votersOf(backend: Backend): ConfState {
  if (backend.position.appliedIndex === 0) return emptyConfState;

  const state = storedConfState(backend);
  if (state === undefined) throw new Error("the backend has no voter configuration");
  return state;
}
