/**
 * Decides which deletions of one request keep their previous values in memory. See "Large deletions" in
 * ../DESIGN.md.
 */

import type { PrevKvCollector } from "../../../codec/delete-range.ts";
import type { DeleteRangeRequest, RequestOp } from "../../../codec/kv.ts";
import { toBinaryKey } from "../../../lib/binary-key.ts";
import type { Steps } from "../../../lib/steps.ts";
import type { Version } from "../../../storage/backend/backend.ts";
import { keyBytesOf, toKeyValue } from "../overlay/memtable.ts";
import { spanOf } from "../read/read-view.ts";
import { overlaps, writtenSpan } from "../read/txn-reads.ts";

export class PrevKvLimit {
  #remainingBytes: number;
  readonly #ops: () => Iterable<RequestOp>;
  /** The latest deletion that has exceeded the limit. */
  #decided: DeleteRangeRequest | undefined;

  /** `ops` lists the operations of the transaction in order, if the request is one. */
  constructor(bytesMax: number, ops: () => Iterable<RequestOp> = () => []) {
    this.#remainingBytes = bytesMax;
    this.#ops = ops;
  }

  /**
   * Adds deleted rows to `collector`, and makes it omit all its rows if they exceed the limit and can be read
   * again.
   */
  *collect(request: DeleteRangeRequest, collector: PrevKvCollector, rows: readonly Version[]): Steps<void> {
    const bytesBefore = collector.encodedBytes;
    yield* collector.add(rows.map((row) => toKeyValue(row, keyBytesOf(row))));

    const addedBytes = collector.encodedBytes - bytesBefore;
    this.#remainingBytes -= addedBytes;
    const exceedsLimit = addedBytes > 0 && this.#remainingBytes < 0;
    if (!exceedsLimit || request === this.#decided) return;

    this.#decided = request;
    if (this.#canReadAgain(request)) collector.omit(request);
  }

  /**
   * Whether the previous values of `request` equal a range at the previous revision, because no earlier write
   * is in its span.
   */
  #canReadAgain(request: DeleteRangeRequest): boolean {
    const span = spanOf(toBinaryKey(request.key), toBinaryKey(request.rangeEnd));
    for (const op of this.#ops()) {
      if (op.kind === "deleteRange" && op.deleteRange === request) break;

      const written = writtenSpan(op);
      if (written !== undefined && overlaps(written, span)) return false;
    }
    return true;
  }
}
