/** Consecutive rows, encoded as the `kvs` fields of a RangeResponse. */

import { decodeKeyValue, versionSize, writeVersion } from "../../../codec/key-value.ts";
import { Reader } from "../../../codec/protowire-read.ts";
import { checkFilled, lengthFieldSize, writeLength } from "../../../codec/protowire-write.ts";
import { unclearedBytes } from "../../../lib/arena.ts";
import { toBinaryKey } from "../../../lib/binary-key.ts";
import { binarySearch } from "../../../lib/binary-search.ts";
import { concatBytes } from "../../../lib/bytes.ts";
import type { BinaryKey, Version } from "../../../storage/backend/backend.ts";

const kvsTag = 0x12;

export interface EncodedRows {
  readonly rows: number;
  /** Must not be modified. */
  readonly bytes: Uint8Array;
}

export type Deletion = { readonly key: BinaryKey; readonly version: 0 };

export class RowBlock implements EncodedRows {
  readonly rows: number;
  readonly bytes: Uint8Array;
  /** The offset of each row. Most blocks are only sent, and never need them. */
  #starts: Uint32Array | undefined;

  private constructor(rows: number, bytes: Uint8Array) {
    this.rows = rows;
    this.bytes = bytes;
  }

  /** Returns the size that `of` would have, in bytes. */
  static sizeOf(rows: readonly Version[], hasValues: boolean): number {
    let bytes = 0;
    for (let i = 0; i < rows.length; i++) bytes += lengthFieldSize(versionSize(rows[i]!, hasValues));
    return bytes;
  }

  /** Encodes live versions. */
  static of(rows: readonly Version[], hasValues = true): RowBlock {
    const bytes = unclearedBytes(RowBlock.sizeOf(rows, hasValues));
    let at = 0;
    for (let i = 0; i < rows.length; i++) {
      const row = rows[i]!;
      at = writeLength(bytes, at, kvsTag, versionSize(row, hasValues));
      at = writeVersion(bytes, at, row, hasValues, true);
    }
    return new RowBlock(rows.length, checkFilled(bytes, at));
  }

  /** Returns the index of the first row whose key is >= `key`. */
  rowAt(key: BinaryKey): number {
    return binarySearch(this.rows, (row) => this.#keyOf(row) >= key);
  }

  /**
   * Returns encoded rows for a response. A small part is copied, because no budget counts the rest of a
   * replaced block.
   */
  part(fromRow: number, toRow: number): Uint8Array {
    const view = this.#view(fromRow, toRow);
    return 4 * view.length < this.bytes.length ? view.slice() : view;
  }

  #view(fromRow: number, toRow: number): Uint8Array {
    return this.bytes.subarray(this.#startOf(fromRow), this.#startOf(toRow));
  }

  /**
   * Returns a copy of this block with `changes` applied: versions or tombstones of distinct keys, in key
   * order.
   */
  with(changes: readonly (Version | Deletion)[]): RowBlock {
    const parts: Uint8Array[] = [];
    let { rows } = this;
    let next = 0;
    for (const change of changes) {
      const row = this.rowAt(change.key);
      parts.push(this.#view(next, row));
      if ("value" in change && change.version !== 0) parts.push(RowBlock.of([change]).bytes);
      next = row < this.rows && this.#keyOf(row) === change.key ? row + 1 : row;
      rows += (change.version === 0 ? 0 : 1) - (next - row);
    }
    parts.push(this.#view(next, this.rows));
    return new RowBlock(rows, concatBytes(parts));
  }

  #keyOf(row: number): BinaryKey {
    const reader = new Reader(this.bytes);
    reader.at = this.#startOf(row) + 1;
    return toBinaryKey(decodeKeyValue(reader.bytesField()).key);
  }

  #startOf(row: number): number {
    if (row === this.rows) return this.bytes.length;
    if (row === 0) return 0;
    if (this.#starts === undefined) {
      this.#starts = new Uint32Array(this.rows);
      const reader = new Reader(this.bytes);
      for (let i = 0; i < this.rows; i++) {
        this.#starts[i] = reader.at;
        reader.skip(reader.tag());
      }
    }
    return this.#starts[row]!;
  }
}
