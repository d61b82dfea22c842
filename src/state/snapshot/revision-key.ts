/**
 * Keys of etcd's "key" bucket. Each is a revision, so the bucket holds the history in order. The layout is
 * the main revision (8 bytes, big-endian), "_", the sub-revision (8 bytes, big-endian), and a trailing "t"
 * for a tombstone.
 */
import { writeUint64 } from "../../lib/bytes.ts";

export const revisionKeyBytes = 17;
export const tombstoneKeyBytes = 18;

const separator = 0x5f;
const tombstoneMarker = 0x74;

export interface RevisionKey {
  readonly main: number;
  readonly sub: number;
  readonly isTombstone: boolean;
}

export function encodeRevisionKey(main: number, sub: number, isTombstone = false): Uint8Array {
  const bytes = new Uint8Array(isTombstone ? tombstoneKeyBytes : revisionKeyBytes);
  writeRevisionKey(bytes, 0, { main, sub, isTombstone });
  return bytes;
}

/** Writes the key at offset `at`, and returns the offset after it. */
export function writeRevisionKey(
  bytes: Uint8Array,
  at: number,
  { main, sub, isTombstone }: RevisionKey,
): number {
  writeUint64(bytes, at, main);
  bytes[at + 8] = separator;
  writeUint64(bytes, at + 9, sub);
  if (!isTombstone) return at + revisionKeyBytes;

  bytes[at + revisionKeyBytes] = tombstoneMarker;
  return at + tombstoneKeyBytes;
}

/**
 * Decodes the bytes [from, to). Returns undefined if the key is malformed or a number is not a safe integer.
 */
export function decodeRevisionKey(bytes: Uint8Array, from = 0, to = bytes.length): RevisionKey | undefined {
  const isTombstone = to - from === tombstoneKeyBytes;
  if (!isTombstone && to - from !== revisionKeyBytes) return undefined;
  if (bytes[from + 8] !== separator || (isTombstone && bytes[to - 1] !== tombstoneMarker)) return undefined;
  const main = readNumber(bytes, from);
  const sub = readNumber(bytes, from + 9);
  return Number.isSafeInteger(main) && Number.isSafeInteger(sub) ? { main, sub, isTombstone } : undefined;
}

/** Returns `problem`, or the real one if `bytes` starts with a revision that is too high to decode. */
export function describeInvalidRevision(bytes: Uint8Array, problem: string): string {
  const hasRevision = bytes.length >= revisionKeyBytes && bytes[8] === separator;
  if (!hasRevision || Number.isSafeInteger(readNumber(bytes, 0))) return problem;

  const revision = new DataView(bytes.buffer, bytes.byteOffset).getBigUint64(0);
  return `it has revision ${revision}, and etclite supports only revisions below 2^53`;
}

/** Encodes an index or term as etcd does: 8 bytes, big-endian. */
export function encodeNumber(value: number): Uint8Array {
  const bytes = new Uint8Array(8);
  writeUint64(bytes, 0, value);
  return bytes;
}

/** Returns undefined unless `bytes` is 8 bytes long and encodes a safe integer. */
export function decodeNumber(bytes: Uint8Array): number | undefined {
  const value = bytes.length === 8 ? readNumber(bytes, 0) : Number.NaN;
  return Number.isSafeInteger(value) ? value : undefined;
}

function readNumber(bytes: Uint8Array, at: number): number {
  return readWord(bytes, at) * 2 ** 32 + readWord(bytes, at + 4);
}

function readWord(bytes: Uint8Array, at: number): number {
  return ((bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!) >>> 0;
}
