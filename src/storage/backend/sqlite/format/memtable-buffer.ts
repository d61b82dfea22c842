/**
 * Encodes a memtable as one buffer that the writer thread reads without copying.
 *
 * header   9 numbers (float64)
 *   rows     48 bytes each: main, create, version (float64), sub, key length, value length (uint32),
 *            lease (low and high half), 4 bytes unused
 *   changes  16 bytes each: bucket length, key length, value length, 1 to delete (uint32)
 *   bytes    key and value of each row, then bucket, key and value of each change, without padding
 *   ranges   the range tombstones, which are few, as JSON
 *
 * Fixed-width numbers in typed arrays are the cheapest encoding for the main thread.
 */

import { binaryKeyAt, toBinaryKey, writeBinaryKey } from "../../../../lib/binary-key.ts";
import type { RaftIndex, Revision, Term } from "../../../../lib/ids.ts";
import type { RangeTombstone, SealedMemtable } from "../../backend.ts";
import { plainKeyBytesMax } from "../../backend.ts";
import type { RecordFields } from "./key-metadata.ts";
import { leaseFrom } from "./key-metadata.ts";
import type { Lineage } from "./lineage.ts";
import { largeValueBytesMin } from "./schema.ts";
import { blocksOf } from "./value-file.ts";

const headerFloats = 9;
const rowFloats = 6;
const changeWords = 4;

/** The header's values for a regular memtable, the last one of an import, and its earlier ones. */
const ImportKind = { none: 0, last: 1, continued: 2 } as const;

/** Views of one buffer. */
interface Views {
  readonly floats: Float64Array;
  readonly words: Uint32Array;
  readonly bytes: Uint8Array;
}

/** `allocate` returns a buffer of at least `bytes`. Both sizes are multiples of 8. */
export function encodeMemtable(
  memtable: SealedMemtable,
  allocate: (bytes: number) => ArrayBufferLike = (bytes) => new ArrayBuffer(bytes),
): ArrayBufferLike {
  const { versions, meta } = memtable;
  const rowsAt = headerFloats * 8;
  const changesAt = rowsAt + versions.length * rowFloats * 8;
  const bytesAt = changesAt + meta.length * changeWords * 4;
  const ranges = encodeRanges(memtable.rangeTombstones ?? []);
  const size = bytesAt + contentBytesOf(memtable) + ranges.length;

  const buffer = allocate(Math.ceil(size / 8) * 8);
  const floats = new Float64Array(buffer);
  const views = { floats, words: new Uint32Array(buffer), bytes: new Uint8Array(buffer) };

  floats[0] = versions.length;
  floats[1] = meta.length;
  floats[2] = memtable.appliedIndex;
  floats[3] = memtable.appliedTerm;
  floats[4] = memtable.revision;
  floats[5] = memtable.compactRevision;
  floats[6] = size;
  floats[7] = importKindOf(memtable);
  floats[8] = ranges.length;

  const rowBytesEnd = writeRows(views, versions, bytesAt);
  const changeBytesEnd = writeChanges(views, meta, changesAt, rowBytesEnd);
  writeBinaryKey(views.bytes, changeBytesEnd, ranges);
  return buffer;
}

/** Returns the total size of the keys, values and bucket names. */
function contentBytesOf({ versions, meta }: SealedMemtable): number {
  let size = 0;
  for (let i = 0; i < versions.length; i++) size += versions[i]!.key.length + versions[i]!.value.length;
  for (const { bucket, key, value } of meta) size += bucket.length + key.length + (value?.length ?? 0);
  return size;
}

function importKindOf({ isImport, importContinues }: SealedMemtable): number {
  if (!isImport) return ImportKind.none;
  return importContinues ? ImportKind.continued : ImportKind.last;
}

/** Writes the rows, and their keys and values from offset `at` on. Returns the offset after those. */
function writeRows(
  { floats, words, bytes }: Views,
  versions: SealedMemtable["versions"],
  at: number,
): number {
  for (let i = 0; i < versions.length; i++) {
    const { key, value, modRevision, createRevision, version, sub, lease } = versions[i]!;
    const float = headerFloats + i * rowFloats;
    floats[float] = modRevision;
    floats[float + 1] = createRevision;
    floats[float + 2] = version;

    const word = float * 2 + 6;
    words[word] = sub;
    words[word + 1] = key.length;
    words[word + 2] = value.length;
    if (lease === 0n) {
      words[word + 3] = 0;
      words[word + 4] = 0;
    } else {
      words[word + 3] = Number(BigInt.asUintN(32, lease));
      words[word + 4] = Number(BigInt.asUintN(32, lease >> 32n));
    }

    at = writeBinaryKey(bytes, at, key);
    bytes.set(value, at);
    at += value.length;
  }
  return at;
}

/** Like `writeRows`, for the changes of metadata rows, whose lengths start at offset `changesAt`. */
function writeChanges(
  { words, bytes }: Views,
  meta: SealedMemtable["meta"],
  changesAt: number,
  at: number,
): number {
  let word = changesAt / 4;
  for (const { bucket, key, value } of meta) {
    words[word] = bucket.length;
    words[word + 1] = key.length;
    words[word + 2] = value?.length ?? 0;
    words[word + 3] = value === undefined ? 1 : 0;
    word += changeWords;

    at = writeBinaryKey(bytes, at, bucket);
    at = writeBinaryKey(bytes, at, key);
    if (value) bytes.set(value, at);
    at += value?.length ?? 0;
  }
  return at;
}

function encodeRanges(ranges: readonly RangeTombstone[]): string {
  return JSON.stringify(ranges.map((range) => ({ ...range, lease: String(range.lease) })));
}

function decodeRanges(text: string): RangeTombstone[] {
  return JSON.parse(text, (field, value) => (field === "lease" ? BigInt(value) : value));
}

/**
 * Decodes the output of `encodeMemtable`. Rows are accessed by index, without allocating an object per row.
 */
export class MemtableReader {
  readonly rowCount: number;
  readonly changeCount: number;
  readonly appliedIndex: RaftIndex;
  readonly appliedTerm: Term;
  readonly revision: Revision;
  readonly compactRevision: Revision;
  readonly isImport: boolean;
  readonly importContinues: boolean;
  readonly rangeTombstones: readonly RangeTombstone[];
  /** Bytes in use. */
  readonly size: number;
  /** Total size of the values that belong in the value file. */
  readonly largeValueBytes: number = 0;
  readonly largeValueBlocks: number = 0;
  readonly #floats: Float64Array;
  readonly #words: Uint32Array;
  /** Not a Buffer, whose views cost more. */
  readonly #bytes: Uint8Array;
  /** The offset of each row's key. */
  readonly #keyAt: Uint32Array;
  #changesAt: number;
  /** The stored forms of long keys, by row. */
  readonly #storedKeys = new Map<number, Uint8Array>();

  constructor(buffer: ArrayBufferLike) {
    this.#floats = new Float64Array(buffer);
    this.#words = new Uint32Array(buffer);
    this.#bytes = new Uint8Array(buffer);

    this.rowCount = this.#floats[0]!;
    this.changeCount = this.#floats[1]!;
    this.appliedIndex = this.#floats[2]! as RaftIndex;
    this.appliedTerm = this.#floats[3]! as Term;
    this.revision = this.#floats[4]! as Revision;
    this.compactRevision = this.#floats[5]! as Revision;
    this.size = this.#floats[6]!;
    this.isImport = this.#floats[7] !== ImportKind.none;
    this.importContinues = this.#floats[7] === ImportKind.continued;
    this.rangeTombstones = decodeRanges(binaryKeyAt(this.#bytes, this.size - this.#floats[8]!, this.size));

    this.#changesAt = (headerFloats + this.rowCount * rowFloats) * 8;
    this.#keyAt = new Uint32Array(this.rowCount + 1);
    let at = this.#changesAt + this.changeCount * changeWords * 4;
    for (let i = 0; i < this.rowCount; i++) {
      this.#keyAt[i] = at;
      const valueBytes = this.#word(i, 2);
      at += this.#word(i, 1) + valueBytes;
      if (valueBytes < largeValueBytesMin) continue;
      this.largeValueBytes += valueBytes;
      this.largeValueBlocks += blocksOf(valueBytes);
    }
    this.#keyAt[this.rowCount] = at;
  }

  #word(row: number, which: number): number {
    return this.#words[(headerFloats + row * rowFloats) * 2 + 6 + which]!;
  }

  main(row: number): number {
    return this.#floats[headerFloats + row * rowFloats]!;
  }

  version(row: number): number {
    return this.#floats[headerFloats + row * rowFloats + 2]!;
  }

  sub(row: number): number {
    return this.#word(row, 0);
  }

  /**
   * Makes `key` and `keyText` return stored keys. `store` gets the long keys by their first bytes, so that
   * adjacent ones share pages.
   */
  storeLongKeys(store: (key: Uint8Array) => Uint8Array): void {
    const long: { row: number; start: string }[] = [];
    for (let row = 0; row < this.rowCount; row++) {
      if (this.#word(row, 1) <= plainKeyBytesMax) continue;
      long.push({ row, start: toBinaryKey(this.key(row).subarray(0, plainKeyBytesMax)) });
    }

    long.sort((a, b) => (a.start < b.start ? -1 : Number(a.start > b.start)));
    for (const { row } of long) this.#storedKeys.set(row, store(this.key(row)));
  }

  /** The key as a binary string, for sorting and comparison. */
  keyText(row: number): string {
    const stored = this.#storedKeys.get(row);
    if (stored !== undefined) return toBinaryKey(stored);

    const at = this.#keyAt[row]!;
    return binaryKeyAt(this.#bytes, at, at + this.#word(row, 1));
  }

  /** Returns a view into the buffer, not a copy. */
  key(row: number): Uint8Array {
    const at = this.#keyAt[row]!;
    return this.#storedKeys.get(row) ?? this.#bytes.subarray(at, at + this.#word(row, 1));
  }

  /** Returns a view into the buffer, not a copy. */
  value(row: number): Uint8Array {
    const at = this.#keyAt[row]! + this.#word(row, 1);
    return this.#bytes.subarray(at, at + this.#word(row, 2));
  }

  /** Returns the fields of a record for the row. */
  fields(row: number, { seq, chain, older }: Lineage): RecordFields {
    return {
      modRevision: this.main(row) as Revision,
      sub: this.sub(row),
      createRevision: this.#floats[headerFloats + row * rowFloats + 1]! as Revision,
      version: this.version(row),
      lease: leaseFrom(this.#word(row, 4), this.#word(row, 3)),
      valueBytes: this.#word(row, 2),
      seq,
      chain,
      older,
    };
  }

  *changes(): Generator<{ bucket: string; key: Uint8Array; value: Uint8Array | undefined }, void, undefined> {
    let at = this.#keyAt[this.rowCount]!;
    for (let i = 0; i < this.changeCount; i++) {
      const word = this.#changesAt / 4 + i * changeWords;
      const keyAt = at + this.#words[word]!;
      const valueAt = keyAt + this.#words[word + 1]!;
      const end = valueAt + this.#words[word + 2]!;
      yield {
        bucket: binaryKeyAt(this.#bytes, at, keyAt),
        key: this.#bytes.subarray(keyAt, valueAt),
        value: this.#words[word + 3] === 1 ? undefined : this.#bytes.subarray(valueAt, end),
      };
      at = end;
    }
  }
}
