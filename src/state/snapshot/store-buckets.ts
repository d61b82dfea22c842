/**
 * Presents the store at one position as etcd's buckets. The history up to a revision is immutable, so it is
 * read from the backend while writes continue. All other rows are mutable and are copied first.
 */

import { versionSize, writeVersion } from "../../codec/key-value.ts";
import { lengthFieldSize } from "../../codec/protowire-write.ts";
import { fromBinaryKey, toBinaryKey } from "../../lib/binary-key.ts";
import type { Revision } from "../../lib/ids.ts";
import type { Steps } from "../../lib/steps.ts";
import { encodeUtf8 } from "../../lib/utf8.ts";
import { storageVersionIn } from "../../lib/versions.ts";
import {
  type Backend,
  type BinaryKey,
  type DigestedVersion,
  type HistoryContent,
  historyToEncode,
} from "../../storage/backend/backend.ts";
import {
  type Batches,
  type BucketSource,
  type WritableRow,
  writableRow,
} from "../../storage/bbolt/database-source.ts";
import { authBuckets, authRevisionKey, authRevisionRow, firstAuthRevision } from "../auth/auth-state.ts";
import { membershipBuckets } from "../membership/cluster.ts";
import { metaBucket, storedConfState } from "../membership/conf-state-row.ts";
import { memberFromRow, memberToJson } from "../membership/member.ts";
import { memberInRaft } from "../membership/raft-members.ts";
import { keyValueInBucket } from "../mvcc/read/hash.ts";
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
  "position" | "history" | "encodedHistory" | "prefetchHistory" | "meta"
>;

const historyLimits = { rows: 512, bytes: 256 * 1024 };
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
  for (let after: BinaryKey | undefined; ;) {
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
  function* batches(): Batches<WritableRow> {
    for (const rows of packed.batches()) yield rows.map(writableRow);
  }
  return { name, sizes: batches, rows: batches };
}

function historyBucket(backend: SnapshotBackend, revision: Revision): BucketSource {
  return {
    name: keyBucket,
    isLast: true,
    sizes: () => historyPages(backend, revision, "digests"),
    rows: () => historyPages(backend, revision, "values"),
  };
}

/** Iterates over all versions up to `revision`. */
function* historyPages(
  backend: SnapshotBackend,
  revision: Revision,
  content: HistoryContent,
): Batches<HistoryRow> {
  const ahead = backend.prefetchHistory?.(content);
  let after = { revision: 0 as Revision, sub: 0 };
  for (;;) {
    const reading = ahead?.before(after);
    if (reading !== undefined) yield reading;
    const page = historyToEncode(backend, after, historyLimits, content);
    while (page.length > 0 && page.at(-1)!.modRevision > revision) page.pop();
    const last = page.at(-1);
    if (last === undefined) return;
    yield page.map((version) => new HistoryRow(version));
    after = { revision: last.modRevision, sub: last.sub };
  }
}

/** A version as a row of the "key" bucket. */
class HistoryRow implements WritableRow {
  readonly keyBytes: number;
  readonly valueBytes: number;
  readonly #version: DigestedVersion;

  constructor(version: DigestedVersion) {
    const kv = keyValueInBucket(version);
    const digest = kv === version ? version.digest : undefined;
    this.keyBytes = version.version === 0 ? tombstoneKeyBytes : revisionKeyBytes;
    this.valueBytes = versionSize(kv, true) + (digest === undefined ? 0 : lengthFieldSize(digest.valueBytes));
    this.#version = version;
  }

  /** The version must have its value. */
  writeTo(target: Uint8Array, at: number): void {
    const { modRevision: main, sub, version } = this.#version;
    const valueAt = writeRevisionKey(target, at, { main, sub, isTombstone: version === 0 });
    writeVersion(target, valueAt, keyValueInBucket(this.#version), true, true);
  }
}
