/**
 * The format of an entries file:
 *
 * "etclbak\n", version (1 byte)
 *     records: kind (1 byte), length (varint), body
 *        2  raftpb.Entry, encoded as in the WAL (codec/entry-record.ts)
 *        7  recovery point: Unix milliseconds, index, revision (varints)
 *     CRC-32 of all preceding bytes (4 bytes, little-endian; the zip polynomial, which is
 *     hardware-accelerated)
 *
 * Entries are consecutive. The last entry is followed by a recovery point with its index.
 */

import { crc32 } from "node:zlib";
import { type EntryRun, encodeEntryRecord, entryRecordKind } from "../codec/entry-record.ts";
import { DecodeError, Reader } from "../codec/protowire-read.ts";
import { varintSize, writeVarint } from "../codec/protowire-write.ts";
import { readEntry } from "../codec/raft-log.ts";
import type { Entry } from "../codec/raftpb/entry.ts";
import type { RaftIndex, Revision } from "../lib/ids.ts";
import { UnknownFormatError } from "../lib/unknown-format-error.ts";
import type { RecoveryPoint } from "./names.ts";
import { type IsRejected, redactEntries } from "./redact-entries.ts";

const magic = new TextEncoder().encode("etclbak\n");
const version = 1;
const headerBytes = magic.length + 1;
export const checksumBytes = 4;
const recoveryPointKind = 7;
/** Kind, length and three numbers of at most 8 bytes. */
const recoveryPointBytesMax = 26;
/** Chunk sizes double from the minimum to the maximum. */
const chunkBytesMin = 64 * 1024;
const chunkBytesMax = 4 * 1024 * 1024;

/** A complete file in memory. Its upload can be retried. */
export interface EntriesFile extends RecoveryPoint {
  readonly firstIndex: RaftIndex;
  readonly chunks: readonly Uint8Array[];
  readonly totalBytes: number;
}

/**
 * Builds entries files in memory, one at a time. A restore also reads each file into memory, so callers
 * should finish a file at about 16 MiB.
 */
export class EntriesWriter {
  /** Chunk buffers. Those after `#chunk` are left over from the previous file. */
  readonly #memory: Uint8Array[] = [new Uint8Array(chunkBytesMin)];
  readonly #chunks: Uint8Array[] = [];
  #chunk: Uint8Array = this.#memory[0]!;
  #at = 0;
  /** Total size of the completed chunks. */
  #fullBytes = 0;
  #checksum = 0;
  #firstIndex: RaftIndex | undefined;
  #lastIndex = 0 as RaftIndex;
  #recoveryPoint: RecoveryPoint | undefined;

  constructor() {
    this.begin();
  }

  /** Starts the next file. This reuses the buffers of the previous file and invalidates it. */
  begin(): void {
    this.#memory.length = this.#chunks.length || 1;
    this.#chunks.length = 0;
    this.#chunk = this.#memory[0]!;
    this.#chunk.set(magic);
    this.#chunk[magic.length] = version;
    this.#at = headerBytes;
    this.#fullBytes = 0;
    this.#checksum = crc32(this.#chunk.subarray(0, headerBytes));
    this.#firstIndex = undefined;
    this.#lastIndex = 0 as RaftIndex;
    this.#recoveryPoint = undefined;
  }

  /** The size of the file if it were finished now. */
  get bytes(): number {
    return this.#fullBytes + this.#at + checksumBytes;
  }

  /** The index of the last entry, or 0 if there is none. */
  get lastIndex(): RaftIndex {
    return this.#lastIndex;
  }

  addEntry(entry: Entry): void {
    this.#advance(entry.index, entry.index);
    this.#add(encodeEntryRecord(entry));
  }

  /** Copies entries from the log, without their credentials. Every entry of a backup passes through here. */
  addRun(run: EntryRun, isRejected?: IsRejected): void {
    const { records, firstIndex, lastIndex } = redactEntries(run, isRejected);
    this.#advance(firstIndex, lastIndex);
    this.#add(records);
  }

  #advance(firstIndex: RaftIndex, lastIndex: RaftIndex): void {
    this.#firstIndex ??= firstIndex;
    if (this.#lastIndex !== 0 && firstIndex !== this.#lastIndex + 1) {
      throw new Error(`expected entry ${this.#lastIndex + 1}, got entry ${firstIndex}`);
    }
    this.#lastIndex = lastIndex;
  }

  /** Records when the member had applied the last entry added. About one per second is enough. */
  addRecoveryPoint(recoveryPoint: RecoveryPoint): void {
    if (recoveryPoint.index !== this.#lastIndex) {
      throw new Error(
        `recovery point at index ${recoveryPoint.index} does not match the last entry, ${this.#lastIndex}`,
      );
    }
    // The point may be that of an earlier file, whose kind and timeline would rename this one.
    const { atMs, index, revision } = recoveryPoint;
    this.#recoveryPoint = { atMs, index, revision };
    const record = new Uint8Array(recoveryPointBytesMax);
    record[0] = recoveryPointKind;
    let at = writeVarint(record, 1, varintSize(atMs) + varintSize(index) + varintSize(revision));
    for (const value of [atMs, index, revision]) at = writeVarint(record, at, value);
    this.#add(record.subarray(0, at));
  }

  /**
   * Completes the file, which must end with a recovery point for its last entry. The result is valid until
   * the next `begin`.
   */
  finish(): EntriesFile {
    const recoveryPoint = this.#recoveryPoint;
    if (this.#firstIndex === undefined || recoveryPoint?.index !== this.#lastIndex) {
      throw new Error("an entries file must end with an entry and its recovery point");
    }
    const totalBytes = this.bytes;
    this.#closeChunk();
    const checksum = new Uint8Array(checksumBytes);
    new DataView(checksum.buffer).setUint32(0, this.#checksum, true);
    return {
      ...recoveryPoint,
      firstIndex: this.#firstIndex,
      chunks: [...this.#chunks, checksum],
      totalBytes,
    };
  }

  /**
   * Fills each chunk completely, so that full pages can be written without copying
   * (runtime/disk/new-file.ts).
   */
  #add(bytes: Uint8Array): void {
    for (let taken = 0; taken < bytes.length;) {
      if (this.#at === this.#chunk.length) this.#startChunk();
      const part = bytes.subarray(taken, taken + this.#chunk.length - this.#at);
      // Checksum the bytes now, while they are in the CPU cache.
      this.#checksum = crc32(part, this.#checksum);
      this.#chunk.set(part, this.#at);
      this.#at += part.length;
      taken += part.length;
    }
  }

  #startChunk(): void {
    this.#closeChunk();
    const next = this.#chunks.length;
    this.#memory[next] ??= new Uint8Array(Math.min(chunkBytesMin * 2 ** next, chunkBytesMax));
    this.#chunk = this.#memory[next];
  }

  #closeChunk(): void {
    const chunk = this.#chunk.subarray(0, this.#at);
    this.#chunks.push(chunk);
    this.#fullBytes += chunk.length;
    this.#at = 0;
  }
}

/** The file is corrupt or is not an entries file. The message includes its name. */
export class EntriesFileError extends Error {
  constructor(name: string, problem: string) {
    super(`${name}: ${problem}`);
    this.name = "EntriesFileError";
  }
}

/** An entry, or a recovery point at which all preceding entries had been applied. */
export type EntriesRecord = { readonly entry: Entry } | { readonly recoveryPoint: RecoveryPoint };

/**
 * Verifies the file's checksum, then yields its records in order. Entry data is a view into `bytes`.
 * @param checksum the CRC-32 of all but the last `checksumBytes`, if the caller has computed it.
 * @throws EntriesFileError or UnknownFormatError.
 */
export function* readEntriesFile(
  name: string,
  bytes: Uint8Array,
  checksum?: number,
): Generator<EntriesRecord, void, undefined> {
  const end = bytes.length - checksumBytes;
  if (end < headerBytes || !magic.every((byte, at) => bytes[at] === byte)) {
    throw new EntriesFileError(name, "not an entries file");
  }
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  if ((checksum ?? crc32(bytes.subarray(0, end))) !== view.getUint32(end, true)) {
    throw new EntriesFileError(name, "the file is corrupt: its checksum does not match");
  }
  // Checked after the checksum, so that a corrupt byte is not reported as another version.
  const stored = bytes[magic.length]!;
  if (stored !== version) throw new UnknownFormatError(name, stored, version, "another backup target");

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
  if (kind === entryRecordKind) record = { entry: readEntry(reader) };
  else if (kind === recoveryPointKind) record = { recoveryPoint: readRecoveryPoint(reader) };
  else throw new DecodeError(`unknown kind ${kind}`);
  reader.leave(outerEnd);
  return record;
}

function readRecoveryPoint(reader: Reader): RecoveryPoint {
  const atMs = reader.safeUint();
  const index = reader.safeUint() as RaftIndex;
  return { atMs, index, revision: reader.safeUint() as Revision };
}
