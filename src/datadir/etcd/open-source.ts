/**
 * Opens etcd's database and WAL for an import, and finds the members and voters at the database's position.
 * ../DESIGN.md lists where each version of etcd keeps those.
 */

import { join } from "node:path";
import { decodeLogMetadata } from "../../codec/log-metadata.ts";
import { type ConfState, emptyConfState } from "../../codec/raftpb/entry.ts";
import { toBinaryKey } from "../../lib/binary-key.ts";
import type { MemberId, RaftIndex } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import { decodeUtf8 } from "../../lib/utf8.ts";
import { isBefore, type MinorVersion, parseVersion } from "../../lib/versions.ts";
import { nodeDisk } from "../../runtime/disk/disk.ts";
import { exists } from "../../runtime/files/exists.ts";
import { membershipBuckets } from "../../state/membership/cluster.ts";
import {
  confStateFromJson,
  confStateKey,
  confStateRow,
  metaBucket,
} from "../../state/membership/conf-state-row.ts";
import { compareIds, memberFromRow } from "../../state/membership/member.ts";
import { memberBuckets } from "../../state/snapshot/etcd-buckets.ts";
import { checkStorageVersion, type FilePosition, readPosition } from "../../state/snapshot/file-position.ts";
import { checkPlainRow, readFileRow } from "../../state/snapshot/file-rows.ts";
import type { ImportOptions } from "../../state/snapshot/import-database.ts";
import { DatabaseFile } from "../../storage/bbolt/database-file.ts";
import { readBuckets, readLeaves } from "../../storage/bbolt/read-rows.ts";
import { type EtcdLog, readEtcdLog } from "../../storage/etcd-wal/read-log.ts";
import { latestSnapshot } from "../../storage/etcd-wal/snapshot-file.ts";
import { databaseIn, snapDirIn } from "../etcd-guard-file.ts";
import { concernsMembers, replayMembers } from "./replay-members.ts";

export interface EtcdPaths {
  /** etcd's `member` directory. */
  readonly member: string;
  /** etcd's `member/wal`, or the value of `--wal-dir`. */
  readonly wal: string;
}

/** An etcd database and the WAL entries that follow it. */
export interface Source {
  readonly file: DatabaseFile;
  /** The database's applied position, and any rows to override. */
  readonly options: ImportOptions & { readonly index: RaftIndex };
  /** The Raft configuration at that position. */
  readonly confState: ConfState;
  readonly log: EtcdLog;
}

/** From this version, etcd takes the voters from the member rows, and reads no `.snap` file. */
const firstWithoutSnapFiles = parseVersion("3.7.0")!;
/** From this version, etcd updates a member's row at every change. */
const firstWithCurrentRows = parseVersion("3.6.0")!;

/**
 * If etcd crashed after receiving a leader's snapshot but before installing it, the WAL records the snapshot
 * and its `.snap.db` file is used instead of the database. The caller must close `file`.
 * @throws Error if a file is missing or corrupt, or has a newer storage version.
 * @see etcd's `RecoverSnapshotBackend`.
 */
export async function openSource(from: EtcdPaths, logger: Logger): Promise<Source> {
  const source = await openDatabase(from, databaseIn(from.member), 0 as RaftIndex, logger);
  const received = source.log.snapshots.findLast(({ index }) => index > source.options.index);
  if (!received) return source;

  await source.file.close();
  const path = join(snapDirIn(from.member), `${received.index.toString(16).padStart(16, "0")}.snap.db`);
  if (!(await exists(path))) {
    throw new Error(
      `the WAL continues after a snapshot at entry ${received.index}, but ${path} is missing: ` +
        "replace this member, or restore a snapshot",
    );
  }
  return openDatabase(from, path, received.index, logger);
}

/** Undefined until all members have reported their versions. etcd stores 3.0 for that. */
export async function clusterVersionOf(file: DatabaseFile): Promise<MinorVersion | undefined> {
  const row = await readFileRow(file, membershipBuckets.cluster, membershipBuckets.clusterVersionKey);
  const version = row && parseVersion(decodeUtf8(row));
  return version?.minor === 0 ? undefined : version;
}

/** `minIndex` is a known lower bound for the applied index, and overrides a lower stored value. */
async function openDatabase(
  from: EtcdPaths,
  path: string,
  minIndex: RaftIndex,
  logger: Logger,
): Promise<Source> {
  const file = await DatabaseFile.open(nodeDisk, path);
  try {
    const buckets = await readBuckets(file);
    const stored = await readPosition(file, buckets.get(metaBucket));
    checkStorageVersion(path, stored.storageVersion);

    const index = Math.max(stored.index, minIndex) as RaftIndex;
    const database = { file, stored, index };

    const version = parseVersion(stored.storageVersion ?? "");
    const isRecent = version !== undefined && !isBefore(version, firstWithoutSnapFiles);
    const listed = isRecent ? await confStateOfMembers(file) : emptyConfState;

    // There are no members before the first entry is applied.
    if (listed.voters.length === 0) return await withReplay(from, database, logger);

    // The last applied entry shows that the WAL belongs to this database.
    const filter = { after: Math.max(index - 1, 0) as RaftIndex, matches: () => false };
    return withMemberRows(database, listed, await readEtcdLog(nodeDisk, from.wal, index, filter));
  } catch (error) {
    await file.close();
    throw error;
  }
}

interface Database {
  readonly file: DatabaseFile;
  readonly stored: FilePosition;
  /** The applied index. In a leader's snapshot, it may be above the stored one. */
  readonly index: RaftIndex;
}

/** @see etcd's `buildConfStateFromV3store`. */
async function confStateOfMembers(file: DatabaseFile): Promise<ConfState> {
  const voters: MemberId[] = [];
  const learners: MemberId[] = [];
  const root = (await readBuckets(file)).get(membershipBuckets.members);
  for await (const { page, rows } of root === undefined ? [] : readLeaves(file, root)) {
    for (const row of rows) {
      checkPlainRow(file, page, membershipBuckets.members, row);
      const { id, isLearner } = memberFromRow(toBinaryKey(row.key), row.value);
      (isLearner ? learners : voters).push(id);
    }
  }
  return { ...emptyConfState, voters: voters.sort(compareIds), learners: learners.sort(compareIds) };
}

function withMemberRows({ file, stored, index }: Database, listed: ConfState, log: EtcdLog): Source {
  const options = { index, term: log.term ?? stored.term, rows: [confStateRow(listed)] };
  return { file, options, confState: listed, log };
}

/** Starts from the latest `.snap` file, or without one from the first entry. */
async function withReplay(from: EtcdPaths, database: Database, logger: Logger): Promise<Source> {
  const { file, stored, index } = database;
  const snapshot = await latestSnapshot(nodeDisk, snapDirIn(from.member), index);
  const after = snapshot?.metadata.index ?? (0 as RaftIndex);
  const log = await readEtcdLog(nodeDisk, from.wal, index, { after, matches: concernsMembers });

  // Only etcd 3.7 or later starts on such a directory. Its storage version follows the cluster's.
  if (log.applied === undefined) return withMemberRows(database, await currentMembers(from, file), log);

  const ids = decodeLogMetadata(log.metadata);
  const row = await readFileRow(file, metaBucket, confStateKey);
  const hasCurrentMembers =
    row !== undefined && stored.storageVersion !== undefined && stored.index === index;
  if (hasCurrentMembers) {
    const { changedIndex } = replayMembers(ids, snapshot, log.applied, logger, Number.POSITIVE_INFINITY);
    const base = snapshot?.metadata ?? log.snapshots.findLast((record) => record.index <= index);

    // etcd writes the row only on membership changes. Until then, a restored snapshot has the row of its old
    // cluster.
    const isBaseCurrent =
      base !== undefined && base.confState.voters.length > 0 && changedIndex <= base.index;
    const confState = isBaseCurrent ? base.confState : confStateFromJson(row);
    return { file, options: { index, term: stored.term, rows: [confStateRow(confState)] }, confState, log };
  }

  const { confState, rows } = replayMembers(ids, snapshot, log.applied, logger);
  // Up to etcd 3.4, the database does not store the term of its last entry.
  const snapshotTerm = index === after ? snapshot?.metadata.term : undefined;
  const term = log.term ?? snapshotTerm ?? stored.term;
  return { file, options: { index, term, rows, skipBuckets: memberBuckets }, confState, log };
}

/** @throws Error if the member rows may be stale. One that shows a voter as a learner shrinks the quorum. */
async function currentMembers(from: EtcdPaths, file: DatabaseFile): Promise<ConfState> {
  const listed = await confStateOfMembers(file);
  const version = await clusterVersionOf(file);
  const mayBeStale = version !== undefined && isBefore(version, firstWithCurrentRows);
  if (!mayBeStale && listed.voters.length > 0) return listed;

  throw new Error(
    `etcd before 3.6 keeps its members in a .snap file, and ${snapDirIn(from.member)} has none that the WAL continues: ` +
      `put it back, replace this member, or restore ${file.path} with \`etclite utl snapshot restore --skip-hash-check\``,
  );
}
