/**
 * Decodes the columns of a row from the payload of its cell.
 * @see https://sqlite.org/fileformat2.html, "Record Format"
 */
import { compareRanges, noBytes } from "../../../../../lib/bytes.ts";

/** The sizes of the serial types below 12: NULL, six integers, a float, 0, 1, and two reserved types. */
const fixedSizes = Uint8Array.of(0, 1, 2, 3, 4, 6, 8, 8, 0, 0, 0, 0);
const nullType = 0;
const largestIntegerType = 6;
const zeroType = 8;
const oneType = 9;
/** From here on, even types are blobs and odd types are texts. */
const emptyBlobType = 12;

/** Reads SQLite's varints, which are big-endian. Values above 2^53 lose their precision. */
export class VarintReader {
  /** The offset after the varint that was read last. */
  end = 0;

  read(bytes: Uint8Array, at: number): number {
    let value = 0;
    for (let i = at; i < at + 8; i++) {
      const byte = bytes[i] ?? 0;
      value = value * 0x80 + (byte & 0x7f);
      if (byte >= 0x80) continue;

      this.end = i + 1;
      return value;
    }
    this.end = at + 9;
    return value * 0x100 + (bytes[at + 8] ?? 0);
  }
}

/** One row at a time. Its blobs are views, which the next page may overwrite. */
export class Columns {
  /** 0 in a table without rowids. */
  rowid = 0;
  #bytes = noBytes;
  /** SQLite stores an alias of the rowid as NULL, and that is always the first column. */
  readonly #nullableColumns: number;
  readonly #types: Int32Array;
  /** Column i is at [offsets[i], offsets[i + 1]). */
  readonly #offsets: Int32Array;
  readonly #varints = new VarintReader();

  constructor(count: number, hasRowids: boolean) {
    this.#nullableColumns = hasRowids ? 1 : 0;
    this.#types = new Int32Array(count);
    this.#offsets = new Int32Array(count + 1);
  }

  /** Returns false unless the columns fit the bytes [start, end), and have their values. */
  decode(bytes: Uint8Array, start: number, end: number): boolean {
    const types = this.#types;
    const offsets = this.#offsets;
    const varints = this.#varints;
    const headerEnd = start + varints.read(bytes, start);
    this.#bytes = bytes;

    let offset = headerEnd;
    for (let i = 0; i < types.length; i++) {
      const type = varints.read(bytes, varints.end);
      if (type === nullType && i >= this.#nullableColumns) return false;

      types[i] = type;
      offsets[i] = offset;
      offset += type < emptyBlobType ? fixedSizes[type]! : Math.floor((type - emptyBlobType) / 2);
    }
    offsets[types.length] = offset;

    // SQLite ignores further columns. A flipped bit that has caused them is therefore left to the row's
    // checksum, and counts as a corrupt row instead of a corrupt page.
    const hasFurtherColumns = varints.end < headerEnd;
    if (hasFurtherColumns) return offset <= end;
    return varints.end === headerEnd && offset === end;
  }

  /** Undefined if the column has another type. */
  blob(column: number): Uint8Array | undefined {
    if (!this.#isBlob(column)) return undefined;
    return this.#bytes.subarray(this.#offsets[column]!, this.#offsets[column + 1]!);
  }

  /** The size of a column in bytes. */
  sizeOf(column: number): number {
    return this.#offsets[column + 1]! - this.#offsets[column]!;
  }

  /** Returns two adjacent columns as one blob, or undefined if either has another type. */
  joinedBlobs(first: number): Uint8Array | undefined {
    if (!this.#isBlob(first) || !this.#isBlob(first + 1)) return undefined;
    return this.#bytes.subarray(this.#offsets[first]!, this.#offsets[first + 2]!);
  }

  /** NaN if the column has another type. */
  integer(column: number): number {
    const type = this.#types[column]!;
    if (type === zeroType) return 0;
    if (type === oneType) return 1;
    if (type === nullType || type > largestIntegerType) return Number.NaN;

    const start = this.#offsets[column]!;
    const end = this.#offsets[column + 1]!;
    // The first byte has the sign.
    let value = (this.#bytes[start]! << 24) >> 24;
    for (let at = start + 1; at < end; at++) value = value * 0x100 + this.#bytes[at]!;
    return value;
  }

  /** Compares the first `count` columns, or the rowids if that is 0. NaN if a column has a wrong type. */
  compare(other: Columns, count: number): number {
    let order = this.rowid - other.rowid;
    for (let i = 0; i < count && order === 0; i++) order = this.#compareColumn(other, i);
    return order;
  }

  #compareColumn(other: Columns, i: number): number {
    if (this.#types[i]! < emptyBlobType) return this.integer(i) - other.integer(i);

    const these = this.#offsets;
    const those = other.#offsets;
    return compareRanges(this.#bytes, these[i]!, these[i + 1]!, other.#bytes, those[i]!, those[i + 1]!);
  }

  #isBlob(column: number): boolean {
    const type = this.#types[column]!;
    return type >= emptyBlobType && (type & 1) === 0;
  }
}
