/**
 * Validates a transaction before it is proposed. Rejects too many operations, empty keys, invalid options and
 * duplicate writes to a key.
 */

import { errors } from "../../../codec/errors/table.ts";
import type { RequestOp, TxnRequest } from "../../../codec/kv.ts";
import { toBinaryKey } from "../../../lib/binary-key.ts";
import { finish, type Steps } from "../../../lib/steps.ts";
import { IntervalTree } from "../interval-tree.ts";
import { checkDeleteRange, checkPutRequest, checkRange } from "./check-request.ts";

/**
 * Validates a transaction. No list in it may be longer than `maxOps` (`--max-txn-ops`). For a nested
 * transaction, the limit is reduced by the length of the enclosing transaction's longest list.
 * @throws EtcdError ErrTooManyOps, ErrEmptyKey, ErrInvalidSortOption, ErrValueProvided, ErrLeaseProvided,
 *   ErrKeyNotFound (for an empty operation) or ErrDuplicateKey.
 */
export function checkTxn(request: TxnRequest, maxOps: number): void {
  finish(checkTxnInSteps(request, maxOps));
}

/**
 * Like `checkTxn`, but in steps, because nested transactions can hold about 100,000 operations. Without
 * nesting it takes one step.
 */
export function* checkTxnInSteps(request: TxnRequest, maxOps: number): Steps<void> {
  yield* checkShape(request, maxOps);
  // The duplicate check runs only after the size is known to be bounded.
  yield* writesOf(request.success);
  yield* writesOf(request.failure);
}

function* checkShape(request: TxnRequest, maxOps: number): Steps<void> {
  const longest = Math.max(request.compare.length, request.success.length, request.failure.length);
  if (longest > maxOps) throw errors.tooManyOps();
  for (const { key } of request.compare) {
    if (key.length === 0) throw errors.emptyKey();
  }

  for (const op of request.success.concat(request.failure)) {
    if (op.kind === "txn") {
      yield;
      yield* checkShape(op.txn, maxOps - longest);
    } else checkOp(op);
  }
}

function checkOp(op: Exclude<RequestOp, { kind: "txn" }>): void {
  switch (op.kind) {
    case "range":
      checkRange(op.range);
      break;
    case "put":
      checkPutRequest(op.put);
      break;
    case "deleteRange":
      checkDeleteRange(op.deleteRange);
      break;
    default:
      throw errors.keyNotFound();
  }
}

/** The keys that a list of operations may write, whichever branches its nested transactions take. */
interface Writes {
  readonly puts: ReadonlySet<string>;
  readonly deletes: readonly Deletion[];
}

const noWrites: Writes = { puts: new Set(), deletes: [] };

interface Deletion {
  readonly from: string;
  readonly to: string;
}

/**
 * Two puts of the same key conflict, unless they are in opposite branches of one nested transaction. A put
 * conflicts with a delete of its key in the same list, in an enclosing list, or in an earlier nested
 * transaction. A nested put that precedes a nested delete is accepted, because of the order in which etcd
 * checks them.
 */
function* writesOf(ops: readonly RequestOp[]): Steps<Writes> {
  if (ops.length === 0) return noWrites;
  const deletes = deletionsIn(ops);
  const puts = new Set<string>();
  const deleted = new IntervalTree<true>();
  for (const { from, to } of deletes) deleted.set(from, to, true);
  for (const op of ops) {
    if (op.kind !== "txn") continue;
    const branches = [yield* writesOf(op.txn.success), yield* writesOf(op.txn.failure)];
    for (const branch of branches) {
      yield* forEachInSteps(branch.puts, (key) => {
        if (puts.has(key) || deleted.contains(key)) throw errors.duplicateKey();
      });
    }
    for (const branch of branches) {
      yield* forEachInSteps(branch.puts, (key) => puts.add(key));
      yield* forEachInSteps(branch.deletes, (deletion) => {
        deleted.set(deletion.from, deletion.to, true);
        deletes.push(deletion);
      });
    }
    yield;
  }
  for (const op of ops) {
    if (op.kind !== "put") continue;
    const key = toBinaryKey(op.put.key);
    if (puts.has(key) || deleted.contains(key)) throw errors.duplicateKey();
    puts.add(key);
  }
  return { puts, deletes };
}

function* forEachInSteps<T>(items: Iterable<T>, visit: (item: T) => void): Steps<void> {
  let count = 0;
  for (const item of items) {
    visit(item);

    count++;
    if (count % 1024 === 0) yield;
  }
}

/**
 * Omits deletes that extend to the end of the key space (range_end "\0"). etcd builds an empty interval for
 * them, so they conflict with nothing, and clients may rely on that.
 */
function deletionsIn(ops: readonly RequestOp[]): Deletion[] {
  const deletions: Deletion[] = [];
  for (const op of ops) {
    if (op.kind !== "deleteRange") continue;
    const from = toBinaryKey(op.deleteRange.key);
    const rangeEnd = toBinaryKey(op.deleteRange.rangeEnd);
    const to = rangeEnd === "" ? `${from}\0` : rangeEnd;
    if (from < to) deletions.push({ from, to });
  }
  return deletions;
}
