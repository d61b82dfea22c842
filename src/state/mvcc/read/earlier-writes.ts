/** The writes of a transaction up to some operation, indexed so that no lookup visits all of them. */

import type { PutRequest, RequestOp } from "../../../codec/kv.ts";
import { toBinaryKey } from "../../../lib/binary-key.ts";
import type { KeySpan } from "../../../storage/backend/backend.ts";
import { IntervalTree } from "../interval-tree.ts";
import { spanOf } from "./read-view.ts";

export class EarlierWrites {
  /** A valid transaction executes at most one put for each key. */
  readonly #puts = new IntervalTree<PutRequest>();
  readonly #deletions = new IntervalTree<true>();

  /** Ignores an operation that does not write. */
  add(op: RequestOp): void {
    if (op.kind === "put") {
      const { from, to } = spanOf(toBinaryKey(op.put.key), "");
      this.#puts.set(from, to, op.put);
    } else if (op.kind === "deleteRange") {
      const { from, to } = spanOf(toBinaryKey(op.deleteRange.key), toBinaryKey(op.deleteRange.rangeEnd));
      this.#deletions.set(from, to, true);
    }
  }

  /** Whether any write may have changed a key in the span. */
  overlaps({ from, to }: KeySpan): boolean {
    return (
      !this.#puts.overlapping(from, to).next().done || !this.#deletions.overlapping(from, to).next().done
    );
  }

  putsIn({ from, to }: KeySpan): Iterable<PutRequest> {
    return this.#puts.overlapping(from, to);
  }
}
