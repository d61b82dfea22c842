/**
 * Decides which deletions of one request keep their previous values in memory. See "Large deletions" in
 * ../DESIGN.md.
 */

import type { PrevKvCollector } from "../../../codec/delete-range.ts";
import type { DeleteRangeRequest, RequestOp } from "../../../codec/kv.ts";
import { toBinaryKey } from "../../../lib/binary-key.ts";
import { type ByteLimit, currentBytes } from "../../../lib/byte-limit.ts";
import type { Steps } from "../../../lib/steps.ts";
import type { Version } from "../../../storage/backend/backend.ts";
import { keyBytesOf, toKeyValue } from "../overlay/memtable.ts";
import { EarlierWrites } from "../read/earlier-writes.ts";
import { spanOf } from "../read/read-view.ts";

const opsPerStep = 256;

export class PrevKvLimit {
  readonly #bytesMax: ByteLimit;
  /** Undefined until the first deletion, because the limit may take a measurement. */
  #remainingBytes: number | undefined;
  readonly #ops: () => Iterator<RequestOp>;
  /** The operations after the latest deletion that has exceeded the limit, and the writes up to it. */
  #position: { readonly rest: Iterator<RequestOp>; readonly writes: EarlierWrites } | undefined;
  /** The latest deletion that has exceeded the limit. */
  #decided: DeleteRangeRequest | undefined;

  /** `ops` lists the operations of the transaction in order, if the request is one. */
  constructor(bytesMax: ByteLimit, ops: () => Iterator<RequestOp> = () => [].values()) {
    this.#bytesMax = bytesMax;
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
    this.#remainingBytes ??= currentBytes(this.#bytesMax);
    this.#remainingBytes -= addedBytes;
    const exceedsLimit = addedBytes > 0 && this.#remainingBytes < 0;
    if (!exceedsLimit || request === this.#decided) return;

    this.#decided = request;
    const canReadAgain = yield* this.#canReadAgain(request);
    if (canReadAgain) collector.omit(request);
  }

  /**
   * Whether the previous values of `request` equal a range at the previous revision, because no earlier write
   * is in its span.
   */
  *#canReadAgain(request: DeleteRangeRequest): Steps<boolean> {
    this.#position ??= { rest: this.#ops(), writes: new EarlierWrites() };
    const { rest, writes } = this.#position;
    for (let count = 1; ; count++) {
      const { done, value: op } = rest.next();
      if (done || (op.kind === "deleteRange" && op.deleteRange === request)) break;

      writes.add(op);
      if (count % opsPerStep === 0) yield;
    }

    const isUnchanged = !writes.overlaps(spanOf(toBinaryKey(request.key), toBinaryKey(request.rangeEnd)));
    writes.add({ kind: "deleteRange", deleteRange: request });
    return isUnchanged;
  }
}
