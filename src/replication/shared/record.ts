/** The encoding of log records and snapshot parts. Each starts with a CRC-32C, because the store may have no checksums. */

import { decodeEntries, entryOverheadBytes, writeEntry } from "../../codec/entry-record.ts";
import { type Entry, EntryType, type LogPosition } from "../../codec/raftpb/entry.ts";
import { crc32c } from "../../lib/crc32c.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import { type LogRecord, LogStoreError } from "./log-store.ts";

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
 * @throws LogStoreError, permanent, if the record is corrupt.
 */
export function decodeRecord({ firstIndex, lastIndex, term, data }: LogRecord): Entry[] {
  const name = `record ${firstIndex}`;
  const entries = decodeEntries(verifyChecksum(data, name));
  const last = entries.at(-1);
  if (entries[0]?.index !== firstIndex || last?.index !== lastIndex || last.term !== term) {
    throw corrupt(name, `its data are not entries ${firstIndex} to ${lastIndex} of term ${term}`);
  }
  return entries;
}

/** Writes the checksum of the rest of `bytes` to their first `checksumBytes`, and returns them. */
export function addChecksum(bytes: Uint8Array): Uint8Array {
  new DataView(bytes.buffer, bytes.byteOffset).setUint32(0, crc32c(bytes.subarray(checksumBytes)), true);
  return bytes;
}

/**
 * Returns the bytes that follow the checksum. `name` identifies them in the error.
 * @throws LogStoreError, permanent, on a mismatch.
 */
export function verifyChecksum(bytes: Uint8Array, name: string): Uint8Array {
  const payload = bytes.subarray(checksumBytes);
  const view = new DataView(bytes.buffer, bytes.byteOffset);
  if (payload.length === 0 || view.getUint32(0, true) !== crc32c(payload))
    throw corrupt(name, "checksum mismatch");
  return payload;
}

const corrupt = (name: string, problem: string): LogStoreError =>
  new LogStoreError(
    `${name} of the shared log is corrupt: ${problem}; restore the database, or restore a snapshot into a new schema`,
    { isPermanent: true },
  );
