/**
 * The record: one blob that holds a version. Fetching a column costs more than decoding a field, so `log`,
 * `cur`, `tombstone` and `milestone` have only their primary key and a record.
 *
 *   stored value │ stored key │ fields │ head CRC │ trailer length │ CRC
 *
 * - The stored value is the value, or a reference to it (value-file.ts). Only `log` has one.
 * - The other tables keep the key in its own column. The key and their `record` column together form the
 *   record.
 * - The fields are varints, in the order of `writeFields`. Those of a KeyValue come first, in wire format, so
 *   that a response or a hash copies them together with the key.
 * - The head CRC covers the key, the fields and the trailer length, so that a corrupt value does not lose its
 *   key. Without a stored value, it is omitted.
 * - The trailer is everything after the key. Its length is at a fixed distance from the end, so records are
 *   decoded backwards.
 * - The last CRC covers all preceding bytes.
 *
 * Bytes that are followed by their own CRC-32, little-endian, always have the checksum `residue`. The last
 * CRC is seeded with it, so one call verifies any concatenation of records. The head CRC is big-endian, or it
 * would cancel the key and the fields out of the last CRC, which then would not tie the value to them.
 */

import {
  lengthFieldSize,
  writeBigField,
  writeLength,
  writeVarint,
} from "../../../../codec/protowire-write.ts";
import { binaryKeyAt } from "../../../../lib/binary-key.ts";
import { copyBytes, copyOf, noBytes, sameBytes } from "../../../../lib/bytes.ts";
import { type LeaseId, noLease, type Revision } from "../../../../lib/ids.ts";
import { crc32 } from "../../../../runtime/crc32.ts";
import type { SqliteValue } from "../../../../runtime/sqlite/sqlite.ts";
import { type BinaryKey, type DigestedVersion, plainKeyBytesMax } from "../../backend.ts";
import { leaseOfVarint, type RecordFields } from "./key-metadata.ts";
import { largeValueBytesMin } from "./schema.ts";

const residue = 0x2144df1c;
const crcBytes = 4;
/** The trailer length and the last CRC. */
const endBytes = 1 + crcBytes;
const trailerBytesMax = 255;

/** The tags of a KeyValue. */
const keyTag = 0x0a;
const createRevisionTag = 0x10;
const modRevisionTag = 0x18;
const versionTag = 0x20;
const valueTag = 0x2a;
const leaseTag = 0x30;

/** Large enough for every record but those of the longest stored keys. */
const scratch = new Uint8Array(4096);
/** Views of the start of `scratch`, by length. Creating a view costs as much as a checksum. */
const prefixes: Uint8Array[] = [];

function prefixOf(buffer: Uint8Array, length: number): Uint8Array {
  if (buffer !== scratch) return buffer.subarray(0, length);
  prefixes[length] ??= scratch.subarray(0, length);
  return prefixes[length];
}

/** Returns the record. The next call overwrites it. */
export function encodeRecord(key: Uint8Array, fields: RecordFields, storedValue = noBytes): Uint8Array {
  const sizeMax = storedValue.length + key.length + trailerBytesMax;
  const buffer = sizeMax <= scratch.length ? scratch : new Uint8Array(sizeMax);
  const keyAt = copyBytes(buffer, 0, storedValue, 0, storedValue.length);
  const trailerAt = copyBytes(buffer, keyAt, key, 0, key.length);

  let at = writeFields(buffer, trailerAt, fields, key.length, storedValue.length);
  const headCrcBytes = keyAt > 0 ? crcBytes : 0;
  const trailerBytes = at + headCrcBytes + endBytes - trailerAt;
  if (keyAt > 0) writeCrc(buffer, at, headCrcOf(buffer.subarray(keyAt, at), trailerBytes));
  at += headCrcBytes;

  buffer[at++] = trailerBytes;
  at = writeCrc(buffer, at, crc32(prefixOf(buffer, at), residue));
  return prefixOf(buffer, at);
}

/** Returns the `record` column for a table that has the key in its own column. */
export function encodeKeyedRecord(key: Uint8Array, fields: RecordFields): Uint8Array {
  const record = encodeRecord(key, fields);
  return copyOf(record, key.length, record.length);
}

function writeFields(
  buffer: Uint8Array,
  at: number,
  fields: RecordFields,
  keyBytes: number,
  storedValueBytes: number,
): number {
  // Unlike in a KeyValue, a zero is not omitted, and a zero byte stands for an omitted lease.
  at = writeLength(buffer, at, createRevisionTag, fields.createRevision);
  at = writeLength(buffer, at, modRevisionTag, fields.modRevision);
  at = writeLength(buffer, at, versionTag, fields.version);
  if (fields.lease === noLease) buffer[at++] = 0;
  else at = writeBigField(buffer, at, leaseTag, fields.lease);

  at = writeVarint(buffer, at, keyBytes);
  at = writeVarint(buffer, at, storedValueBytes);
  at = writeVarint(buffer, at, fields.valueBytes);
  at = writeVarint(buffer, at, fields.sub);
  at = writeVarint(buffer, at, fields.seq);
  at = writeVarint(buffer, at, fields.chain);

  let successor = fields.seq;
  for (const seq of fields.older) {
    at = writeVarint(buffer, at, successor - seq);
    successor = seq;
  }
  return at;
}

/** Returns the head CRC with its bytes swapped, for `writeCrc`. */
function headCrcOf(keyAndFields: Uint8Array, trailerBytes: number): number {
  const crc = crc32(keyAndFields, trailerBytes);
  return (crc << 24) | ((crc & 0xff00) << 8) | ((crc >>> 8) & 0xff00) | (crc >>> 24);
}

function writeCrc(buffer: Uint8Array, at: number, crc: number): number {
  for (let byte = 0; byte < crcBytes; byte++) buffer[at + byte] = crc >>> (8 * byte);
  return at + crcBytes;
}

const passesCrc = (bytes: Uint8Array): boolean => crc32(bytes, residue) === residue;

/** The offset of the next varint that `readVarint` reads. */
let cursor = 0;

/** Unlike the protobuf reader, this allocates nothing and never throws. */
function readVarint(bytes: Uint8Array): number {
  // The AOT compiler cannot infer that a variable of the module is an integer.
  const at = cursor | 0;
  const first = bytes[at]!;
  if (first < 0x80) {
    cursor = at + 1;
    return first;
  }

  const second = bytes[at + 1]!;
  const low = (first & 0x7f) | ((second & 0x7f) << 7);
  cursor = at + 2;
  if (second < 0x80) return low;

  // Most revisions and seqs have three bytes, which need no floating-point arithmetic.
  let byte = bytes[at + 2]!;
  let value = low | ((byte & 0x7f) << 14);
  cursor = at + 3;
  for (let factor = 0x20_0000; byte >= 0x80; factor *= 0x80) {
    byte = bytes[cursor++]!;
    value += (byte & 0x7f) * factor;
  }
  return value;
}

/** Reads a varint that follows a tag. */
function readField(bytes: Uint8Array): number {
  cursor++;
  return readVarint(bytes);
}

/**
 * A decoded record. Its key and its stored value stay in `bytes`. If it is `isSelfContained`, it is also a
 * version. Its fields must not use `declare`, which makes the constructor slower in the AOT build.
 */
export class Row implements RecordFields, DigestedVersion {
  readonly bytes: Uint8Array;
  /** The stored value is at [start, keyAt), and the stored key at [keyAt, keyEnd). */
  readonly start: number;
  readonly keyAt: number;
  readonly keyEnd: number;
  readonly createRevision: Revision;
  readonly modRevision: Revision;
  readonly version: number;
  readonly valueBytes: number;
  readonly sub: number;
  readonly seq: number;
  readonly chain: number;
  /** If set, only the key and the fields have passed a checksum. */
  readonly hasCorruptValue: boolean;
  /** Offsets in `bytes` of the fields that are decoded on demand. */
  readonly leaseAt: number;
  readonly leaseEnd: number;
  readonly olderAt: number;
  readonly olderEnd: number;
  /** The value of `key`, once it has been decoded. */
  keyText: string | undefined;

  /** Decodes the record that ends at `end`, without verifying it. */
  constructor(bytes: Uint8Array, end: number, hasCorruptValue: boolean) {
    const keyEnd = end - bytes[end - endBytes]!;
    cursor = keyEnd;
    this.createRevision = readField(bytes) as Revision;
    this.modRevision = readField(bytes) as Revision;
    this.version = readField(bytes);

    const leaseAt = cursor++;
    const hasLease = bytes[leaseAt] === leaseTag;
    if (hasLease) readVarint(bytes);
    this.leaseAt = leaseAt;
    this.leaseEnd = hasLease ? cursor : leaseAt;

    const keyAt = keyEnd - readVarint(bytes);
    const start = keyAt - readVarint(bytes);
    this.valueBytes = readVarint(bytes);
    this.sub = readVarint(bytes);
    this.seq = readVarint(bytes);
    this.chain = readVarint(bytes);
    this.olderAt = cursor;
    this.olderEnd = end - endBytes - (start < keyAt ? crcBytes : 0);

    this.bytes = bytes;
    this.start = start;
    this.keyAt = keyAt;
    this.keyEnd = keyEnd;
    this.hasCorruptValue = hasCorruptValue;
    this.keyText = undefined;
  }

  get lease(): LeaseId {
    return this.leaseAt === this.leaseEnd ? noLease : leaseOfVarint(this.bytes, this.leaseAt + 1);
  }

  get older(): number[] {
    const older: number[] = [];
    let { seq } = this;
    cursor = this.olderAt;
    while (cursor < this.olderEnd) {
      seq -= readVarint(this.bytes);
      older.push(seq);
    }
    return older;
  }

  /** The seq of the key's previous version, or 0 if it has none. */
  get link(): number {
    if (this.olderAt === this.olderEnd) return 0;
    cursor = this.olderAt;
    return this.seq - readVarint(this.bytes);
  }

  /** The record is at [start, end). */
  get end(): number {
    return this.olderEnd + (this.start < this.keyAt ? crcBytes : 0) + endBytes;
  }

  get id(): number {
    return this.seq;
  }

  /** The stored key. `KeyCodec.keyOf` returns the key of any row. */
  get key(): BinaryKey {
    this.keyText ??= binaryKeyAt(this.bytes, this.keyAt, this.keyEnd);
    return this.keyText;
  }

  /** A copy of the stored value. `ValueReader.valueOf` returns the value of any row. */
  get value(): Uint8Array {
    return copyOf(this.bytes, this.start, this.keyAt);
  }

  /** Returns a copy of the stored key, as a parameter for SQL. */
  storedKey(): Uint8Array {
    return copyOf(this.bytes, this.keyAt, this.keyEnd);
  }

  /**
   * Whether the row is a live version whose key, and whose value if `needsValue`, are intact and stored as
   * they are.
   */
  isSelfContained(needsValue: boolean): boolean {
    const keyBytes = this.keyEnd - this.keyAt;
    const hasPlainKey = keyBytes > 0 && keyBytes <= plainKeyBytesMax;
    const isLive = this.version > 0 && this.createRevision > 0;
    if (!hasPlainKey || !isLive) return false;
    if (!needsValue) return true;

    const hasValue = this.valueBytes < largeValueBytesMin && this.keyAt - this.start === this.valueBytes;
    return hasValue && !this.hasCorruptValue;
  }

  keyValueSize(hasValue: boolean): number {
    const { keyAt, keyEnd, valueBytes } = this;
    const size = lengthFieldSize(keyEnd - keyAt) + this.leaseEnd - keyEnd;
    return hasValue && valueBytes > 0 ? size + lengthFieldSize(valueBytes) : size;
  }

  writeKeyValue(buffer: Uint8Array, at: number, hasValue: boolean): number {
    const { bytes, keyAt, leaseAt, leaseEnd, valueBytes } = this;
    at = writeLength(buffer, at, keyTag, this.keyEnd - keyAt);
    if (!hasValue || valueBytes === 0) return copyBytes(buffer, at, bytes, keyAt, leaseEnd);

    at = copyBytes(buffer, at, bytes, keyAt, leaseAt);
    at = writeLength(buffer, at, valueTag, valueBytes);
    at = copyBytes(buffer, at, bytes, this.start, keyAt);
    return leaseAt === leaseEnd ? at : copyBytes(buffer, at, bytes, leaseAt, leaseEnd);
  }
}

/**
 * Returns undefined unless at least the key and the fields are intact. A corrupt column may have any type.
 */
export function decodeRecord(record: SqliteValue): Row | undefined {
  if (!(record instanceof Uint8Array) || record.length <= endBytes) return undefined;

  const isIntact = passesCrc(record);
  const row = new Row(record, record.length, !isIntact);
  if (isIntact) return row.start === 0 ? row : undefined;

  const headCrcAt = record.length - endBytes - crcBytes;
  const hasHeadCrc = row.start === 0 && row.keyAt > 0 && row.keyAt < headCrcAt;
  if (!hasHeadCrc) return undefined;

  const expected = new Uint8Array(crcBytes);
  writeCrc(expected, 0, headCrcOf(record.subarray(row.keyAt, headCrcAt), record.length - row.keyEnd));
  return sameBytes(expected, record.subarray(headCrcAt, -endBytes)) ? row : undefined;
}

/** Like `decodeRecord`, for a table that has the key in its own column. */
export function decodeKeyedRecord(key: SqliteValue, record: SqliteValue): Row | undefined {
  if (!(key instanceof Uint8Array && record instanceof Uint8Array)) return undefined;

  const joined = new Uint8Array(key.length + record.length);
  joined.set(key);
  joined.set(record, key.length);
  return decodeJoinedRecord(joined, key.length);
}

/** Like `decodeKeyedRecord`, for a key of `keyBytes` that is directly followed by its `record` column. */
export function decodeJoinedRecord(joined: SqliteValue, keyBytes: number): Row | undefined {
  const row = decodeRecord(joined);
  return row?.keyAt === 0 && row.keyEnd === keyBytes ? row : undefined;
}

/** Decodes concatenated records. Returns undefined if any of them is corrupt. */
export function decodeRecords(records: SqliteValue): Row[] | undefined {
  if (records === null) return [];
  if (!(records instanceof Uint8Array) || !passesCrc(records)) return undefined;

  const rows: Row[] = [];
  for (let end = records.length; end > 0;) {
    const row = new Row(records, end, false);
    const isWithinBounds = row.start >= 0 && row.start < end;
    if (!isWithinBounds) return undefined;
    rows.push(row);
    end = row.start;
  }
  return rows.reverse();
}

/** Returns `row` with a buffer of its own, which does not keep the other rows of a batch in memory. */
export function copyOfRow({ bytes, start, end, hasCorruptValue }: Row): Row {
  return new Row(copyOf(bytes, start, end), end - start, hasCorruptValue);
}

/**
 * Returns the bytes that a corrupt record declares as its key, for a report. Undefined if they are not within
 * it.
 */
export function unverifiedKeyOf(record: Uint8Array): Uint8Array | undefined {
  const { keyAt, keyEnd } = new Row(record, record.length, true);
  return keyAt >= 0 && keyEnd <= record.length ? record.subarray(keyAt, keyEnd) : undefined;
}

/**
 * Whether `record` ends with the CRC that it would have if it held these parts. Its other bytes may be
 * corrupt.
 */
export function hasCrcOf(
  record: Uint8Array,
  key: Uint8Array,
  fields: RecordFields,
  storedValue: Uint8Array,
): boolean {
  const expected = encodeRecord(key, fields, storedValue).subarray(-crcBytes);
  return sameBytes(expected, record.subarray(-crcBytes));
}

/**
 * How much shorter the head of a record is if its stored value is shorter: the varint of its length, and the
 * head CRC.
 */
const headBytesSpread = 8;

/**
 * Returns a record of `log` as it was before its key or fields became corrupt, given the same version's row
 * in `cur` or `tombstone`. Returns undefined unless the last CRC confirms the stored value. The next call of
 * `encodeRecord` overwrites the result.
 */
export function recoverRecord(corrupt: Uint8Array, copy: Row): Uint8Array | undefined {
  const key = copy.storedKey();
  const fields = fieldsOf(copy, { older: copy.older.slice(0, 1) });
  if (copy.valueBytes === 0) return encodeRecord(key, fields);

  // The length of a reference is unknown. The value ends at one of these offsets, because the size of its
  // length varies.
  const headBytesMax = encodeRecord(key, fields, corrupt).length - corrupt.length;
  const firstEnd = Math.max(0, corrupt.length - headBytesMax);
  for (let end = firstEnd; end <= firstEnd + headBytesSpread; end++) {
    const storedValue = corrupt.subarray(0, end);
    if (hasCrcOf(corrupt, key, fields, storedValue)) return encodeRecord(key, fields, storedValue);
  }
  return undefined;
}

/** Returns the fields as a plain object, with `changes` applied. */
export function fieldsOf(row: RecordFields, changes: Partial<RecordFields> = {}): RecordFields {
  const { modRevision, sub, createRevision, version, lease, valueBytes, seq, chain, older } = row;
  return { modRevision, sub, createRevision, version, lease, valueBytes, seq, chain, older, ...changes };
}
