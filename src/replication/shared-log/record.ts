/**
 * The encoding of log records and snapshot parts. Each starts with a CRC-32C, because the store may have no
 * checksums.
 */

import { decodeEntries, entryOverheadBytes, writeEntry } from "../../codec/entry-record.ts";
import { type Entry, EntryType, type LogPosition } from "../../codec/raftpb/entry.ts";
import { crc32c } from "../../lib/crc32c.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import { CorruptLogError, type LogRecord } from "./log-store.ts";

export const checksumBytes = 4;

/** The entry that starts a term. The leader also appends one to show that it is alive. */
export const emptyEntry = (index = 0 as RaftIndex, term = 0 as Term): Entry => ({
  type: EntryType.normal,
  term,
  index,
  data: new Uint8Array(0),
});

/** Encodes consecutive entries of one term as in the WAL. */
export function encodeRecord(entries: readonly Entry[]): LogRecord {
  let capacity = checksumBytes;
  for (const { data } of entries) capacity += entryOverheadBytes + data.length;
  const buffer = new Uint8Array(capacity);
  let end = checksumBytes;
  for (const entry of entries) end = writeEntry(buffer, end, entry);
  const { index: lastIndex, term } = entries.at(-1)!;
  return { firstIndex: entries[0]!.index, lastIndex, term, data: addChecksum(buffer.subarray(0, end)) };
}

/** The record with which a log begins: one empty entry at `position`. */
export const firstRecord = ({ index, term }: LogPosition): LogRecord =>
  encodeRecord([emptyEntry(index, term)]);

/**
 * Returns a record's entries. Their data are views into the record.
 * @throws CorruptLogError if the record is corrupt.
 */
export function decodeRecord({ firstIndex, lastIndex, term, data }: LogRecord): Entry[] {
  const entries = decodeEntries(verifyChecksum(data, "record", firstIndex));
  const last = entries.at(-1);
  if (entries[0]?.index !== firstIndex || last?.index !== lastIndex || last.term !== term) {
    throw corrupt(
      "record",
      firstIndex,
      `its data are not entries ${firstIndex} to ${lastIndex} of term ${term}`,
    );
  }
  return entries;
}

/** Writes the checksum of the rest of `bytes` to their first `checksumBytes`, and returns them. */
export function addChecksum(bytes: Uint8Array): Uint8Array {
  new DataView(bytes.buffer, bytes.byteOffset).setUint32(0, crc32c(bytes.subarray(checksumBytes)), true);
  return bytes;
}

/**
 * Returns the bytes that follow the checksum. `kind` and `index` identify them in the error.
 * @throws CorruptLogError on a mismatch.
 */
export function verifyChecksum(bytes: Uint8Array, kind: Kind, index: RaftIndex): Uint8Array {
  const payload = bytes.subarray(checksumBytes);
  const view = new DataView(bytes.buffer, bytes.byteOffset);
  if (payload.length === 0 || view.getUint32(0, true) !== crc32c(payload))
    throw corrupt(kind, index, "checksum mismatch");
  return payload;
}

type Kind = "record" | "snapshot";

export const corrupt = (kind: Kind, index: RaftIndex, problem: string): CorruptLogError =>
  new CorruptLogError(`${kind} ${index} of the shared log is corrupt: ${problem}`, index);
