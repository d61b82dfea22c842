/**
 * Divides changes into transactions that the server accepts. etcd reports neither its limits nor a user's own
 * permissions, so they are probed with transactions whose compare is always false.
 */
import { hasReason } from "../../codec/errors/etcd-error.ts";
import type { TxnRequest } from "../../codec/gen/plain.ts";
import { encode } from "../../codec/messages.ts";
import type { PlainInit } from "../../codec/services.ts";
import { fromBinaryKey } from "../../lib/binary-key.ts";
import { type ClusterConnection, isTooLarge } from "./connection.ts";
import { deniedError, type KeyChange, keyError } from "./plan-keys.ts";
import { type Batch, guardedTxn, putOf, transactionOf } from "./transactions.ts";

/** etcd's default for `--max-txn-ops`, which is tried first. */
const usualOpsMax = 128;
/** Larger batches are no faster, and delay the writes of other clients. */
const batchBytesMax = 1024 * 1024;
/** An upper bound for the tags, lengths and numbers of one change. */
const changeOverheadBytes = 64;
const less = 2;

/** No version is negative. */
const never = (key: Uint8Array) => ({ key, result: less, version: -1n });

const bytesOfChange = ({ key, wanted }: KeyChange): number =>
  2 * key.length + (wanted?.value.length ?? 0) + changeOverheadBytes;
const bytesOf = (batch: Batch): number => batch.reduce((sum, change) => sum + bytesOfChange(change), 0);
const encodedBytesOf = (batch: Batch): number => encode("TxnRequest", transactionOf(batch)).length;

/**
 * Returns one batch if all changes fit into a transaction.
 * @throws Error that names a key which is too large by itself.
 */
export async function divide(connection: ClusterConnection, changes: Batch): Promise<Batch[]> {
  if (changes.length === 0) return [];

  const key = fromBinaryKey(changes.reduce((a, b) => (b.key.length < a.key.length ? b : a)).key);
  const opsMax = await findOpsMax(connection, key, changes.length);
  if (changes.length <= opsMax && (await bytesFit(connection, key, encodedBytesOf(changes))))
    return [changes];

  const oversized = await findOversized(connection, key, changes);
  const writes = changes.filter((change) => change.wanted !== undefined && !oversized.has(change));
  const plainPuts = Array.from(oversized, (change) => [{ ...change, isPlainPut: true as const }]);

  // A busy key that the files lack must not keep their keys out.
  const deletions = changes.filter(({ wanted }) => wanted === undefined);

  for (let bytesMax = batchBytesMax; ;) {
    const batches = [...split(writes, opsMax, bytesMax), ...plainPuts, ...split(deletions, opsMax, bytesMax)];
    const bytes = batches.reduce((max, batch) => (batch.length > 1 ? Math.max(max, bytesOf(batch)) : max), 0);
    if (bytes === 0 || (await bytesFit(connection, key, bytes))) return batches;
    bytesMax = bytes / 2;
  }
}

/**
 * Returns the writes that fit into a request only as a plain put.
 * @throws Error that names a key which is too large for that too.
 */
async function findOversized(
  connection: ClusterConnection,
  key: Uint8Array,
  changes: Batch,
): Promise<Set<KeyChange>> {
  const oversized = new Set<KeyChange>();
  const upperBound = changes.reduce((max, change) => Math.max(max, bytesOfChange(change)), 0);
  if (await bytesFit(connection, key, upperBound)) return oversized;

  let fittingBytes = 0;
  const isFitting = async (bytes: number): Promise<boolean> => {
    if (bytes > fittingBytes && (await bytesFit(connection, key, bytes))) fittingBytes = bytes;
    return bytes <= fittingBytes;
  };

  for (const change of changes.toSorted((a, b) => bytesOfChange(b) - bytesOfChange(a))) {
    if (bytesOfChange(change) <= fittingBytes) break;
    if (await isFitting(encodedBytesOf([change]))) continue;

    const fitsAsPut =
      change.wanted !== undefined && (await isFitting(encode("PutRequest", putOf(change)).length));
    if (!fitsAsPut) throw tooLarge(change);
    oversized.add(change);
  }
  return oversized;
}

function tooLarge({ key, wanted }: KeyChange): Error {
  const size = wanted ? `with its value of ${wanted.value.length} bytes` : "twice, for a guarded deletion,";
  return keyError(
    key,
    wanted,
    (shown) => `the key ${shown} ${size} exceeds the limit of --max-request-bytes`,
  );
}

function split(changes: Batch, opsMax: number, bytesMax: number): Batch[] {
  const batches: KeyChange[][] = [];
  let bytes = Number.POSITIVE_INFINITY;
  for (const change of changes) {
    bytes += bytesOfChange(change);
    if (bytes > bytesMax || batches.at(-1)!.length === opsMax) {
      batches.push([]);
      bytes = bytesOfChange(change);
    }
    batches.at(-1)!.push(change);
  }
  return batches;
}

/** Returns `--max-txn-ops`, or `needed` if that is less. A transaction of compares alone is only a read. */
async function findOpsMax(connection: ClusterConnection, key: Uint8Array, needed: number): Promise<number> {
  let accepted = 1;
  let rejected = needed + 1;
  for (let count = Math.min(needed, usualOpsMax); accepted + 1 < rejected;) {
    if (await fits(connection, { compare: new Array(count).fill({ key }) })) accepted = count;
    else rejected = count;

    const step = accepted === usualOpsMax ? 1 : accepted;
    count = rejected > needed ? Math.min(needed, accepted + step) : (accepted + rejected) >> 1;
  }
  return accepted;
}

/**
 * Only a write is checked for its size. The probe deletes an empty range, whose end is the padding. A put
 * would count against the quota, and could raise the NOSPACE alarm in a dry run.
 */
function bytesFit(connection: ClusterConnection, key: Uint8Array, bytes: number): Promise<boolean> {
  const padded = (length: number) => ({
    compare: [never(key)],
    success: [{ request_delete_range: { key, range_end: new Uint8Array(Math.max(2, length)) } }],
  });
  const overhead = encode("TxnRequest", padded(bytes)).length - bytes;
  return fits(connection, padded(bytes - overhead));
}

/** The server checks the size before the permissions. */
async function fits(connection: ClusterConnection, request: PlainInit<TxnRequest>): Promise<boolean> {
  try {
    await connection.call(guardedTxn, request);
    return true;
  } catch (error) {
    if (isTooLarge(error)) return false;
    if (hasReason(error, "permissionDenied")) return true;
    throw error;
  }
}

/** Returns the error for the first key that the user may not write, or undefined if there is none. */
export async function findDenied(connection: ClusterConnection, changes: Batch): Promise<Error | undefined> {
  if (changes.length === 0) return undefined;

  const first = changes.reduce((a, b) => (b.key < a.key ? b : a));
  const last = changes.reduce((a, b) => (b.key > a.key ? b : a));
  const key = fromBinaryKey(first.key);
  const span = first === last ? { key } : { key, range_end: fromBinaryKey(`${last.key}\0`) };
  try {
    await connection.call(guardedTxn, { compare: [never(key)], success: [{ request_delete_range: span }] });
    return undefined;
  } catch (error) {
    if (first === last && hasReason(error, "permissionDenied"))
      return deniedError("write", first.key, first.wanted);
    if (first === last || !(hasReason(error, "permissionDenied") || isTooLarge(error))) throw error;
  }

  const half = changes.length >> 1;
  return (
    (await findDenied(connection, changes.slice(0, half))) ?? findDenied(connection, changes.slice(half))
  );
}
