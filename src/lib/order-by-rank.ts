/** An incremental radix sort. It calls no comparator, which would take most of the time of `sortInSteps`. */
import type { Steps } from "./steps.ts";

const radix = 1024;
const itemsPerStep = 16_384;

/**
 * Returns the indexes of `ranks` in ascending or descending order of their ranks. Equal ranks keep their
 * order in both directions.
 * @param ranks Safe integers that are not negative.
 */
export function* orderByRank(ranks: readonly number[], descending: boolean): Steps<Uint32Array> {
  let order = new Uint32Array(ranks.length);
  let lowest = Number.POSITIVE_INFINITY;
  let highest = 0;
  for (let at = 0; at < ranks.length; at++) {
    order[at] = at;
    lowest = Math.min(lowest, ranks[at]!);
    highest = Math.max(highest, ranks[at]!);
    if ((at + 1) % itemsPerStep === 0) yield;
  }

  const first = descending ? highest : lowest;
  let spare = new Uint32Array(ranks.length);
  for (let unit = 1; unit <= highest - lowest; unit *= radix) {
    const digitOf = (index: number) => Math.floor(Math.abs(ranks[index]! - first) / unit) % radix;
    yield* distribute(order, spare, digitOf);
    [order, spare] = [spare, order];
  }
  return order;
}

/** A stable counting sort by one digit. */
function* distribute(from: Uint32Array, to: Uint32Array, digitOf: (index: number) => number): Steps<void> {
  const starts = new Uint32Array(radix + 1);
  for (let at = 0; at < from.length; at++) {
    starts[digitOf(at) + 1]!++;
    if ((at + 1) % itemsPerStep === 0) yield;
  }
  for (let digit = 1; digit < radix; digit++) starts[digit]! += starts[digit - 1]!;

  for (let at = 0; at < from.length; at++) {
    const index = from[at]!;
    to[starts[digitOf(index)]!++] = index;
    if ((at + 1) % itemsPerStep === 0) yield;
  }
}
