/**
 * What is refused in a transaction before it is proposed: too many operations, empty keys, bad options, and keys that
 * would be written twice.
 */
import type { RequestOp, TxnRequest } from "../../codec/kv.ts";
import { errors } from "../../errors/table.ts";
import { toBinaryKey } from "../../lib/binary-key.ts";
import { IntervalTree } from "../../lib/interval-tree.ts";
import { finish, type Steps } from "../../lib/steps.ts";
import { checkDeleteRange, checkPutRequest, checkRange } from "./check-request.ts";

/**
 * Throws ErrTooManyOps, ErrEmptyKey, ErrInvalidSortOption, ErrValueProvided, ErrLeaseProvided, ErrKeyNotFound (for
 * an empty operation) or ErrDuplicateKey. `maxOps` is `--max-txn-ops`: no list of the transaction may be longer. For the lists
 * of a nested transaction the limit is smaller by the length of the longest list of the transaction around it.
 */
export function checkTxn(request: TxnRequest, maxOps: number): void {
  finish(checkTxnInSteps(request, maxOps));
}

/** The same in steps. Nested transactions can hold about 100,000 operations; a transaction without any takes one step. */
export function* checkTxnInSteps(request: TxnRequest, maxOps: number): Steps<void> {
  checkShape(request, maxOps);
  // Only after the shape is known to be bounded.
  yield* writesOf(request.success);
  yield* writesOf(request.failure);
}

function checkShape(request: TxnRequest, maxOps: number): void {
  const longest = Math.max(request.compare.length, request.success.length, request.failure.length);
  if (longest > maxOps) throw errors.tooManyOps();
  for (const { key } of request.compare) {
    if (key.length === 0) throw errors.emptyKey();
  }
  for (const op of request.success) checkOp(op, maxOps - longest);
  for (const op of request.failure) checkOp(op, maxOps - longest);
}

function checkOp(op: RequestOp, maxOps: number): void {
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
    case "txn":
      checkShape(op.txn, maxOps);
      break;
    default:
      throw errors.keyNotFound();
  }
}

/** What a list of operations may write, whichever branches its nested transactions take. */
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
 * Puts of the same key clash, unless they are in the two branches of one nested transaction, of which only one runs. A
 * put clashes with a deletion of its key in the same list, in a list around it, or in a nested transaction that
 * comes earlier. (A nested put before a nested deletion passes: it is etcd's order of looking that decides.)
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
    if (++count % 1024 === 0) yield;
  }
}

/** A deletion up to the end of all keys (range_end "\0") is not among them: etcd's interval for it is empty, so it
 * clashes with nothing, and clients may have come to rely on that. */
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
