/**
 * Row checksums. SQLite does not detect bit flips, so every row carries a CRC-32 of its columns and key.
 * zlib's CRC-32 is native on every runtime (0.05 to 0.2 us per row); CRC-32C is not.
 *
 * A `log` row has two checksums: one for the metadata and key, and one for the value, seeded with the first.
 * Metadata can therefore be verified without values, and a value is bound to its metadata.
 */
import { endianness } from "node:os";
import { assert } from "../../../lib/assert.ts";
import { crc32 } from "../../../lib/runtime/crc32.ts";
import { encodeUtf8 } from "../../../lib/utf8.ts";
import type { CurRow, Lineage, StateRow } from "./schema.ts";

assert(endianness() === "LE", "checksums require a little-endian host");

/** Checksum input layout: seven float64 values, the lease, the key. */
const numbersCount = 7;
const leaseOffset = numbersCount * 8;
const keyOffset = leaseOffset + 8;
/** Longer keys are not copied into `scratch`. */
const keyLengthMax = 512;

const scratch = new Uint8Array(keyOffset + keyLengthMax);
const numbers = new Float64Array(scratch.buffer, 0, numbersCount + 1);
/** Cached prefixes of `scratch`, by key length. Creating a view costs as much as the checksum. */
const prefixes: Uint8Array[] = [];

/** Replaces `prev` in the checksum of a `cur` row, to distinguish it from a `log` row. */
const curRow = -1;

/** Never equals a stored checksum. Returned when corruption has changed a column's type. */
export const noChecksum = Number.NaN;

/** Returns the checksum of a key and its metadata as a signed 32-bit integer, which SQLite stores in four bytes. */
export function metadataChecksum(
  row: {
    readonly seq: number;
    readonly main: number;
    readonly sub: number;
    readonly create_rev: number;
    readonly version: number;
    readonly chain: number;
    readonly lease: Uint8Array | null;
  },
  prev: number,
  key: Uint8Array,
): number {
  const { seq, main, sub, create_rev, version, chain, lease } = row;
  // A null or an empty blob would be coerced to zero below.
  if (typeof seq !== "number" || typeof main !== "number" || typeof sub !== "number") return noChecksum;
  if (typeof create_rev !== "number" || typeof version !== "number") return noChecksum;
  if (typeof chain !== "number" || typeof prev !== "number" || !(key instanceof Uint8Array))
    return noChecksum;
  numbers[0] = seq;
  numbers[1] = main;
  numbers[2] = sub;
  numbers[3] = create_rev;
  numbers[4] = version;
  numbers[5] = chain;
  numbers[6] = prev;
  if (lease === null) numbers[numbersCount] = 0;
  else if (!(lease instanceof Uint8Array) || lease.length !== 8) return noChecksum;
  else for (let i = 0; i < 8; i++) scratch[leaseOffset + i] = lease[i]!;
  const { length } = key;
  if (length > keyLengthMax) return crc32(key, crc32(scratchPrefix(0))) | 0;
  scratch.set(key, keyOffset);
  return crc32(scratchPrefix(length)) | 0;
}

/** Returns the checksum of a row of `cur` or `tombstone`. */
export function curChecksum(row: Omit<CurRow, "key" | "head_check">, key: Uint8Array): number {
  const checksum = metadataChecksum(row, curRow, key);
  const { older } = row;
  if (older === null || Number.isNaN(checksum)) return checksum;
  // An empty blob would have the checksum of NULL.
  if (!(older instanceof Uint8Array) || older.length === 0) return noChecksum;
  return crc32(older, checksum >>> 0) | 0;
}

export function milestoneChecksum({ seq, chain, older }: Lineage, key: Uint8Array): number {
  return curChecksum({ version: 0, main: 0, sub: 0, create_rev: 0, lease: null, seq, chain, older }, key);
}

function scratchPrefix(keyLength: number): Uint8Array {
  prefixes[keyLength] ??= scratch.subarray(0, keyOffset + keyLength);
  return prefixes[keyLength]!;
}

/** Returns the checksum of a value or a reference, seeded with the checksum of its metadata. */
export function valueChecksum(value: Uint8Array | string, seed: number): number {
  // A different seed, because one flipped bit turns a BLOB into a TEXT with the same bytes.
  if (typeof value === "string") return crc32(value, ~seed >>> 0) | 0;
  if (!(value instanceof Uint8Array)) return noChecksum;
  return crc32(value, seed >>> 0) | 0;
}

/**
 * Returns the checksum of a `leased` row. The lease must be eight bytes long, so that a shifted boundary
 * between lease and key is detected.
 */
export function leasedChecksum(lease: Uint8Array, key: Uint8Array): number {
  if (!(lease instanceof Uint8Array) || lease.length !== 8 || !(key instanceof Uint8Array)) return noChecksum;
  return crc32(key, crc32(lease)) | 0;
}

/** Returns the checksum of a row of `stem` or `tail`. */
export function keyPartChecksum(part: Uint8Array, seq: number): number {
  if (!(part instanceof Uint8Array) || typeof seq !== "number") return noChecksum;
  return crc32(part, crc32(`${seq} `)) | 0;
}

export function metaRowChecksum(bucket: string, key: Uint8Array, value: Uint8Array): number {
  if (!(key instanceof Uint8Array) || !(value instanceof Uint8Array)) return noChecksum;
  // Include the key length, so that a shifted boundary between key and value is detected.
  const prefix = encodeUtf8(`${bucket}\0${key.length}\0`);
  return crc32(value, crc32(key, crc32(prefix))) | 0;
}

export function stateChecksum(row: Omit<StateRow, "row_check">): number {
  const {
    revision,
    applied_index,
    applied_term,
    compact_revision,
    compacted_revision,
    next_seq,
    compact_seq,
  } = row;
  const all = [
    revision,
    applied_index,
    applied_term,
    compact_revision,
    compacted_revision,
    next_seq,
    compact_seq,
  ];
  if (!all.every((value) => typeof value === "number")) return noChecksum;
  return crc32(new Uint8Array(new Float64Array(all).buffer)) | 0;
}
