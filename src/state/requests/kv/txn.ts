import { errors } from "../../../codec/errors/table.ts";
import type { Compare, DeleteRangeRequest, RequestOp, TxnRequest, TxnResponse } from "../../../codec/kv.ts";
import { countTxnOps } from "../../../codec/txn-ops.ts";
import { decodeTxnRequest } from "../../../codec/txn-request.ts";
import { checkTxn, leasesOfPuts } from "../../auth/permission.ts";
import { authorizeLeaseKeys } from "../authorize.ts";
import { enumName, fieldsText, listText } from "../describe.ts";
import type { OperationCounts } from "../operation-counts.ts";
import type { RequestKind } from "../request-kind.ts";
import { countDeleteRange, deleteRangeText } from "./delete-range.ts";
import { countPut, keysReadByPut, putBytes, putText, readsPrevious } from "./put.ts";
import { rangeText } from "./range.ts";

export const txn: RequestKind<TxnRequest, TxnResponse> = {
  field: 6,
  name: "txn",
  decode: decodeTxnRequest,
  countOps: countTxnOps,
  touchesData: true,
  audit: { listChanges: (changes, request, response) => changes.txn(request, response) },
  addedBytes: txnBytes,
  deletes: deletesOf,
  authorize(state, request, caller) {
    checkTxn(state.auth.state, caller, request);
    return authorizeLeaseKeys(state, caller, leasesOfPuts(request));
  },
  keysRead(request) {
    const keys: Uint8Array[] = [];
    everyOp(request, (op) => {
      if (op.kind === "put") keys.push(...keysReadByPut(op.put));
      return true;
    });
    return keys;
  },
  apply(state, request, { index, term }, isAwaited) {
    const bytes = txnBytes(request);
    const errorAfterSteps = bytes > 0 && !state.hasSpaceFor(bytes) ? errors.noSpace() : undefined;
    return { steps: state.store.applyTxn(request, index, term, !isAwaited), errorAfterSteps };
  },
  count: countTxn,
  describe: txnText,
  trace: () => ({ operation: "transaction", fields: { read_only: false } }),
  span(request) {
    const { compare, success, failure } = request;
    const first = success[0];
    const firstPut = success.find((op) => op.kind === "put");
    const isRead = isReadOnly(request);
    const attributes = {
      compare_first_key: compare[0]?.key ?? "",
      success_first_key: success.map(keyOf).find((key) => key.length > 0) ?? "",
      success_first_type: first?.kind === "deleteRange" ? "delete_range" : (first?.kind ?? ""),
      success_first_lease: firstPut?.put.lease ?? -1n,
      compare_len: compare.length,
      success_len: success.length,
      failure_len: failure.length,
      read_only: isRead,
    };
    return { name: "txn", attributes, isRead };
  },
};

/** Whether `predicate` is true for every operation, including those of nested transactions. */
export function everyOp(request: TxnRequest, predicate: (op: RequestOp) => boolean): boolean {
  const check = (op: RequestOp): boolean => (op.kind === "txn" ? everyOp(op.txn, predicate) : predicate(op));
  return request.success.every(check) && request.failure.every(check);
}

function isReadOnly(request: TxnRequest): boolean {
  return everyOp(request, ({ kind }) => kind === "range");
}

function deletesOf(request: TxnRequest): DeleteRangeRequest[] {
  const found: DeleteRangeRequest[] = [];
  everyOp(request, (op) => {
    if (op.kind === "deleteRange") found.push(op.deleteRange);
    return true;
  });
  return found;
}

function txnBytes({ success, failure }: TxnRequest): number {
  return Math.max(sumOf(success), sumOf(failure));
}

function sumOf(ops: readonly RequestOp[]): number {
  let sum = 0;
  for (const op of ops) {
    if (op.kind === "put") sum += putBytes(op.put);
    else if (op.kind === "txn") sum += txnBytes(op.txn);
  }
  return sum;
}

/**
 * Counts a transaction's operations as etcd does. etcd evaluates compares in one MVCC transaction and, if the
 * request can write, executes the operations in a second one. Each MVCC transaction with more than one
 * operation increments `txns`.
 */
export function countTxn(counts: OperationCounts, request: TxnRequest, response: TxnResponse): void {
  const phases = { checks: 0, operations: 0 };
  countPhases(counts, request, response, phases);
  const { checks, operations } = phases;
  counts.ranges.inc(checks);

  if (isReadOnly(request)) counts.txns.inc(Number(checks + operations > 1));
  else counts.txns.inc(Number(checks > 1) + Number(operations > 1));
}

function countPhases(
  counts: OperationCounts,
  { compare, success, failure }: TxnRequest,
  { succeeded, responses }: TxnResponse,
  phases: { checks: number; operations: number },
): void {
  // Evaluation stops at the first compare that fails. The response does not identify it, so the first one is
  // assumed.
  phases.checks += succeeded ? compare.length : 1;

  const ops = succeeded ? success : failure;
  for (const [at, op] of ops.entries()) {
    switch (op.kind) {
      case "put":
        if (readsPrevious(op.put)) phases.checks++;
        phases.operations += countPut(counts, op.put);
        break;
      case "deleteRange":
        phases.operations += countDeleteRange(counts, op.deleteRange);
        break;
      case "range":
        counts.ranges.inc();
        phases.operations++;
        break;
      case "txn": {
        const response = responses[at];
        if (response?.kind === "txn") countPhases(counts, op.txn, response.txn, phases);
        break;
      }
    }
  }
}

function keyOf(op: RequestOp): Uint8Array | string {
  if (op.kind === "put") return op.put.key;
  if (op.kind === "range") return op.range.key;
  return op.kind === "deleteRange" ? op.deleteRange.key : "";
}

export function txnText({ compare, success, failure }: TxnRequest): string {
  const ops = (list: readonly RequestOp[]) => listText(list, opText);
  return `compare:<${listText(compare, compareText)}> success:<${ops(success)}> failure:<${ops(failure)}>`;
}

function opText(op: RequestOp): string {
  switch (op.kind) {
    case "range":
      return `request_range:<${rangeText(op.range)}>`;
    case "put":
      return `request_put:<${putText(op.put)}>`;
    case "deleteRange":
      return `request_delete_range:<${deleteRangeText(op.deleteRange)}>`;
    case "txn":
      return `request_txn:<${txnText(op.txn)}>`;
    case "none":
      return "";
  }
}

const compareResults = ["EQUAL", "GREATER", "LESS", "NOT_EQUAL"];
const compareTargets = ["VERSION", "CREATE", "MOD", "VALUE", "LEASE"];
const operandNames = ["version", "create_revision", "mod_revision", "value_size", "lease"];

function compareText({ result, target, key, rangeEnd, operand }: Compare): string {
  const operandValue = operand instanceof Uint8Array ? operand.length : (operand ?? 0);
  return fieldsText({
    result: enumName(compareResults, result),
    target: enumName(compareTargets, target),
    key,
    [operandNames[target] ?? "operand"]: operandValue,
    range_end: rangeEnd,
  });
}
