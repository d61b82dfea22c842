/**
 * Checksums of the rows that are not records. SQLite does not detect bit flips, so every row carries a CRC-32
 * of its columns and key. zlib's CRC-32 is native on every runtime (0.05 to 0.2 us per row); CRC-32C is not.
 */
import { endianness } from "node:os";
import { assert } from "../../../../lib/assert.ts";
import { encodeUtf8 } from "../../../../lib/utf8.ts";
import { crc32 } from "../../../../runtime/crc32.ts";
import type { StateRow } from "./schema.ts";

assert(endianness() === "LE", "checksums require a little-endian host");

/** Never equals a stored checksum. Returned when corruption has changed a column's type. */
const noChecksum = Number.NaN;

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
