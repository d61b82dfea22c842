/**
 * Sorts encoded rows by a revision or by their version. An object for each row would cost several times as
 * much as reading it, so this keeps the batches of a read in key order, and sorts positions in them.
 */
import { SortTarget } from "../../../codec/kv.ts";
import { Reader } from "../../../codec/protowire-read.ts";
import { unclearedBytes } from "../../../lib/arena.ts";
import { copyBytes } from "../../../lib/bytes.ts";
import { orderByRank } from "../../../lib/order-by-rank.ts";
import type { EncodedRows } from "../overlay/row-block.ts";

/** The tags of those fields in a KeyValue. */
const rankTags: Readonly<Record<number, number>> = {
  [SortTarget.create]: 0x10,
  [SortTarget.mod]: 0x18,
  [SortTarget.version]: 0x20,
};

export const isRanked = (sortTarget: number): boolean => sortTarget in rankTags;

export class RankedRows {
  readonly #rankTag: number;
  /** These have an element for each row. */
  readonly #sources: Uint8Array[] = [];
  readonly #starts: number[] = [];
  readonly #ends: number[] = [];
  readonly #ranks: number[] = [];

  constructor(sortTarget: number) {
    this.#rankTag = rankTags[sortTarget]!;
  }

  add({ bytes }: EncodedRows): void {
    const reader = new Reader(bytes);
    while (reader.more()) {
      this.#sources.push(bytes);
      this.#starts.push(reader.at);

      reader.tag();
      const outerEnd = reader.enter();
      const { end } = reader;
      this.#ranks.push(this.#readRank(reader));
      this.#ends.push(end);
      reader.at = end;
      reader.leave(outerEnd);
    }
  }

  #readRank(reader: Reader): number {
    while (reader.more()) {
      const tag = reader.tag();
      if (tag === this.#rankTag) return reader.int();
      reader.skip(tag);
    }
    return 0;
  }

  /**
   * Yields a batch, or undefined for a pause. A batch ends with the row that reaches one of the limits. Equal
   * rows stay in the order in which they were added.
   */
  *sorted(
    descending: boolean,
    limits: { readonly rows: number; readonly bytes: number },
  ): Generator<EncodedRows | undefined, void, undefined> {
    const order = yield* orderByRank(this.#ranks, descending);

    for (let first = 0; first < order.length;) {
      let end = first;
      let bytes = 0;
      do {
        const row = order[end++]!;
        bytes += this.#ends[row]! - this.#starts[row]!;
      } while (end < order.length && end - first < limits.rows && bytes < limits.bytes);

      yield this.#copy(order.subarray(first, end), bytes);
      first = end;
      if (first < order.length) yield;
    }
  }

  #copy(rows: Uint32Array, length: number): EncodedRows {
    const bytes = unclearedBytes(length);
    let at = 0;
    for (let i = 0; i < rows.length; i++) {
      const row = rows[i]!;
      at = copyBytes(bytes, at, this.#sources[row]!, this.#starts[row]!, this.#ends[row]!);
    }
    return { rows: rows.length, bytes };
  }
}
