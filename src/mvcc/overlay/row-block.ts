/** Consecutive rows, encoded as in a RangeResponse. */
import type { BinaryKey } from "../../backend/backend.ts";
import { keyValueSize, writeKeyValueField } from "../../codec/key-value.ts";
import type { KeyValue } from "../../codec/kv.ts";
import { checkFilled, lengthFieldSize, varintSize } from "../../codec/protowire-write.ts";
import { toBinaryKey } from "../../lib/binary-key.ts";

/** The protobuf tag of the `kvs` field. */
const kvsTag = 0x12;
/** `offsets` has three entries per row: the start of the row, and the start and end of its key. */
const perRow = 3;

/** A change to one row of a block. An undefined `kv` is a deletion. */
export interface RowChange {
  readonly key: BinaryKey;
  readonly kv: KeyValue | undefined;
}

export class RowBlock {
  readonly bytes: Uint8Array;
  readonly #places: Uint32Array;

  private constructor(bytes: Uint8Array, places: Uint32Array) {
    this.bytes = bytes;
    this.#places = places;
  }

  static of(kvs: readonly KeyValue[]): RowBlock {
    let size = 0;
    for (const kv of kvs) size += lengthFieldSize(keyValueSize(kv));
    const bytes = new Uint8Array(size);
    const places = new Uint32Array(perRow * kvs.length);
    let at = 0;
    for (let row = 0; row < kvs.length; row++) {
      const kv = kvs[row]!;
      notePlace(places, row, at, kv);
      at = writeKeyValueField(bytes, at, kvsTag, kv);
    }
    checkFilled(bytes, at);
    return new RowBlock(bytes, places);
  }

  get rows(): number {
    return this.#places.length / perRow;
  }

  /** Returns the index of the first row whose key is >= `key`. */
  rowAt(key: BinaryKey): number {
    let low = 0;
    let high = this.rows;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#keyOf(middle) < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Returns the encoded rows as a view into this block, without copying. */
  slice(fromRow: number, toRow: number): Uint8Array {
    return this.bytes.subarray(this.#startOf(fromRow), this.#startOf(toRow));
  }

  #keyOf(row: number): BinaryKey {
    const places = this.#places;
    return toBinaryKey(this.bytes.subarray(places[perRow * row + 1]!, places[perRow * row + 2]!));
  }

  #startOf(row: number): number {
    return row === this.rows ? this.bytes.length : this.#places[perRow * row]!;
  }

  /**
   * Returns a copy of this block with `changes` applied. They must be sorted by key, with at most one per
   * key.
   */
  with(changes: readonly RowChange[]): RowBlock {
    const pieces: RowBlock[] = [];
    let next = 0;
    for (const { key, kv } of changes) {
      const row = this.rowAt(key);
      if (row > next) pieces.push(this.#part(next, row));
      if (kv !== undefined) pieces.push(RowBlock.of([kv]));
      next = row < this.rows && this.#keyOf(row) === key ? row + 1 : row;
    }
    if (next < this.rows) pieces.push(this.#part(next, this.rows));
    return RowBlock.#join(pieces);
  }

  #part(fromRow: number, toRow: number): RowBlock {
    const start = this.#startOf(fromRow);
    const places = this.#places.slice(perRow * fromRow, perRow * toRow).map((offset) => offset - start);
    return new RowBlock(this.slice(fromRow, toRow), places);
  }

  static #join(pieces: readonly RowBlock[]): RowBlock {
    const bytes = new Uint8Array(pieces.reduce((sum, piece) => sum + piece.bytes.length, 0));
    const places = new Uint32Array(pieces.reduce((sum, piece) => sum + piece.#places.length, 0));
    let at = 0;
    let next = 0;
    for (const piece of pieces) {
      bytes.set(piece.bytes, at);
      for (const offset of piece.#places) places[next++] = at + offset;
      at += piece.bytes.length;
    }
    return new RowBlock(bytes, places);
  }
}

function notePlace(places: Uint32Array, row: number, start: number, kv: KeyValue): void {
  const size = keyValueSize(kv);
  // Skip the tag and length of the row, then the tag and length of its first field, the key.
  const keyStart = start + 1 + varintSize(size) + 1 + varintSize(kv.key.length);
  places[perRow * row] = start;
  places[perRow * row + 1] = keyStart;
  places[perRow * row + 2] = keyStart + kv.key.length;
}
