/**
 * Presents the store at one position as etcd's buckets. The history up to a revision is immutable, so it is
 * read from the backend while writes continue. All other rows are mutable and are copied first.
 */

import { keyValueSizeFromLengths, versionSize, writeVersion } from "../../codec/key-value.ts";
import { unclearedBytes } from "../../lib/arena.ts";
import { fromBinaryKey, toBinaryKey } from "../../lib/binary-key.ts";
import { noBytes } from "../../lib/bytes.ts";
import { noLease, type Revision } from "../../lib/ids.ts";
import type { Steps } from "../../lib/steps.ts";
import { encodeUtf8 } from "../../lib/utf8.ts";
import { storageVersionIn } from "../../lib/versions.ts";
import type {
  Backend,
  BinaryKey,
  HistoryPosition,
  HistoryPrefetcher,
  Version,
  VersionSize,
} from "../../storage/backend/backend.ts";
import type { Batches, BucketSource, Row, RowSize } from "../../storage/bbolt/database-source.ts";
import { authBuckets, authRevisionKey, authRevisionRow, firstAuthRevision } from "../auth/auth-state.ts";
import { membershipBuckets } from "../membership/cluster.ts";
import { metaBucket, storedConfState } from "../membership/conf-state-row.ts";
import { memberFromRow, memberToJson } from "../membership/member.ts";
import { memberInRaft } from "../membership/raft-members.ts";
import { allBuckets, keyBucket, plainBuckets, positionKeys } from "./etcd-buckets.ts";
import { type LeaseTimesOption, valueInCopy } from "./lease-times.ts";
import { PackedRows } from "./packed-rows.ts";
import {
  encodeNumber,
  encodeRevisionKey,
  revisionKeyBytes,
  tombstoneKeyBytes,
  writeRevisionKey,
} from "./revision-key.ts";

/** The part of a backend that a snapshot reads. */
export type SnapshotBackend = Pick<
  Backend,
  "position" | "history" | "historySizes" | "prefetchHistory" | "meta"
>;

const historyRows = 512;
const sizesRows = 512;
const historyBytes = 256 * 1024;
const metaRows = 256;

/** Copies all buckets except "key". The backend must not be written in the meantime. */
export function* copyPlainBuckets(
  backend: SnapshotBackend,
  options: LeaseTimesOption = {},
): Steps<Map<string, PackedRows>> {
  const copies = new Map<string, PackedRows>();
  for (const bucket of plainBuckets) {
    const copy = bucket === metaBucket ? copyMeta(backend) : copyBucket(backend, bucket, options);
    copies.set(bucket, yield* copy);
  }
  copies.set(membershipBuckets.members, membersInRaft(backend, copies.get(membershipBuckets.members)!));
  copies.set(authBuckets.auth, withAuthRevision(copies.get(authBuckets.auth)!));
  return copies;
}

/**
 * Adds the auth revision row if it is missing. A running etcd that installs this file requires it, but the
 * store has it only after the first auth change. It is inserted in key order, because a restored file may
 * contain rows that etcd never writes.
 */
function withAuthRevision(copied: PackedRows): PackedRows {
  const rows = new PackedRows();
  const addRevision = () =>
    rows.add(fromBinaryKey(authRevisionKey), authRevisionRow(firstAuthRevision).value!);
  let hasRevision = false;
  for (const batch of copied.batches()) {
    for (const { key, value } of batch) {
      const name = toBinaryKey(key);
      if (!hasRevision && name > authRevisionKey) addRevision();
      hasRevision ||= name >= authRevisionKey;
      rows.add(key, value);
    }
  }
  if (!hasRevision) addRevision();
  return rows;
}

/** Aligns the member rows with the Raft configuration, because etcd 3.7 derives the voters from them. */
function membersInRaft(backend: SnapshotBackend, copied: PackedRows): PackedRows {
  const confState = storedConfState(backend);
  const rows = new PackedRows();
  for (const batch of copied.batches()) {
    for (const { key, value } of batch) {
      const row = memberFromRow(toBinaryKey(key), value);
      const member = memberInRaft(row, confState);
      if (member) rows.add(key, member === row ? value : encodeUtf8(memberToJson(member)));
    }
  }
  return rows;
}

function* copyBucket(
  backend: SnapshotBackend,
  bucket: string,
  options: LeaseTimesOption = {},
): Steps<PackedRows> {
  const rows = new PackedRows();
  for (let after: BinaryKey | undefined; ; ) {
    const page = backend.meta(bucket, after, metaRows);
    for (const { key, value } of page) rows.add(fromBinaryKey(key), valueInCopy(bucket, value, options));
    after = page.at(-1)?.key;
    yield undefined;
    if (page.length < metaRows) return rows;
  }
}

/** Copies the "meta" bucket and adds the rows that represent the store's position. */
function* copyMeta(backend: SnapshotBackend): Steps<PackedRows> {
  const found = new Map<BinaryKey, Uint8Array>(positionRows(backend));
  const stored = yield* copyBucket(backend, metaBucket);
  for (const batch of stored.batches())
    for (const { key, value } of batch) found.set(toBinaryKey(key), value);
  for (const [key, value] of positionRows(backend)) found.set(key, value);
  const rows = new PackedRows();
  for (const key of [...found.keys()].sort()) rows.add(fromBinaryKey(key), found.get(key)!);
  return rows;
}

function positionRows(backend: SnapshotBackend): [BinaryKey, Uint8Array][] {
  const { appliedIndex, appliedTerm, compactRevision, compactedRevision } = backend.position;
  const { index, term, scheduledCompaction, finishedCompaction } = positionKeys;
  const rows: [BinaryKey, Uint8Array][] = [
    [index, encodeNumber(appliedIndex)],
    [term, encodeNumber(appliedTerm)],
  ];
  const version = storageVersionIn(clusterVersionOf(backend));
  if (version !== undefined) rows.push([positionKeys.storageVersion, new TextEncoder().encode(version)]);
  if (compactRevision > 0) rows.push([scheduledCompaction, encodeRevisionKey(compactRevision, 0)]);
  if (compactedRevision > 0) rows.push([finishedCompaction, encodeRevisionKey(compactedRevision, 0)]);
  return rows;
}

function clusterVersionOf(backend: SnapshotBackend): string | undefined {
  const { cluster, clusterVersionKey } = membershipBuckets;
  const row = backend.meta(cluster, undefined, 100).find(({ key }) => key === clusterVersionKey);
  return row && new TextDecoder().decode(row.value);
}

/** Returns all ten buckets in order: the history up to `revision`, and the rows copied at that revision. */
export function bucketsAt(
  backend: SnapshotBackend,
  revision: Revision,
  copies: ReadonlyMap<string, PackedRows>,
): BucketSource[] {
  return allBuckets.map((name) =>
    name === keyBucket ? historyBucket(backend, revision) : packedBucket(name, copies.get(name)!),
  );
}

function packedBucket(name: string, packed: PackedRows): BucketSource {
  return {
    name,
    *sizes() {
      for (const rows of packed.batches()) {
        yield rows.map(({ key, value }) => ({ keyBytes: key.length, valueBytes: value.length }));
      }
    },
    rows: () => packed.batches(),
  };
}

function historyBucket(backend: SnapshotBackend, revision: Revision): BucketSource {
  return {
    name: keyBucket,
    isLast: true,
    sizes: () => {
      const ahead = backend.prefetchHistory?.("sizes");
      const read = (after: HistoryPosition) => backend.historySizes(after, sizesRows);
      return historyPages(revision, ahead, read, (page) => page.map(sizeOf));
    },
    rows: () => {
      const ahead = backend.prefetchHistory?.("values");
      const read = (after: HistoryPosition) => backend.history(after, historyRows, historyBytes);
      return historyPages(revision, ahead, read, rowsOf);
    },
  };
}

/** Iterates over all versions up to `revision`. */
function* historyPages<Found extends VersionSize | Version, T>(
  revision: Revision,
  ahead: HistoryPrefetcher | undefined,
  read: (after: HistoryPosition) => Found[],
  convert: (page: Found[]) => T[],
): Batches<T> {
  let after = { revision: 0 as Revision, sub: 0 };
  for (;;) {
    const reading = ahead?.before(after);
    if (reading !== undefined) yield reading;
    const page = read(after);
    while (page.length > 0 && page.at(-1)!.modRevision > revision) page.pop();
    const last = page.at(-1);
    if (last === undefined) return;
    yield convert(page);
    after = { revision: last.modRevision, sub: last.sub };
  }
}

/**
 * Returns the KeyValue that etcd stores for a version. A tombstone has only the key, and the empty key, which
 * marks a bumped revision, has no fields.
 */
function messageOf(version: Version): Parameters<typeof versionSize>[0] {
  const { key } = version;
  if (version.version !== 0 && key !== "") return version;
  return { key, createRevision: 0, modRevision: 0, version: 0, value: noBytes, lease: noLease };
}

const bare = { valueBytes: 0, createRevision: 0, modRevision: 0, version: 0, lease: noLease };

/** Returns the key and value lengths that `rowsOf` would produce. */
function sizeOf(found: VersionSize): RowSize {
  const { version, keyBytes } = found;
  const isBare = version === 0 || keyBytes === 0;
  return {
    keyBytes: version === 0 ? tombstoneKeyBytes : revisionKeyBytes,
    valueBytes: keyValueSizeFromLengths(isBare ? { ...bare, keyBytes } : found),
  };
}

/** Encodes versions into one buffer, which costs far less than two for each. */
function rowsOf(page: readonly Version[]): Row[] {
  let size = 0;
  for (const version of page) size += tombstoneKeyBytes + versionSize(messageOf(version), true);

  const bytes = unclearedBytes(size);
  let end = 0;
  return page.map((version) => {
    const keyAt = end;
    const { modRevision: main, sub } = version;
    const valueAt = writeRevisionKey(bytes, keyAt, { main, sub, isTombstone: version.version === 0 });
    end = writeVersion(bytes, valueAt, messageOf(version), true, true);
    return { key: bytes.subarray(keyAt, valueAt), value: bytes.subarray(valueAt, end) };
  });
}
