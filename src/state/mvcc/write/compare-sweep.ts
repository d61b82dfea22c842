/**
 * Evaluates any number of comparisons of one target with a single scan of the keys that they cover, however
 * their ranges overlap. A comparison is decided where its range ends, from the rows since its start.
 */

import { type Compare, CompareResult, CompareTarget } from "../../../codec/kv.ts";
import { toBinaryKey } from "../../../lib/binary-key.ts";
import { binarySearch } from "../../../lib/binary-search.ts";
import { sortInSteps } from "../../../lib/sort-in-steps.ts";
import type { Steps } from "../../../lib/steps.ts";
import type { BinaryKey, KeySpan, Version } from "../../../storage/backend/backend.ts";
import { isEmpty, type ReadView, spanOf } from "../read/read-view.ts";
import { type Comparable, holdsForMissingKey, leaseOperand, numberOperand, visitRows } from "./compare.ts";

/** A value is a binary string, so that the fields of every target can be compared with `<`. */
type Field = number | bigint | string;

/** The start or the end of a comparison's range. An undefined key is the end of the key space. */
interface Boundary {
  readonly key: BinaryKey | undefined;
  readonly compare: Compare;
  readonly isStart: boolean;
}

/** Sets the outcome of each of `compares`, which must all have `target`. */
export function* sweepCompares(
  view: ReadView,
  target: number,
  compares: readonly Compare[],
  outcomes: Map<Compare, boolean>,
): Steps<void> {
  const boundaries: Boundary[] = [];
  const operands: Field[] = [];
  for (const compare of compares) {
    const span = spanOf(toBinaryKey(compare.key), toBinaryKey(compare.rangeEnd));
    if (isEmpty(span)) outcomes.set(compare, holdsForMissingKey(compare));
    else
      boundaries.push({ key: span.from, compare, isStart: true }, { key: span.to, compare, isStart: false });
    operands.push(operandOf(compare));
    yield;
  }

  const rows = new RowHistory(yield* sortInSteps(operands, orderOf));
  const sorted = yield* sortInSteps(boundaries, (a, b) => orderOf(a.key, b.key));
  /** The comparisons whose range has started, with the number of rows before that range. */
  const started = new Map<Compare, number>();
  let passed = 0;

  const passBoundariesUpTo = (key: BinaryKey | undefined) => {
    for (; passed < sorted.length && orderOf(sorted[passed]!.key, key) <= 0; passed++) {
      const { compare, isStart } = sorted[passed]!;
      if (isStart) started.set(compare, rows.count);
      else outcomes.set(compare, rows.satisfy(compare, started.get(compare)!));
    }
  };
  const addRow = (row: Version) => {
    passBoundariesUpTo(row.key);
    rows.add(fieldOf(target, row));
    return true;
  };

  for (const span of coveredSpans(sorted)) {
    yield* visitRows(view, span, target, addRow);
    passBoundariesUpTo(span.to);
    yield;
  }
}

/** Yields the union of the ranges, as spans that do not overlap. */
function* coveredSpans(sorted: readonly Boundary[]): Generator<KeySpan, void, undefined> {
  let from = "";
  let open = 0;
  for (const { key, isStart } of sorted) {
    if (open === 0) from = key!;
    open += isStart ? 1 : -1;
    if (open === 0) yield { from, to: key };
  }
}

/** Sorts undefined last. */
function orderOf(a: Field | undefined, b: Field | undefined): number {
  if (a === b) return 0;
  return b === undefined || (a !== undefined && a < b) ? -1 : 1;
}

function operandOf(compare: Compare): Field {
  const { target, operand } = compare;
  const number = numberOperand(compare);
  return fieldOf(target, {
    version: number,
    createRevision: number,
    modRevision: number,
    lease: target === CompareTarget.lease ? leaseOperand(compare) : 0n,
    value: operand instanceof Uint8Array ? operand : undefined,
  });
}

function fieldOf(target: number, row: Comparable): Field {
  switch (target) {
    case CompareTarget.value:
      return row.value === undefined ? "" : toBinaryKey(row.value);
    case CompareTarget.create:
      return row.createRevision;
    case CompareTarget.mod:
      return row.modRevision;
    case CompareTarget.version:
      return row.version;
    case CompareTarget.lease:
      return row.lease;
    default:
      return 0;
  }
}

/**
 * Summarizes the rows that have been scanned. It keeps only the rank of a row's field among the operands, so
 * its size depends on neither the number nor the size of the rows.
 */
class RowHistory {
  count = 0;
  readonly #operands: readonly Field[];
  readonly #highest = new SuffixMaximum();
  /** Holds the negated ranks. */
  readonly #lowest = new SuffixMaximum();
  readonly #lastRowByRank = new Map<number, number>();

  constructor(sortedOperands: readonly Field[]) {
    this.#operands = sortedOperands;
  }

  add(field: Field): void {
    const rank = this.#rankOf(field);
    this.#highest.add(this.count, rank);
    this.#lowest.add(this.count, -rank);
    this.#lastRowByRank.set(rank, this.count);
    this.count++;
  }

  /** Whether `compare` holds for the rows from number `firstRow` on. */
  satisfy(compare: Compare, firstRow: number): boolean {
    if (firstRow === this.count) return holdsForMissingKey(compare);

    const rank = this.#rankOf(operandOf(compare));
    const highest = this.#highest.since(firstRow);
    const lowest = -this.#lowest.since(firstRow);
    switch (compare.result) {
      case CompareResult.equal:
        return lowest === rank && highest === rank;
      case CompareResult.notEqual:
        return (this.#lastRowByRank.get(rank) ?? -1) < firstRow;
      case CompareResult.greater:
        return lowest > rank;
      case CompareResult.less:
        return highest < rank;
      default:
        return true;
    }
  }

  /** Odd for a field that equals an operand, and even for one between two operands. */
  #rankOf(field: Field): number {
    const operands = this.#operands;
    const index = binarySearch(operands.length, (at) => operands[at]! >= field);
    return 2 * index + (operands[index] === field ? 1 : 0);
  }
}

/** A monotonic stack, which finds the maximum of any suffix of a sequence. */
class SuffixMaximum {
  /** The items that exceed all later ones. */
  readonly #peaks: { readonly index: number; readonly value: number }[] = [];

  add(index: number, value: number): void {
    const peaks = this.#peaks;
    while (peaks.length > 0 && peaks.at(-1)!.value <= value) peaks.pop();
    peaks.push({ index, value });
  }

  /** An item must have been added at or after `index`. */
  since(index: number): number {
    const peaks = this.#peaks;
    return peaks[binarySearch(peaks.length, (at) => peaks[at]!.index >= index)]!.value;
  }
}
