/**
 * The record of one log entry: the kind byte 2, a varint length and a raftpb.Entry. The WAL and the entries
 * files of a backup both use it, so that a backup copies records without re-encoding them. Changing it
 * changes both formats.
 */
import type { RaftIndex, Term } from "../lib/ids.ts";
import { DecodeError, Reader } from "./protowire-read.ts";
import { varintSize, writeBytes, writeVarint } from "./protowire-write.ts";
import { type Entry, EntryType } from "./raftpb/entry.ts";

export const entryRecordKind = 2;

/** The records of consecutive entries. */
export interface EntryRun {
  readonly records: Uint8Array;
  readonly firstIndex: RaftIndex;
  readonly lastIndex: RaftIndex;
}

/** The requested entries are no longer in the WAL: they were released or replaced by a leader's snapshot. */
export class EntriesGoneError extends Error {
  constructor(after: number) {
    super(`wal: entries after ${after} are no longer available`);
    this.name = "EntriesGoneError";
  }
}

export interface EntrySink {
  /**
   * The entry's data is `payload[from, to)` and its complete record is `payload[start, to)`. Passing offsets
   * avoids allocations for the many entries that are read at startup but not retained.
   */
  entry(
    type: EntryType,
    term: Term,
    index: RaftIndex,
    payload: Uint8Array,
    from: number,
    to: number,
    start: number,
  ): void;
}

/** Upper bound on the size of an entry record, excluding its data. */
export const entryOverheadBytes = 48;

/**
 * Writes an entry record at `at` and returns its end offset. `buffer` must have `entryOverheadBytes +
 * entry.data.length` bytes available. The codec's entry encoding is inlined here because this runs for every
 * write (0.13 µs instead of 0.23 µs).
 */
export function writeEntry(buffer: Uint8Array, at: number, entry: Entry): number {
  const { type, term, index, data } = entry;
  const dataBytes = data.length;
  let bodyBytes = 4 + varintSize(term) + varintSize(index);
  if (dataBytes > 0) bodyBytes += 1 + varintSize(dataBytes) + dataBytes;
  buffer[at] = entryRecordKind;
  at = writeVarint(buffer, at + 1, bodyBytes);
  buffer[at] = 0x08;
  buffer[at + 1] = type;
  buffer[at + 2] = 0x10;
  at = writeVarint(buffer, at + 3, term);
  buffer[at] = 0x18;
  at = writeVarint(buffer, at + 1, index);
  if (dataBytes === 0) return at;
  buffer[at] = 0x22;
  at = writeVarint(buffer, at + 1, dataBytes);
  return writeBytes(buffer, at, data);
}

export function encodeEntryRecord(entry: Entry): Uint8Array {
  const record = new Uint8Array(entryOverheadBytes + entry.data.length);
  return record.subarray(0, writeEntry(record, 0, entry));
}

/**
 * Passes each entry in `records` (see `EntryRun`) to `sink`.
 * @throws DecodeError if a record is malformed.
 */
export function scanEntries(records: Uint8Array, sink: EntrySink): void {
  const reader = new Reader(records);
  while (reader.more()) {
    const start = reader.at++;
    if (records[start] !== entryRecordKind) throw new DecodeError("not an entry record");
    const outerEnd = reader.enter();
    readEntryRecord(reader, sink, start);
    reader.leave(outerEnd);
  }
}

/**
 * Decodes `records` (see `EntryRun`). Each entry's data is a view into `records`.
 * @throws DecodeError if a record is malformed.
 */
export function decodeEntries(records: Uint8Array): Entry[] {
  const entries: Entry[] = [];
  scanEntries(records, {
    entry(type, term, index, payload, from, to) {
      entries.push({ type, term, index, data: payload.subarray(from, to) });
    },
  });
  return entries;
}

/** Decodes the body of the entry record that starts at `start`. `reader` must have entered the body. */
export function readEntryRecord(reader: Reader, sink: EntrySink, start: number): void {
  let type: EntryType = EntryType.normal;
  let term = 0;
  let index = 0;
  let from = reader.end;
  let to = reader.end;
  while (reader.more()) {
    const tag = reader.tag();
    if (tag === 0x08) type = entryTypeOf(reader.uint());
    else if (tag === 0x10) term = reader.safeUint();
    else if (tag === 0x18) index = reader.safeUint();
    else if (tag === 0x22) {
      const outerEnd = reader.enter();
      from = reader.at;
      to = reader.end;
      reader.leave(outerEnd);
    } else reader.skip(tag);
  }
  sink.entry(type, term as Term, index as RaftIndex, reader.bytes, from, to, start);
}

function entryTypeOf(type: number): EntryType {
  if (type !== EntryType.normal && type !== EntryType.confChange && type !== EntryType.confChangeV2) {
    throw new DecodeError("unknown entry type");
  }
  return type;
}
