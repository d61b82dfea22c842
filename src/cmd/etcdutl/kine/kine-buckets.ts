/** Presents kine's table as the buckets of etcd's database file. DESIGN.md describes the mapping. */

import { encodeKeyValue, keyValueSizeFromLengths } from "../../../codec/key-value.ts";
import type { KeyValue } from "../../../codec/kv.ts";
import { encodeLeaseRow, leaseRowKey } from "../../../codec/lease-row.ts";
import { fromBinaryKey, toBinaryKey } from "../../../lib/binary-key.ts";
import { noBytes } from "../../../lib/bytes.ts";
import { type LeaseId, noLease } from "../../../lib/ids.ts";
import { leaseBucket } from "../../../state/lease/lessor.ts";
import { metaBucket } from "../../../state/membership/conf-state-row.ts";
import { allBuckets, keyBucket, positionKeys } from "../../../state/snapshot/etcd-buckets.ts";
import { encodeRevisionKey } from "../../../state/snapshot/revision-key.ts";
import {
  type Batches,
  type BucketSource,
  bucketOf,
  type Row,
  type RowSize,
  writableRow,
} from "../../../storage/bbolt/database-source.ts";
import {
  apiServerCompactName,
  compactName,
  type KineDatabase,
  type KineRow,
  type KineSummary,
  rowSizes,
  rowsWithValues,
} from "./kine-table.ts";

/** Receives the number of rows that the current pass over the table has read. */
export type OnProgress = (pass: "scanning" | "copying", rows: number) => void;

/** A row of the "key" bucket. In the first pass, `kv.value` may be empty although `valueBytes` is not 0. */
interface Change {
  readonly revisionKey: Uint8Array;
  readonly kv: KeyValue;
  readonly valueBytes: number;
}

const noFields = {
  key: noBytes,
  createRevision: 0,
  modRevision: 0,
  version: 0,
  value: noBytes,
  lease: noLease,
};

/** Returns all buckets in order. The "key" bucket reads the table, and throws the database's errors. */
export function kineBuckets(
  database: KineDatabase,
  summary: KineSummary,
  onProgress: OnProgress,
): BucketSource[] {
  const history: BucketSource = {
    name: keyBucket,
    sizes: () =>
      batchesOf(
        changesOf(rowSizes(database), summary, (rows) => onProgress("scanning", rows)),
        sizeOf,
      ),
    rows: () =>
      batchesOf(
        changesOf(rowsWithValues(database), summary, (rows) => onProgress("copying", rows)),
        (change) => writableRow(rowOf(change)),
      ),
  };
  const rows: Record<string, Row[]> = {
    [leaseBucket]: summary.ttlsSeconds.map(leaseRow),
    [metaBucket]: compactionRows(summary.compactRevision),
  };
  return allBuckets.map((name) => (name === keyBucket ? history : bucketOf(name, rows[name] ?? [])));
}

/** As in kine's responses, the ID of a lease is its TTL. */
function leaseRow(ttlSeconds: number): Row {
  const id = BigInt(ttlSeconds) as LeaseId;
  return {
    key: fromBinaryKey(leaseRowKey(id)),
    value: encodeLeaseRow({ id, ttlSeconds, remainingTtlSeconds: 0 }),
  };
}

function compactionRows(compactRevision: number): Row[] {
  if (compactRevision === 0) return [];
  return [positionKeys.finishedCompaction, positionKeys.scheduledCompaction].map((key) => ({
    key: fromBinaryKey(key),
    value: encodeRevisionKey(compactRevision, 0),
  }));
}

async function* changesOf(
  batches: AsyncIterable<KineRow[]>,
  { revision, compactRevision }: KineSummary,
  onRows: (count: number) => void,
): AsyncGenerator<Change[]> {
  const versions = new Map<number, number>();
  let count = 0;
  // The revision of a file without rows.
  let reached = Math.max(compactRevision, 1);
  for await (const rows of batches) {
    const changes = rows.filter(isKey);
    reached = Math.max(reached, changes.at(-1)?.id ?? 0);
    yield changes.map((row) => changeOf(row, nextVersion(row, versions)));
    count += rows.length;
    onRows(count);
  }
  // If the latest row is not a key, the revision must still not decrease. etcdutl bumps it with the same
  // empty row.
  if (reached < revision)
    yield [{ revisionKey: encodeRevisionKey(revision, 0), kv: noFields, valueBytes: 0 }];
}

/** Revision 1 is etcd's empty store. kine writes row 1 itself, before it accepts requests. */
function isKey({ id, name, isDeleted }: KineRow): boolean {
  return id > 1 && name !== compactName && !(isDeleted && name === `gap-${id}`);
}

/**
 * Counts a key's rows since its creation. If compaction has removed the create row, the first update counts
 * as version 2. `versions` holds only the existing keys that have been updated, by create revision.
 */
function nextVersion({ id, createRevision, isDeleted }: KineRow, versions: Map<number, number>): number {
  if (isDeleted) {
    versions.delete(createRevision);
    return 0;
  }
  if (createRevision === id) return 1;
  const version = (versions.get(createRevision) ?? 1) + 1;
  versions.set(createRevision, version);
  return version;
}

function changeOf(row: KineRow, version: number): Change {
  const { id, isDeleted, createRevision, value, valueBytes } = row;
  const isCompactKey = row.name === apiServerCompactName;
  const key = isCompactKey ? fromBinaryKey(compactName) : row.key;
  const revisionKey = encodeRevisionKey(id, 0, isDeleted);
  if (isDeleted) return { revisionKey, kv: { ...noFields, key }, valueBytes: 0 };
  const lease = BigInt(row.ttlSeconds) as LeaseId;
  const kv = { key, createRevision, modRevision: id, version, value, lease };
  if (!isCompactKey) return { revisionKey, kv, valueBytes };
  const decoded = decodeCompactValue(kv);
  return { revisionKey, kv: decoded, valueBytes: decoded.value.length };
}

/**
 * The API server compares the version of its compaction key, so kine stores `VERSION|VALUE`. Earlier versions
 * of kine store only `VERSION`, and report the value "0".
 */
function decodeCompactValue(kv: KeyValue): KeyValue {
  const match = /^([1-9]\d{0,14})(?:\|(.*))?$/s.exec(toBinaryKey(kv.value));
  return match ? { ...kv, version: Number(match[1]), value: fromBinaryKey(match[2] ?? "0") } : kv;
}

function sizeOf({ revisionKey, kv, valueBytes }: Change): RowSize {
  return {
    keyBytes: revisionKey.length,
    valueBytes: keyValueSizeFromLengths({ ...kv, keyBytes: kv.key.length, valueBytes }),
  };
}

function rowOf({ revisionKey, kv }: Change): Row {
  return { key: revisionKey, value: encodeKeyValue(kv) };
}

/** Adapts asynchronous batches to the bbolt writer. Its driver must await every pause. */
function* batchesOf<T>(source: AsyncIterator<Change[]>, convert: (change: Change) => T): Batches<T> {
  for (;;) {
    let next!: PromiseSettledResult<IteratorResult<Change[]>>;
    yield Promise.allSettled([source.next()]).then(([result]) => {
      next = result;
    });
    if (next.status === "rejected") throw next.reason;
    if (next.value.done) return;
    yield next.value.value.map(convert);
  }
}
