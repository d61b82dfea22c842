/**
 * Key spans in which the overlay has changed every key that is live in the backend, so that a scan need not
 * read the backend there. Without them, each read of a queue's first key would fetch all rows that were
 * deleted since the last flush.
 *
 * Scans record the spans that they find. Keys never leave a generation, so writes cannot invalidate a span.
 * The spans apply to one combination of generations, and are discarded when one is sealed or dropped.
 */
import type { BinaryKey, KeySpan } from "../../backend/backend.ts";
import { OrderedMap } from "../../lib/ordered-map.ts";

/** All spans are discarded when they exceed this size. */
const bytesMax = 512 * 1024;
const spanOverheadBytes = 100;

export class ShadowedSpans {
  /** Indexed by their start. Spans neither overlap nor touch. */
  readonly #spans = new OrderedMap<KeySpan>();
  readonly #cursor = this.#spans.cursor();
  #bytes = 0;

  /** Records a span, and merges it with those that it overlaps or touches. */
  add({ from, to }: KeySpan): void {
    if (to !== undefined && to <= from) return;
    const cursor = this.#cursor;
    while (to === undefined ? cursor.seekLast() : cursor.seekAtOrBelow(to)) {
      const other = cursor.value;
      if (other.to !== undefined && other.to < from) break;
      if (other.from < from) from = other.from;
      if (to !== undefined && (other.to === undefined || other.to > to)) to = other.to;
      this.#spans.delete(other.from);
      this.#bytes -= bytesOf(other);
    }
    const span = { from, to };
    this.#spans.set(from, span);
    this.#bytes += bytesOf(span);
    if (this.#bytes <= bytesMax) return;
    this.#spans.clear();
    this.#bytes = 0;
  }

  /** Returns the first recorded span, in scan order, that overlaps `span`. It may extend beyond `span`. */
  firstIn({ from, to }: KeySpan, isDescending: boolean): KeySpan | undefined {
    const cursor = this.#cursor;
    if (isDescending) {
      const isFound = to === undefined ? cursor.seekLast() : cursor.seekBelow(to);
      return isFound && endsAfter(cursor.value, from) ? cursor.value : undefined;
    }
    if (cursor.seekAtOrBelow(from) && endsAfter(cursor.value, from)) return cursor.value;
    return cursor.seekAbove(from) && (to === undefined || cursor.key < to) ? cursor.value : undefined;
  }
}

const endsAfter = ({ to }: KeySpan, key: BinaryKey): boolean => to === undefined || to > key;

const bytesOf = ({ from, to }: KeySpan): number => from.length + (to?.length ?? 0) + spanOverheadBytes;
