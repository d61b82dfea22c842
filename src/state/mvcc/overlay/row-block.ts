/** Consecutive rows, encoded as in a RangeResponse. */

import { keyValueSize, writeKeyValueField } from "../../../codec/key-value.ts";
import type { KeyValue } from "../../../codec/kv.ts";
import { checkFilled, lengthFieldSize, varintSize } from "../../../codec/protowire-write.ts";
import { toBinaryKey } from "../../../lib/binary-key.ts";
import { binarySearch } from "../../../lib/binary-search.ts";
import type { BinaryKey } from "../../../storage/backend/backend.ts";

/** The protobuf tag of the `kvs` field. */
const kvsTag = 0x12;
/** `offsets` has three entries per row: the start of the row, and the start and end of its key. */
const offsetsPerRow = 3;

/** A change to one row of a block. An undefined `kv` is a deletion. */
export interface RowChange {
  readonly key: BinaryKey;
  readonly kv: KeyValue | undefined;
}

export class RowBlock {
  readonly bytes: Uint8Array;
  readonly #offsets: Uint32Array;

  private constructor(bytes: Uint8Array, offsets: Uint32Array) {
    this.bytes = bytes;
    this.#offsets = offsets;
  }

  static of(kvs: readonly KeyValue[]): RowBlock {
    let size = 0;
    for (const kv of kvs) size += lengthFieldSize(keyValueSize(kv));
    const bytes = new Uint8Array(size);
    const offsets = new Uint32Array(offsetsPerRow * kvs.length);
    let at = 0;
    for (let row = 0; row < kvs.length; row++) {
      const kv = kvs[row]!;
      writeOffsets(offsets, row, at, kv);
      at = writeKeyValueField(bytes, at, kvsTag, kv);
    }
    checkFilled(bytes, at);
    return new RowBlock(bytes, offsets);
  }

  get rows(): number {
    return this.#offsets.length / offsetsPerRow;
  }

  /** Returns the index of the first row whose key is >= `key`. */
  rowAt(key: BinaryKey): number {
    return binarySearch(this.rows, (row) => this.#keyOf(row) >= key);
  }

  /** Returns the encoded rows as a view into this block, without copying. */
  slice(fromRow: number, toRow: number): Uint8Array {
    return this.bytes.subarray(this.#startOf(fromRow), this.#startOf(toRow));
  }

  #keyOf(row: number): BinaryKey {
    const offsets = this.#offsets;
    return toBinaryKey(
      this.bytes.subarray(offsets[offsetsPerRow * row + 1]!, offsets[offsetsPerRow * row + 2]!),
    );
  }

  #startOf(row: number): number {
    return row === this.rows ? this.bytes.length : this.#offsets[offsetsPerRow * row]!;
  }

  /**
   * Returns a copy of this block with `changes` applied. They must be sorted by key, with at most one per
   * key.
   */
  with(changes: readonly RowChange[]): RowBlock {
    const blocks: RowBlock[] = [];
    let next = 0;
    for (const { key, kv } of changes) {
      const row = this.rowAt(key);
      if (row > next) blocks.push(this.#subBlock(next, row));
      if (kv !== undefined) blocks.push(RowBlock.of([kv]));
      next = row < this.rows && this.#keyOf(row) === key ? row + 1 : row;
    }
    if (next < this.rows) blocks.push(this.#subBlock(next, this.rows));
    return RowBlock.#join(blocks);
  }

  #subBlock(fromRow: number, toRow: number): RowBlock {
    const start = this.#startOf(fromRow);
    const offsets = this.#offsets
      .slice(offsetsPerRow * fromRow, offsetsPerRow * toRow)
      .map((offset) => offset - start);
    return new RowBlock(this.slice(fromRow, toRow), offsets);
  }

  static #join(blocks: readonly RowBlock[]): RowBlock {
    const bytes = new Uint8Array(blocks.reduce((sum, block) => sum + block.bytes.length, 0));
    const offsets = new Uint32Array(blocks.reduce((sum, block) => sum + block.#offsets.length, 0));
    let at = 0;
    let next = 0;
    for (const block of blocks) {
      bytes.set(block.bytes, at);
      for (const offset of block.#offsets) offsets[next++] = at + offset;
      at += block.bytes.length;
    }
    return new RowBlock(bytes, offsets);
  }
}

function writeOffsets(offsets: Uint32Array, row: number, start: number, kv: KeyValue): void {
  const size = keyValueSize(kv);
  // Skip the tag and length of the row, then the tag and length of its first field, the key.
  const keyStart = start + 1 + varintSize(size) + 1 + varintSize(kv.key.length);
  offsets[offsetsPerRow * row] = start;
  offsets[offsetsPerRow * row + 1] = keyStart;
  offsets[offsetsPerRow * row + 2] = keyStart + kv.key.length;
}
