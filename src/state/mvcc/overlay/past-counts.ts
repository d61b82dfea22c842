/**
 * Recent key counts at past revisions. A count at a fixed revision never changes, and all pages of a
 * paginated list share one range bound, so each page derives its count from the previous page's instead of
 * counting the rest of the list again.
 */

import type { Revision } from "../../../lib/ids.ts";
import type { KeySpan } from "../../../storage/backend/backend.ts";

/** Each paginated list needs one entry, so this many concurrent lists can avoid recounting. */
const entriesMax = 2048;
const keyBytesMax = 4 * 1024 * 1024;

interface PastCount extends KeySpan {
  readonly revision: Revision;
  readonly live: number;
}

/** A known count of a larger span: the requested count is `live` minus the live keys of `excess`. */
export interface EnclosingCount {
  readonly live: number;
  readonly excess: KeySpan;
}

export class PastCounts {
  /** Oldest first. */
  readonly #entries: PastCount[] = [];
  #keyBytes = 0;

  /**
   * Records that `span` has `live` keys at the committed `revision`, and evicts the oldest entries beyond the
   * limits.
   */
  add(revision: Revision, { from, to }: KeySpan, live: number): void {
    const entry = { revision, from, to, live };
    this.#entries.push(entry);
    this.#keyBytes += keyBytesOf(entry);
    while (this.#entries.length > entriesMax || this.#keyBytes > keyBytesMax) {
      this.#keyBytes -= keyBytesOf(this.#entries.shift()!);
    }
  }

  /**
   * Returns the smallest known span that contains `span` and shares its end (ascending lists) or its start
   * (descending).
   */
  enclosing(revision: Revision, span: KeySpan): EnclosingCount | undefined {
    const sameEnd = this.#smallestWithSameEnd(revision, span);
    if (sameEnd) return { live: sameEnd.live, excess: { from: sameEnd.from, to: span.from } };

    const sameStart = this.#smallestWithSameStart(revision, span);
    if (sameStart) return { live: sameStart.live, excess: { from: span.to!, to: sameStart.to } };
    return undefined;
  }

  #smallestWithSameEnd(revision: Revision, { from, to }: KeySpan): PastCount | undefined {
    let smallest: PastCount | undefined;
    for (const entry of this.#entries) {
      const encloses = entry.revision === revision && entry.to === to && entry.from <= from;
      if (!encloses) continue;
      if (smallest === undefined || entry.from > smallest.from) smallest = entry;
    }
    return smallest;
  }

  #smallestWithSameStart(revision: Revision, { from, to }: KeySpan): PastCount | undefined {
    let smallest: PastCount | undefined;
    for (const entry of this.#entries) {
      const encloses = entry.revision === revision && entry.from === from && endsBefore(to, entry.to);
      if (!encloses) continue;
      if (smallest === undefined || endsBefore(entry.to, smallest.to)) smallest = entry;
    }
    return smallest;
  }
}

const keyBytesOf = ({ from, to }: KeySpan): number => from.length + (to?.length ?? 0);

const endsBefore = (a: KeySpan["to"], b: KeySpan["to"]): boolean =>
  a !== undefined && (b === undefined || a < b);
