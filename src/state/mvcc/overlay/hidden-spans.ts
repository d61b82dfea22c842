/**
 * Spans in which the overlay has deleted every backend row, so that a scan can seek past them. Scans record
 * the spans that they find. The spans belong to one base revision of the overlay, and losing one costs only
 * time.
 */

import { binarySearch } from "../../../lib/binary-search.ts";
import type { Revision } from "../../../lib/ids.ts";
import type { BinaryKey, KeySpan } from "../../../storage/backend/backend.ts";

const bytesMax = 1024 * 1024;
const spanOverheadBytes = 100;
/** Stands for the end of the key space. A binary key has no such code unit. */
const afterAllKeys = "\u0100";

interface HiddenSpan {
  readonly from: BinaryKey;
  readonly to: BinaryKey;
  /** Reads at earlier revisions may still see rows in the span. */
  readonly revision: number;
}

const bytesOf = ({ from, to }: HiddenSpan): number => from.length + to.length + spanOverheadBytes;

export class HiddenSpans {
  /** In key order. No two overlap or touch. */
  #spans: HiddenSpan[] = [];
  #bytes = 0;

  /** Records that reads at or after `revision` need no backend row of a span. */
  add({ from, to = afterAllKeys }: KeySpan, revision: Revision): void {
    if (from >= to) return;
    if (this.#bytes > bytesMax) {
      this.#spans = [];
      this.#bytes = 0;
    }

    const spans = this.#spans;
    const merged = { from, to, revision: revision as number };
    const first = this.#firstReaching(from);
    let end = first;
    for (; end < spans.length && spans[end]!.from <= to; end++) {
      const span = spans[end]!;
      if (span.from < merged.from) merged.from = span.from;
      if (span.to > merged.to) merged.to = span.to;
      merged.revision = Math.max(merged.revision, span.revision);
      this.#bytes -= bytesOf(span);
    }
    spans.splice(first, end - first, merged);
    this.#bytes += bytesOf(merged);
  }

  /** Adds a deleted key if it touches a span, as the head of a queue does. */
  extend(key: BinaryKey, revision: Revision): void {
    const span = this.#spans[this.#firstReaching(key)];
    if (span === undefined) return;

    const to = `${key}\0`;
    if (span.to === key || span.from === to) this.add({ from: key, to }, revision);
  }

  /**
   * Returns `span` without the hidden part at which a scan would start: the same object if there is none,
   * undefined if nothing is left.
   */
  skip(span: KeySpan, revision: Revision, isDescending: boolean): KeySpan | undefined {
    const { from, to = afterAllKeys } = span;
    const start = isDescending ? to : from;
    const hidden = this.#spans[this.#firstReaching(start)];
    if (hidden === undefined || hidden.from > start || hidden.revision > revision) return span;

    if (hidden.from <= from && hidden.to >= to) return undefined;
    return isDescending ? { from, to: hidden.from } : { from: hidden.to, to: span.to };
  }

  /** Returns the index of the first span that ends at or after `key`. */
  #firstReaching(key: BinaryKey): number {
    return binarySearch(this.#spans.length, (at) => this.#spans[at]!.to >= key);
  }
}
