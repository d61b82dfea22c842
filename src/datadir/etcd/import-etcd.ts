/**
 * Converts a data directory of etcd 3.4 or later: the database becomes the backend, and the unapplied entries
 * become etclite's WAL. The member keeps its identity and can rejoin its cluster.
 */

import { stat } from "node:fs/promises";
import { decodeLogMetadata } from "../../codec/log-metadata.ts";
import type { ConfState, Entry, HardState } from "../../codec/raftpb/entry.ts";
import { type MemberId, noMember, type RaftIndex, type Term } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import type { OnProgress } from "../../lib/progress-bar.ts";
import { formatMinor, isBefore, oldestPeer, parseVersion } from "../../lib/versions.ts";
import { nodeDisk } from "../../runtime/disk/disk.ts";
import { isFileLocked } from "../../runtime/files/file-lock.ts";
import { metaBucket } from "../../state/membership/conf-state-row.ts";
import { formatId } from "../../state/membership/member.ts";
import { detectDowngrade } from "../../state/requests/cluster/detect-downgrade.ts";
import { readFileRow } from "../../state/snapshot/file-rows.ts";
import type { Imported } from "../../state/snapshot/import-database.ts";
import { spaceToRun } from "../../storage/backend/space.ts";
import { DatabaseFile } from "../../storage/bbolt/database-file.ts";
import type { EtcdLog } from "../../storage/etcd-wal/read-log.ts";
import { CopyTooLargeError, withSpaceFor } from "../copy-space.ts";
import { createBackendFromFile } from "../create-backend.ts";
import { createWal } from "../create-wal.ts";
import { databaseIn } from "../etcd-guard-file.ts";
import { hasEtcdWal } from "../layout.ts";
import { clusterVersionOf, type EtcdPaths, openSource, type Source } from "./open-source.ts";

export interface ImportPaths {
  readonly store: string;
  readonly log: string;
}

/**
 * Returns true if etcd created this directory but failed before it became a member: there is no WAL and
 * nothing was applied.
 */
export async function isUnused({ member, wal }: EtcdPaths): Promise<boolean> {
  if (await hasEtcdWal(wal)) return false;
  const path = databaseIn(member);
  if (await isFileLocked(path)) return false;

  // An empty file means that etcd was killed before it wrote the first pages.
  const { size } = await stat(path);
  if (size === 0) return true;

  const file = await DatabaseFile.open(nodeDisk, path);
  try {
    return (await readFileRow(file, metaBucket, "consistent_index")) === undefined;
  } finally {
    await file.close();
  }
}

/** etcd's files stay on the disk, so the member must be able to accept writes beside them. */
const copy = { purpose: "copy etcd's data", keptBytes: spaceToRun(0) };

/**
 * Imports etcd's data without modifying it. The result is durable when this resolves.
 * @throws Error if etcd's directory is in use, incomplete or inconsistent; CopyTooLargeError.
 */
export async function importEtcd(
  from: EtcdPaths,
  to: ImportPaths,
  logger: Logger,
  showProgress?: OnProgress,
): Promise<void> {
  const databasePath = databaseIn(from.member);
  if (await isFileLocked(databasePath)) {
    throw new Error(`${databasePath} is in use: stop etcd first`);
  }
  if (!(await hasEtcdWal(from.wal))) {
    throw new Error(
      `no etcd WAL in ${from.wal}: if etcd was started with --wal-dir, its WAL is in that directory. ` +
        `If ${databasePath} is a snapshot, restore it into a new directory with \`etcdutl snapshot restore\``,
    );
  }

  logger.info("importing etcd data directory", { database: databasePath, "wal-dir": from.wal });
  const { file, confState, options, log } = await openSource(from, logger);
  try {
    await checkClusterVersion({ file, options, confState, log });

    // The WAL may have its own disk. If that is full, each start would first copy the entire database.
    await withSpaceFor({ ...copy, dir: to.log, bytes: 0 }, async () => {});

    const onProgress = (_versions: number, bytes: number): void => showProgress?.(bytes, file.bytes);
    const imported = await withSpaceFor({ ...copy, dir: to.store, bytes: file.bytes }, ({ keptBytes }) =>
      createBackendFromFile(to.store, file, { ...options, keptBytes, onProgress }, logger),
    );
    if (imported.index === 0 && imported.versions > 0)
      throw new Error(`${file.path} has keys but no consistent index`);

    const entries = entriesAfter(imported, log, from.wal);
    const { nodeId, clusterId } = decodeLogMetadata(log.metadata);
    if (imported.index > 0) checkSameMember(nodeId, confState, log);
    const contents = {
      metadata: log.metadata,
      snapshot: imported.index === 0 ? undefined : { index: imported.index, term: imported.term, confState },
      entries,
      hardState: hardStateOf(imported, log),
    };
    const logBytes = entries.reduce((bytes, { data }) => bytes + data.length, 0);
    await withSpaceFor({ ...copy, dir: to.log, bytes: logBytes }, () => createWal(to.log, contents));

    if (imported.ignoredBuckets.length > 0)
      logger.warn("ignored unknown buckets", { buckets: imported.ignoredBuckets });
    logger.info("imported etcd data directory", {
      "local-member-id": formatId(nodeId),
      "cluster-id": formatId(clusterId),
      revision: imported.revision,
      "compact-revision": imported.compactRevision,
      versions: imported.versions,
      "applied-index": imported.index,
      "entries-after-it": entries.length,
    });
    logger.warn(
      "member/snap/db is no longer the database, and a copy of it is not a backup: use `etcdctl snapshot save`",
    );
  } catch (error) {
    if (error instanceof CopyTooLargeError)
      error.message += ". Nothing was changed: etcd can still use its data";
    throw error;
  } finally {
    await file.close();
  }
}

/**
 * Rejects a cluster that is too new, while etcd can still use the directory, and one that is older than 3.5.
 * etcd 3.4 exits on unknown requests in its log, and members have proposed such requests since 3.5.
 */
async function checkClusterVersion({ file, options, confState, log }: Source): Promise<void> {
  const version = await clusterVersionOf(file);
  detectDowngrade(version && `${formatMinor(version)}.0`);

  const { voters, learners } = confState;
  if (voters.length + learners.length < 2) return;

  // A restored snapshot that was never started has its old cluster's version, and only the entries that add
  // its initial members.
  if (options.index <= voters.length && log.entries.length === 0) return;

  const oldest = parseVersion(oldestPeer)!;
  if (version === undefined || !isBefore(version, oldest)) return;
  throw new Error(
    `${file.path} belongs to a cluster with etcd ${formatMinor(version)} members, which exit when a newer member is ` +
      `among them: upgrade all members to etcd ${formatMinor(oldest)} first`,
  );
}

function entriesAfter({ index }: Imported, log: EtcdLog, dir: string): readonly Entry[] {
  const first = log.entries[0]?.index;
  if (first !== undefined && first !== index + 1) {
    throw new Error(`the WAL in ${dir} continues at entry ${first}, but the database ends at ${index}`);
  }
  return log.entries;
}

/**
 * Derives the hard state. Applied entries count as committed even if the WAL does not record that. Returns
 * undefined for a member with no state.
 */
function hardStateOf({ index, term }: Imported, { hardState, entries }: EtcdLog): HardState | undefined {
  if (index === 0 && hardState === undefined && entries.length === 0) return undefined;
  const { vote = noMember, commit = 0 } = hardState ?? {};
  const latestTerm = Math.max(term, hardState?.term ?? 0, entries.at(-1)?.term ?? 0) as Term;
  return {
    term: latestTerm,
    vote: latestTerm === hardState?.term ? vote : noMember,
    commit: Math.max(commit, index) as RaftIndex,
  };
}

/**
 * Rejects a database and a WAL from different members. A joining member is not in the configuration yet, but
 * its WAL covers the database's position.
 */
function checkSameMember(id: MemberId, { voters, learners, votersOutgoing }: ConfState, log: EtcdLog): void {
  if ([...voters, ...learners, ...votersOutgoing].includes(id)) return;
  if (log.term !== undefined || log.entries.length > 0) return;
  throw new Error(`the WAL belongs to member ${formatId(id)}, which is not in the database`);
}
