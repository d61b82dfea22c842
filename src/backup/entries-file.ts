/**
 * A file of committed entries:
 *
 *     "etclbak\n", version (1 byte)
 *     records: kind (1 byte), length (varint), body
 *        2  raftpb.Entry: the same record as in the log's own files (wal/records.ts)
 *        7  moment: milliseconds since 1970, index, revision (varints): by then the member had applied up to there
 *     CRC-32 of all before (4 bytes, little endian), the one of zip files: processors have it built in
 *
 * Entries follow each other without a gap. Behind the last one is a moment of its index.
 */
import { crc32 } from "node:zlib";
import { DecodeError, Reader } from "../codec/protowire-read.ts";
import { varintSize, writeVarint } from "../codec/protowire-write.ts";
import { readEntry } from "../codec/raft-log.ts";
import type { RaftIndex, Revision } from "../lib/ids.ts";
import type { Entry } from "../lib/raft-entry.ts";
import type { EntryRun } from "../wal/entry-runs.ts";
import { entryOverheadBytes, RecordKind, writeEntry } from "../wal/records.ts";
import type { RecoveryPoint } from "./names.ts";
import { type IsRejected, redactEntries } from "./redact-entries.ts";

const magic = new TextEncoder().encode("etclbak\n");
const version = 1;
const headerBytes = magic.length + 1;
export const checksumBytes = 4;
const momentKind = 7;
/** Kind, length and three numbers of at most 8 bytes. */
const momentBytesMax = 26;
/** Each piece is twice as long as the one before, up to the longest. */
const pieceBytesMin = 64 * 1024;
const pieceBytesMax = 4 * 1024 * 1024;

/** A whole file, ready to be sent, as often as it takes. */
export interface EntriesFile extends RecoveryPoint {
  readonly firstIndex: RaftIndex;
  readonly pieces: readonly Uint8Array[];
  readonly totalBytes: number;
}

/**
 * Makes files in memory, one after the other. A restore reads a file as a whole too, so whoever fills it ends it at some 16 MiB
 * and begins the next one.
 */
export class EntriesWriter {
  /** Memory for pieces; what comes behind `#piece` is left from the file before. */
  readonly #memory: Uint8Array[] = [new Uint8Array(pieceBytesMin)];
  readonly #pieces: Uint8Array[] = [];
  #piece: Uint8Array = this.#memory[0]!;
  #at = 0;
  /** Of the pieces that are full. */
  #fullBytes = 0;
  #checksum = 0;
  #firstIndex: RaftIndex | undefined;
  #lastIndex = 0 as RaftIndex;
  #moment: RecoveryPoint | undefined;

  constructor() {
    this.begin();
  }

  /** Begins the next file in the memory of the last one, which must not be needed any more. */
  begin(): void {
    this.#memory.length = this.#pieces.length || 1;
    this.#pieces.length = 0;
    this.#piece = this.#memory[0]!;
    this.#piece.set(magic);
    this.#piece[magic.length] = version;
    this.#at = headerBytes;
    this.#fullBytes = 0;
    this.#checksum = crc32(this.#piece.subarray(0, headerBytes));
    this.#firstIndex = undefined;
    this.#lastIndex = 0 as RaftIndex;
    this.#moment = undefined;
  }

  /** How long the file is if it ends here. */
  get bytes(): number {
    return this.#fullBytes + this.#at + checksumBytes;
  }

  /** Of the last entry; 0 if there is none yet. */
  get lastIndex(): RaftIndex {
    return this.#lastIndex;
  }

  addEntry(entry: Entry): void {
    this.#goOn(entry.index, entry.index);
    const record = new Uint8Array(entryOverheadBytes + entry.data.length);
    this.#add(record.subarray(0, writeEntry(record, 0, entry)));
  }

  /** Copies entries from the WAL, without their credentials. Every entry of a backup passes through here. */
  addRun(run: EntryRun, isRejected?: IsRejected): void {
    const { records, firstIndex, lastIndex } = redactEntries(run, isRejected);
    this.#goOn(firstIndex, lastIndex);
    this.#add(records);
  }

  #goOn(firstIndex: RaftIndex, lastIndex: RaftIndex): void {
    this.#firstIndex ??= firstIndex;
    if (this.#lastIndex !== 0 && firstIndex !== this.#lastIndex + 1) {
      throw new Error(`an entry of index ${firstIndex} behind one of index ${this.#lastIndex}`);
    }
    this.#lastIndex = lastIndex;
  }

  /** When the member had applied up to the last entry that was added. About one a second is enough. */
  addMoment(moment: RecoveryPoint): void {
    if (moment.index !== this.#lastIndex) {
      throw new Error(`a moment of index ${moment.index} behind an entry of index ${this.#lastIndex}`);
    }
    this.#moment = moment;
    const { atMs, index, revision } = moment;
    const record = new Uint8Array(momentBytesMax);
    record[0] = momentKind;
    let at = writeVarint(record, 1, varintSize(atMs) + varintSize(index) + varintSize(revision));
    for (const value of [atMs, index, revision]) at = writeVarint(record, at, value);
    this.#add(record.subarray(0, at));
  }

  /** Ends the file behind the last moment that was added, which must be of the last entry. It is valid until `begin`. */
  finish(): EntriesFile {
    const moment = this.#moment;
    if (this.#firstIndex === undefined || moment?.index !== this.#lastIndex) {
      throw new Error("a file of entries has to end with an entry and its moment");
    }
    const totalBytes = this.bytes;
    this.#closePiece();
    const checksum = new Uint8Array(checksumBytes);
    new DataView(checksum.buffer).setUint32(0, this.#checksum, true);
    return { ...moment, firstIndex: this.#firstIndex, pieces: [...this.#pieces, checksum], totalBytes };
  }

  /** Fills each piece to its end: whole pages can be written from where they are (runtime/new-file.ts). */
  #add(bytes: Uint8Array): void {
    for (let taken = 0; taken < bytes.length; ) {
      if (this.#at === this.#piece.length) this.#beginPiece();
      const part = bytes.subarray(taken, taken + this.#piece.length - this.#at);
      // Here, where the processor has just had them.
      this.#checksum = crc32(part, this.#checksum);
      this.#piece.set(part, this.#at);
      this.#at += part.length;
      taken += part.length;
    }
  }

  #beginPiece(): void {
    this.#closePiece();
    const next = this.#pieces.length;
    this.#memory[next] ??= new Uint8Array(Math.min(pieceBytesMin * 2 ** next, pieceBytesMax));
    this.#piece = this.#memory[next];
  }

  #closePiece(): void {
    const piece = this.#piece.subarray(0, this.#at);
    this.#pieces.push(piece);
    this.#fullBytes += piece.length;
    this.#at = 0;
  }
}

/** A file that is damaged or none of ours. The message has the file's name. */
export class EntriesFileError extends Error {
  constructor(name: string, problem: string) {
    super(`${name}: ${problem}`);
    this.name = "EntriesFileError";
  }
}

/** An entry, or the moment at which all entries before it had been applied. */
export type EntriesRecord = { readonly entry: Entry } | { readonly moment: RecoveryPoint };

/**
 * What a whole file holds, in order. Its checksum is compared before anything is given. Entries' data are views into `bytes`.
 * @param checksum the CRC-32 of all but the last `checksumBytes`, if the caller has computed it.
 * @throws EntriesFileError
 */
export function* readEntriesFile(
  name: string,
  bytes: Uint8Array,
  checksum?: number,
): Generator<EntriesRecord, void, undefined> {
  const end = bytes.length - checksumBytes;
  if (end < headerBytes || !magic.every((byte, at) => bytes[at] === byte)) {
    throw new EntriesFileError(name, "this is no file of entries");
  }
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  if ((checksum ?? crc32(bytes.subarray(0, end))) !== view.getUint32(end, true)) {
    throw new EntriesFileError(name, "the file is corrupt: its checksum does not match");
  }
  // Only after the checksum: a damaged byte is no other version.
  if (bytes[magic.length] !== version) {
    const problem = `the file has format version ${bytes[magic.length]}, and this program knows version ${version}`;
    throw new EntriesFileError(name, problem);
  }
  yield* readRecords(name, new Reader(bytes.subarray(0, end)));
}

function* readRecords(name: string, reader: Reader): Generator<EntriesRecord, void, undefined> {
  reader.at = headerBytes;
  let lastIndex = 0;
  while (reader.more()) {
    const from = reader.at;
    let record: EntriesRecord;
    try {
      record = readRecord(reader);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      throw new EntriesFileError(name, `the record at offset ${from} cannot be read (${error.message})`);
    }
    if ("entry" in record) {
      const { index } = record.entry;
      if (lastIndex !== 0 && index !== lastIndex + 1) {
        throw new EntriesFileError(name, `entry ${index} follows entry ${lastIndex}`);
      }
      lastIndex = index;
    }
    yield record;
  }
}

function readRecord(reader: Reader): EntriesRecord {
  const kind = reader.bytes[reader.at++]!;
  const outerEnd = reader.enter();
  let record: EntriesRecord;
  if (kind === RecordKind.entry) record = { entry: readEntry(reader) };
  else if (kind === momentKind) record = { moment: readMoment(reader) };
  else throw new DecodeError(`unknown kind ${kind}`);
  reader.leave(outerEnd);
  return record;
}

function readMoment(reader: Reader): RecoveryPoint {
  const atMs = reader.safeUint();
  const index = reader.safeUint() as RaftIndex;
  return { atMs, index, revision: reader.safeUint() as Revision };
}
