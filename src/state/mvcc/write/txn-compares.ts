/**
 * Evaluates the comparisons of one transaction, at all depths. They can cover the same keys thousands of
 * times, while apply waits. So once they have read much, all the expensive ones are decided in one sweep.
 */

import { type Compare, CompareTarget, type TxnRequest } from "../../../codec/kv.ts";
import { toBinaryKey } from "../../../lib/binary-key.ts";
import type { Steps } from "../../../lib/steps.ts";
import type { Version } from "../../../storage/backend/backend.ts";
import { isEmpty, type ReadView, spanOf } from "../read/read-view.ts";
import { bytesPerRow, holdsFor, holdsForMissingKey, visitRows } from "./compare.ts";
import { sweepCompares } from "./compare-sweep.ts";

/** Below this, reading a key again is cheaper than a sweep, which also covers the branches not taken. */
const sweepAboveRows = 1024;
const comparesPerStep = 32;

/** Whether a comparison may read more than the metadata of one key. */
const isExpensive = ({ rangeEnd, target }: Compare): boolean =>
  rangeEnd.length > 0 || target === CompareTarget.value;

export class TxnCompares {
  readonly #view: ReadView;
  readonly #request: TxnRequest;
  #compareCount = 0;
  #readRows = 0;
  /** The outcomes of the expensive comparisons, after the sweep. */
  #outcomes: Map<Compare, boolean> | undefined = undefined;

  /** `request` is the outermost transaction. */
  constructor(view: ReadView, request: TxnRequest) {
    this.#view = view;
    this.#request = request;
  }

  /** Whether all of `compares` hold at the view's revision. Stops at the first one that fails. */
  *hold(compares: readonly Compare[]): Steps<boolean> {
    const { layers } = this.#view;
    for (const compare of compares) {
      const { slowReads } = layers;
      let holds: boolean;
      if (this.#readRows > sweepAboveRows && isExpensive(compare)) {
        this.#outcomes ??= yield* this.#sweep();
        holds = this.#outcomes.get(compare)!;
      } else {
        holds =
          compare.rangeEnd.length === 0 ? this.#holdsForKey(compare) : yield* this.#holdsForSpan(compare);
      }

      this.#compareCount++;
      if (layers.slowReads !== slowReads || this.#compareCount % comparesPerStep === 0) yield;
      if (!holds) return false;
    }
    return true;
  }

  #holdsForKey(compare: Compare): boolean {
    const key = toBinaryKey(compare.key);
    if (compare.target !== CompareTarget.value) {
      const metadata = this.#view.metadataAt(key);
      return metadata === undefined || metadata.version === 0
        ? holdsForMissingKey(compare)
        : holdsFor(compare, metadata);
    }

    const version = this.#view.versionAt(key);
    if (version === undefined || version.version === 0) return holdsForMissingKey(compare);
    this.#readRows += Math.floor(version.value.length / bytesPerRow);
    return holdsFor(compare, version);
  }

  /** A range comparison holds if it holds for every key. An empty range is compared like a missing key. */
  *#holdsForSpan(compare: Compare): Steps<boolean> {
    const span = spanOf(toBinaryKey(compare.key), toBinaryKey(compare.rangeEnd));
    if (isEmpty(span)) return holdsForMissingKey(compare);

    let holds: boolean | undefined;
    const check = (row: Version) => {
      holds = holdsFor(compare, row);
      return holds;
    };
    this.#readRows += yield* visitRows(this.#view, span, compare.target, check);
    return holds ?? holdsForMissingKey(compare);
  }

  *#sweep(): Steps<Map<Compare, boolean>> {
    const byTarget = new Map<number, Compare[]>();
    collectExpensive(this.#request, byTarget);

    const outcomes = new Map<Compare, boolean>();
    for (const [target, compares] of byTarget) yield* sweepCompares(this.#view, target, compares, outcomes);
    return outcomes;
  }
}

const knownTargets: readonly number[] = Object.values(CompareTarget);
/** All unknown targets compare alike, so they share one sweep. */
const unknownTarget = -1;

function collectExpensive(request: TxnRequest, byTarget: Map<number, Compare[]>): void {
  for (const compare of request.compare.filter(isExpensive)) {
    const target = knownTargets.includes(compare.target) ? compare.target : unknownTarget;
    if (!byTarget.has(target)) byTarget.set(target, []);
    byTarget.get(target)!.push(compare);
  }
  for (const op of request.success.concat(request.failure)) {
    if (op.kind === "txn") collectExpensive(op.txn, byTarget);
  }
}
