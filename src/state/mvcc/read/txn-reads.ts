/**
 * The reads of a transaction, under one size limit. A transaction can read the same keys thousands of times,
 * so unlike a Range its response is not bounded by the size of the store. ../DESIGN.md explains where the
 * limit is enforced.
 */

import type { EncodedRange, RangeRequest, RequestOp, TxnRequest } from "../../../codec/kv.ts";
import { emptyRangeRequest } from "../../../codec/range.ts";
import type { Revision } from "../../../lib/ids.ts";
import type { Steps } from "../../../lib/steps.ts";
import { EarlierWrites } from "./earlier-writes.ts";
import { rowOverheadBytes } from "./merged-scan.ts";
import {
  type BatchOptions,
  collectRange,
  defaultBatches,
  ResponseTooLargeError,
  readRange,
  readRevision,
  spanOfRequest,
} from "./range.ts";
import type { ReadView } from "./read-view.ts";

/** The limit on the encoded key-value pairs of one response. */
const txnResponseBytesMax = 128 * 1024 * 1024;

export type TxnReadOptions = Pick<BatchOptions, "meter" | "heldBytesMax">;

/** A member with little memory has a lower limit. */
const limitWithin = (heldBytesMax = txnResponseBytesMax): number =>
  Math.min(heldBytesMax, txnResponseBytesMax);

const putsPerStep = 4096;

export class TxnReads {
  readonly #compacted: Revision;
  readonly #options: BatchOptions;
  readonly #mayReject: boolean;
  readonly #bytesMax: number;
  #remainingBytes: number;

  private constructor(compacted: Revision, bytesMax: number, mayReject: boolean, options?: TxnReadOptions) {
    this.#compacted = compacted;
    this.#bytesMax = bytesMax;
    this.#remainingBytes = bytesMax;
    this.#mayReject = mayReject;
    this.#options = options === undefined ? defaultBatches : { ...defaultBatches, ...options };
  }

  /** Creates a reader for use outside apply. Its reads throw `ResponseTooLargeError` at the limit. */
  static rejecting(compacted: Revision, options?: TxnReadOptions): TxnReads {
    return new TxnReads(compacted, limitWithin(options?.heldBytesMax), true, options);
  }

  /**
   * Creates a reader for apply, where reads must not fail. At twice the highest limit they omit the remaining
   * pairs and set `more`.
   */
  static truncating(compacted: Revision): TxnReads {
    return new TxnReads(compacted, 2 * txnResponseBytesMax, false);
  }

  *range(view: ReadView, request: RangeRequest): Steps<EncodedRange> {
    const revision = readRevision(request.revision, view.revision, this.#compacted);
    view = view.at(revision);
    const range = yield* collectRange(view, request, this.#options, this.#remainingBytes);
    this.#remainingBytes -= range.bytes;
    if (!range.isTruncated) return range;

    if (this.#mayReject) throw txnTooLarge(this.#bytesMax);
    const { count } = yield* collectRange(view, { ...request, countOnly: true }, this.#options);
    return { ...range, count };
  }

  /**
   * Counts the estimated response of `ops` against the limit, without executing their writes. Reads see
   * `view` and the earlier puts in `ops`. The estimate is an upper bound, because deletes and overwrites are
   * not subtracted. Previous values that can be read again do not count, because they are not kept
   * (`PrevKvLimit`).
   */
  *estimate(view: ReadView, ops: Iterable<RequestOp>): Steps<void> {
    const writes = new EarlierWrites();
    for (const op of ops) {
      const read = readOf(op);
      const isSpanDeletion = op.kind === "deleteRange" && op.deleteRange.rangeEnd.length > 0;
      const canReadAgain = read !== undefined && isSpanDeletion && !writes.overlaps(spanOfRequest(read));
      if (read !== undefined && !canReadAgain) {
        yield* this.#countRows(view, read);
        yield* this.#countPutsSeenBy(read, writes);
      }

      writes.add(op);
      yield;
    }
  }

  /** Keeps no rows. The meter counts them all the same, on behalf of the response. */
  *#countRows(view: ReadView, request: RangeRequest): Steps<void> {
    const revision = readRevision(request.revision, view.revision, this.#compacted);
    for (const batch of readRange(view.at(revision), request, this.#options)) {
      const bytes = batch?.bytes.length ?? 0;
      this.#remainingBytes -= bytes;
      if (this.#remainingBytes < 0) throw txnTooLarge(this.#bytesMax);

      this.#options.meter?.(bytes);
      yield;
    }
  }

  *#countPutsSeenBy(read: RangeRequest, writes: EarlierWrites): Steps<void> {
    const readsLatest = read.revision <= 0;
    if (!readsLatest) return;

    let count = 0;
    for (const { key, value } of writes.putsIn(spanOfRequest(read))) {
      const valueBytes = read.keysOnly ? 0 : value.length;
      this.#remainingBytes -= key.length + valueBytes + rowOverheadBytes;
      if (this.#remainingBytes < 0) throw txnTooLarge(this.#bytesMax);

      count++;
      if (count % putsPerStep === 0) yield;
    }
  }
}

function txnTooLarge(bytesMax: number): ResponseTooLargeError {
  return new ResponseTooLargeError(
    `etclite: transaction response would exceed ${bytesMax} bytes; nothing was written. Set a limit on its ranges, or read them with Range`,
  );
}

/** Returns the oldest revision, from `compacted` to `current`, that any branch of a transaction reads. */
export function oldestRevisionOf(request: TxnRequest, current: Revision, compacted: Revision): Revision {
  let oldest = current;
  for (const op of [...request.success, ...request.failure]) {
    if (op.kind === "txn") oldest = oldestRevisionOf(op.txn, oldest, compacted);
    if (op.kind !== "range") continue;

    const { revision } = op.range;
    const isInHistory = revision >= Math.max(compacted, 1);
    if (isInHistory) oldest = Math.min(oldest, revision) as Revision;
  }
  return oldest;
}

/**
 * Whether the response could exceed the limit, judging by the request alone, if no pair is larger than
 * `pairBytesMax`.
 */
export function mayExceedResponseLimit(
  request: TxnRequest,
  pairBytesMax: number,
  heldBytesMax?: number,
): boolean {
  return pairsMax(request) * pairBytesMax > limitWithin(heldBytesMax);
}

function pairsMax({ success, failure }: TxnRequest): number {
  return Math.max(pairsOfBranch(success), pairsOfBranch(failure));
}

function pairsOfBranch(ops: readonly RequestOp[]): number {
  let pairs = 0;
  for (const op of ops) pairs += pairsOfOp(op);
  return pairs;
}

function pairsOfOp(op: RequestOp): number {
  if (op.kind === "txn") return pairsMax(op.txn);

  const read = readOf(op);
  return read === undefined ? 0 : pairsOfRead(read);
}

/** The most pairs that a read can return. */
export function pairsOfRead({ rangeEnd, limit }: Pick<RangeRequest, "rangeEnd" | "limit">): number {
  if (rangeEnd.length === 0) return 1;
  return limit > 0 ? limit : Number.POSITIVE_INFINITY;
}

/** Returns the ranges whose pairs a transaction may return, in both branches. */
export function readsOf({ success, failure }: TxnRequest, reads: RangeRequest[] = []): RangeRequest[] {
  for (const op of success) addReads(op, reads);
  for (const op of failure) addReads(op, reads);
  return reads;
}

function addReads(op: RequestOp, reads: RangeRequest[]): void {
  const read = readOf(op);
  if (read !== undefined) reads.push(read);
  else if (op.kind === "txn") readsOf(op.txn, reads);
}

/** The range whose pairs an operation returns, if it returns any. */
function readOf(op: RequestOp): RangeRequest | undefined {
  if (op.kind === "range") return op.range.countOnly ? undefined : op.range;
  if (op.kind === "put" && op.put.prevKv) return { ...emptyRangeRequest(), key: op.put.key };
  if (op.kind !== "deleteRange" || !op.deleteRange.prevKv) return undefined;
  return { ...emptyRangeRequest(), key: op.deleteRange.key, rangeEnd: op.deleteRange.rangeEnd };
}
