/**
 * Applies transactions in three phases. First, all comparisons, including those of nested transactions, are
 * evaluated against the state before the transaction, which selects the branches. Second, everything that
 * could reject the transaction is checked against the same state. Only then is anything written, so a
 * rejected transaction has no effect.
 */

import { errors } from "../../../codec/errors/table.ts";
import type {
  DeleteRangeRequest,
  PutRequest,
  RequestOp,
  TxnRequest,
  TxnResponse,
} from "../../../codec/kv.ts";
import { emptyRange, TxnDraft } from "../../../codec/txn-draft.ts";
import { toBinaryKey } from "../../../lib/binary-key.ts";
import type { Revision } from "../../../lib/ids.ts";
import type { Steps } from "../../../lib/steps.ts";
import type { Layers } from "../overlay/layers.ts";
import { ReadView } from "../read/read-view.ts";
import { TxnReads } from "../read/txn-reads.ts";
import type { LeaseLookup } from "../types.ts";
import { writeDeleteRange } from "./apply-delete-range.ts";
import { checkPut, withoutPrevKv, writePut } from "./apply-put.ts";
import { PrevKvLimit } from "./prev-kv-limit.ts";
import { TxnCompares } from "./txn-compares.ts";

/** A transaction with its branches chosen. */
export interface TxnPlan {
  readonly succeeded: boolean;
  readonly ops: readonly RequestOp[];
  /** The plans of the nested transactions in `ops`, in order. */
  readonly nested: readonly TxnPlan[];
}

/** Evaluates the comparisons and selects the branches. */
export function* planTxn(
  view: ReadView,
  request: TxnRequest,
  compares = new TxnCompares(view, request),
): Steps<TxnPlan> {
  const succeeded = yield* compares.hold(request.compare);
  const ops = succeeded ? request.success : request.failure;
  const nested: TxnPlan[] = [];
  for (const op of ops) {
    if (op.kind === "txn") nested.push(yield* planTxn(view, op.txn, compares));
  }
  return { succeeded, ops, nested };
}

/** The operations that a plan executes, in order, with nested transactions flattened. */
export function* opsOf(plan: TxnPlan): Generator<RequestOp, void, undefined> {
  let child = 0;
  for (const op of plan.ops) {
    if (op.kind === "txn") yield* opsOf(plan.nested[child++]!);
    else yield op;
  }
}

/**
 * Checks a plan as etcd does before it writes.
 * @throws EtcdError for a compacted or future revision, a missing lease or a missing key.
 */
export function checkPlan(view: ReadView, compacted: Revision, leases: LeaseLookup, plan: TxnPlan): void {
  new PlanCheck(view, compacted, leases).check(plan);
}

class PlanCheck {
  readonly #view: ReadView;
  readonly #compacted: Revision;
  readonly #leases: LeaseLookup;
  /** The operations checked so far have deleted all keys from this one onward. */
  #deletedFrom: string | undefined;

  constructor(view: ReadView, compacted: Revision, leases: LeaseLookup) {
    this.#view = view;
    this.#compacted = compacted;
    this.#leases = leases;
  }

  check(plan: TxnPlan): void {
    let child = 0;
    for (const op of plan.ops) {
      if (op.kind === "range") checkRangeRevision(op.range.revision, this.#view.revision, this.#compacted);
      else if (op.kind === "put") this.#put(op.put);
      else if (op.kind === "deleteRange") this.#delete(op.deleteRange);
      else if (op.kind === "txn") this.check(plan.nested[child++]!);
    }
  }

  /**
   * Also rejects a put with ignore_value or ignore_lease that follows a delete of its key. The duplicate key
   * check accepts that if the delete extends to the end of the key space (see check-txn.ts). etcd then
   * panics; etclite returns ErrKeyNotFound.
   */
  #put(request: PutRequest): void {
    checkPut(this.#view.layers, this.#leases, request);
    if (this.#deletedFrom === undefined || !(request.ignoreValue || request.ignoreLease)) return;
    if (toBinaryKey(request.key) >= this.#deletedFrom) throw errors.keyNotFound();
  }

  #delete({ key, rangeEnd }: DeleteRangeRequest): void {
    if (rangeEnd.length !== 1 || rangeEnd[0] !== 0) return;
    const from = toBinaryKey(key);
    if (this.#deletedFrom === undefined || from < this.#deletedFrom) this.#deletedFrom = from;
  }
}

/** Like `readRevision`, except that a negative revision is compared as is instead of meaning the latest. */
function checkRangeRevision(requested: number, current: Revision, compacted: Revision): void {
  if (requested === 0) return;
  if (requested > current) throw errors.futureRev();
  if (requested < compacted) throw errors.compacted();
}

/** Runs a plan that contains only ranges, at any nesting depth. */
export function* runReadPlan(view: ReadView, plan: TxnPlan, reads: TxnReads): Steps<TxnResponse> {
  const responses = new TxnDraft();
  let child = 0;
  for (const op of plan.ops) {
    if (responses.isFull) yield* responses.encode();
    if (op.kind === "txn") {
      const txn = yield* runReadPlan(view, plan.nested[child++]!, reads);
      responses.add({ kind: "txn", txn: { ...txn, revision: 0 } });
      continue;
    }
    if (op.kind !== "range") throw new Error("mvcc: read-only transaction contains a write");
    const { slowReads } = view.layers;
    responses.add({ kind: "range", range: yield* reads.range(view, op.range), revision: view.revision });
    if (responses.length % 32 === 0 || view.layers.slowReads !== slowReads) yield;
  }
  return responses.toResponse(plan.succeeded, view.revision);
}

/**
 * Runs a plan that passed `checkPlan`. Its reads see its own writes. `skipReads` omits the reads that only
 * the response needs.
 */
export function* runPlan(
  layers: Layers,
  plan: TxnPlan,
  skipReads: boolean,
  reads = TxnReads.truncating(layers.compactRevision),
  prevKvLimit = new PrevKvLimit(layers.prevKvBytesMax, () => opsOf(plan)),
): Steps<TxnResponse> {
  const responses = new TxnDraft();
  let child = 0;
  for (const op of plan.ops) {
    if (responses.isFull) yield* responses.encode();
    const { slowReads } = layers;
    switch (op.kind) {
      case "range": {
        const range = skipReads
          ? emptyRange
          : yield* reads.range(new ReadView(layers, layers.writeRevision), op.range);
        responses.add({ kind: "range", range, revision: layers.writeRevision });
        break;
      }
      case "put": {
        const put = writePut(layers, asApplied(op.put, skipReads));
        responses.add({ kind: "put", put, revision: layers.writeRevision });
        break;
      }
      case "deleteRange": {
        const deleteRange = yield* writeDeleteRange(
          layers,
          asApplied(op.deleteRange, skipReads),
          prevKvLimit,
        );
        responses.add({ kind: "deleteRange", deleteRange, revision: layers.writeRevision });
        break;
      }
      case "txn":
        responses.add({
          kind: "txn",
          txn: yield* runPlan(layers, plan.nested[child++]!, skipReads, reads, prevKvLimit),
        });
        break;
      default:
        throw new Error("mvcc: transaction contains an empty operation");
    }
    if (responses.length % 32 === 0 || layers.slowReads !== slowReads) yield;
  }
  return responses.toResponse(plan.succeeded, 0);
}

function asApplied<T extends { readonly prevKv: boolean }>(request: T, skipReads: boolean): T {
  return skipReads ? withoutPrevKv(request) : request;
}
