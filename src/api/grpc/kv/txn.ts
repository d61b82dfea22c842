/** KV.Txn. A read-only transaction is served like a Range; all others are proposed to Raft. */

import type { ResponseChunk } from "../../../codec/delete-range.ts";
import { type EtcdError, GrpcCode } from "../../../codec/errors/etcd-error.ts";
import type { HeaderFields } from "../../../codec/header.ts";
import type { RangeRequest, RequestOp, TxnRequest, TxnResponse } from "../../../codec/kv.ts";
import { bytesPerTxnOp, countTxnOps } from "../../../codec/txn-ops.ts";
import { decodeTxnRequest } from "../../../codec/txn-request.ts";
import {
  encodeTxnResponse,
  encodeTxnResponseChunks,
  hasOmittedRows,
  isSmallTxnResponse,
} from "../../../codec/txn-response.ts";
import type { Steps } from "../../../lib/steps.ts";
import { requestTimeoutMs } from "../../../replication/log.ts";
import type { EndJob } from "../../../server/memory/heavy-work.ts";
import { reservedBytesOf } from "../../../server/propose/large-writes.ts";
import { heldResponseBytesMax } from "../../../server/server-options.ts";
import { checkTxnOps } from "../../../server/txn-limit.ts";
import type { Caller } from "../../../state/auth/caller.ts";
import { checkTxn as checkTxnPermission } from "../../../state/auth/permission.ts";
import { checkTxnInSteps } from "../../../state/mvcc/check/check-txn.ts";
import { ResponseTooLargeError } from "../../../state/mvcc/read/range.ts";
import { mayExceedResponseLimit, readsOf, type TxnReadOptions } from "../../../state/mvcc/read/txn-reads.ts";
import { everyOp, txn } from "../../../state/requests/kv/txn.ts";
import { runUnaryRead, runWithinSendBudget } from "../../../transport/admission/backpressure.ts";
import type { ReadReservation } from "../../../transport/admission/read-reservation.ts";
import type { GrpcCall, SingleRequestHandler } from "../../../transport/grpc.ts";
import { checkNotStale, proposeFor, withCaller } from "../caller.ts";
import { respondInSteps, statusOf, unary } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import type { ServerView } from "../server-view.ts";
import { respondWithOmittedRows, withoutOmittedRows } from "./omitted-rows.ts";
import { estimateResponse } from "./response-size.ts";

/** A transaction up to this size is no heavy work. The request budget covers it. */
const smallTxnOpsMax = 16;
/**
 * What apply takes for an operation, and what it adds, besides the pairs, for one that returns a key or a
 * range.
 */
const appliedBytes = { op: 512, key: 256, range: 512 };
/** What the writer thread takes for an operation's change. */
const writtenOpBytes = 512;
/** The codes of a wait that the log has not completed. */
const stalledCodes: readonly GrpcCode[] = [
  GrpcCode.unavailable,
  GrpcCode.deadlineExceeded,
  GrpcCode.canceled,
];

/** The job of a transaction that is not small. It lasts while the decoded form is in memory. */
interface TxnJob {
  readonly ops: number;
  readonly end: EndJob;
}

export const txnMethod: RpcMethod = {
  path: "/etcdserverpb.KV/Txn",
  // Transactions that write are authorized at apply time.
  access: "in the handler",
  learnerServes: "none",
  checkElements: (server, count) => checkTxnOps(count, server.settings, server.logger),
  handler: txnHandler,
};

function txnHandler(server: ServerView): SingleRequestHandler {
  const timeoutMs = requestTimeoutMs(server.settings);
  return unary((call, message) => {
    const ops = countTxnOps(message);
    if (ops <= smallTxnOpsMax) return startTxn(server, call, message, undefined);

    checkTxnOps(ops, server.settings, server.logger);
    const start = (end: EndJob): void => {
      try {
        startTxn(server, call, message, { ops, end });
      } catch (error) {
        failTxn(call, { ops, end }, statusOf(error));
      }
    };
    server.heavyWork.start(call, { bytes: ops * bytesPerTxnOp, timeoutMs }, start, (error) =>
      call.fail(error),
    );
  });
}

function startTxn(server: ServerView, call: GrpcCall, message: Uint8Array, job: TxnJob | undefined): void {
  const request = decodeTxnRequest(message, server.settings.maxTxnOps);
  const check = checkTxnInSteps(request, server.settings.maxTxnOps);
  const execute = () => executeTxn(server, call, request, message, job);
  if (check.next().done) execute();
  else
    server.runSteps(
      check,
      execute,
      (error) => failTxn(call, job, error),
      () => call.cancelled,
    );
}

function executeTxn(
  server: ServerView,
  call: GrpcCall,
  request: TxnRequest,
  message: Uint8Array,
  job: TxnJob | undefined,
): void {
  if (everyOp(request, isRead)) {
    const startMs = server.readTimes.now();
    const failed = (error: EtcdError) => {
      server.readTimes.txn(request, startMs, error);
      failTxn(call, job, error);
    };
    const readFor = (caller: Caller | undefined, onDenied: typeof failed) =>
      readTxn(server, call, {
        request,
        requestBytes: message.length,
        caller,
        startMs,
        failed: onDenied,
        job,
      });
    const read = () => withCaller(server, call, readFor, failed);
    if (isSerializable(request)) server.catchUpTo(highestRevision(request), read);
    else linearize(server, call, job, { ready: read, failed });
    return;
  }

  const reads = readsOf(request);
  const opBytes = job === undefined ? 0 : appliedBytesOf(job.ops, reads);
  const write = { request, bytes: message, job, applyBytes: opBytes };

  const { settings } = server;
  const mayBeTooLarge = mayExceedResponseLimit(
    request,
    settings.maxRequestBytes,
    heldResponseBytesMax(settings),
  );
  const responseBytes = mayBeTooLarge ? undefined : estimateResponse(server, call, reads);
  if (responseBytes === undefined) checkResponseSize(server, call, write);
  else proposeTxn(server, call, { ...write, applyBytes: opBytes + responseBytes });
}

function appliedBytesOf(ops: number, reads: readonly RangeRequest[]): number {
  const bytesOf = ({ rangeEnd }: RangeRequest) =>
    rangeEnd.length === 0 ? appliedBytes.key : appliedBytes.range;
  return reads.reduce((bytes, read) => bytes + bytesOf(read), ops * appliedBytes.op);
}

/** The transactions that wait behind one which the log has not completed must expire together. */
function failTxn(call: GrpcCall, job: TxnJob | undefined, error: EtcdError): void {
  job?.end(!stalledCodes.includes(error.code));
  call.fail(error);
}

/**
 * The log keeps its callbacks until its own timeout, and the call keeps its own until it ends. Neither must
 * keep a large request that is cancelled or applied.
 */
function linearize(
  server: ServerView,
  call: GrpcCall,
  job: TxnJob | undefined,
  waiter: { readonly ready: () => void; readonly failed: (error: EtcdError) => void } | undefined,
): void {
  const take = () => {
    const taken = waiter;
    waiter = undefined;
    return taken;
  };
  if (job !== undefined) call.onCancel(take);
  server.linearizable(
    () => take()?.ready(),
    (error) => take()?.failed(error),
  );
}

interface TxnWrite {
  readonly job: TxnJob | undefined;
  readonly request: TxnRequest;
  readonly bytes: Uint8Array;
  /** @see ProposedRequest.applyBytes */
  readonly applyBytes: number;
  /** Holds the send budget that the size check reserved, until the response is queued. */
  readonly reservation?: ReadReservation | undefined;
}

function proposeTxn(
  server: ServerView,
  call: GrpcCall,
  { request, bytes, applyBytes, reservation, job }: TxnWrite,
): void {
  proposeFor(server, call, { kind: txn, request, bytes, applyBytes, origin: call }, (error, response) => {
    if (error) {
      reservation?.end();
      failTxn(call, job, error);
      return;
    }
    if (isSmallTxnResponse(response!)) {
      job?.end();
      reservation?.end();
      call.respond(encodeTxnResponse(server.header(), response!));
      return;
    }

    const resumeWriter = server.heavyWork.beforeWriter((job?.ops ?? 0) * writtenOpBytes);
    const chunks = encodeInJob(server.header(), response!, job, resumeWriter);
    if (hasOmittedRows(response!)) {
      reservation?.end();
      respondWithOmittedRows(server, call, chunks);
      return;
    }

    const steps = withoutOmittedRows(chunks);
    const done = (parts: Uint8Array[]) => call.respondParts(parts);
    const failed = (failure: EtcdError) => call.fail(failure);
    if (reservation === undefined) respondInSteps(server, call, steps);
    else runWithinSendBudget(server, { call, reservation, steps, done, failed });
  });
}

/**
 * Rejects a transaction with an oversized response before it is proposed, so that the rejection has no effect
 * and apply stays the same as in etcd. Every other error is left to apply, which reports them in etcd's
 * order.
 */
function checkResponseSize(server: ServerView, call: GrpcCall, write: TxnWrite): void {
  const { request, bytes, job } = write;
  const propose = () => proposeTxn(server, call, write);
  const withResponse = (reservation: ReadReservation) => write.applyBytes + reservation.bytes - bytes.length;
  const check = (caller: Caller | undefined) => {
    try {
      checkTxnPermission(server.auth.state, caller, request);
    } catch {
      propose();
      return;
    }
    runUnaryRead(server, {
      call,
      requestBytes: bytes.length,
      *steps(reservation) {
        yield* server.store.checkTxnResponseSize(request, readOptions(server, reservation));

        // A read can give up its turn if the work behind it has the memory, which a reservation cannot.
        reservation.neededBytes = reservedBytesOf(bytes, withResponse(reservation));
        yield;
      },
      done: (_, reservation) => {
        proposeTxn(server, call, { ...write, applyBytes: withResponse(reservation), reservation });
        return true;
      },
      failed(error) {
        const lacksMemory = error instanceof ResponseTooLargeError || error.reason === "tooManyRequests";
        if (lacksMemory) failTxn(call, job, error);
        else propose();
      },
    });
  };
  linearize(server, call, job, {
    ready: () => withCaller(server, call, check),
    failed: (error) => failTxn(call, job, error),
  });
}

/** A read-only transaction. */
interface TxnRead {
  readonly request: TxnRequest;
  readonly requestBytes: number;
  readonly job: TxnJob | undefined;
  readonly caller: Caller | undefined;
  readonly startMs: number;
  readonly failed: (error: EtcdError) => void;
}

function readTxn(server: ServerView, call: GrpcCall, read: TxnRead): void {
  const { request, caller, startMs, failed, job } = read;
  checkTxnPermission(server.auth.state, caller, request);
  runUnaryRead(server, {
    call,
    requestBytes: read.requestBytes,
    steps: (reservation) => readAllowed(server, request, caller, reservation),
    done: (response, reservation) => {
      server.readTimes.txn(request, startMs, response);
      const header = server.headerAt(response.revision);
      if (isSmallTxnResponse(response)) {
        job?.end();
        return call.respond(encodeTxnResponse(header, response));
      }

      const steps = withoutOmittedRows(encodeInJob(header, response, job));
      const done = (parts: Uint8Array[]) => call.respondParts(parts);
      runWithinSendBudget(server, { call, reservation, steps, done, failed: (error) => call.fail(error) });
      return true;
    },
    failed,
  });
}

function* encodeInJob(
  header: HeaderFields,
  response: TxnResponse,
  job: TxnJob | undefined,
  onEnd?: () => void,
): Steps<ResponseChunk[]> {
  try {
    return yield* encodeTxnResponseChunks(header, response);
  } finally {
    job?.end();
    onEnd?.();
  }
}

function* readAllowed(
  server: ServerView,
  request: TxnRequest,
  caller: Caller | undefined,
  reservation: ReadReservation,
): Steps<TxnResponse> {
  const response = yield* server.store.readTxn(request, readOptions(server, reservation));
  checkNotStale(server, caller);
  return response;
}

function readOptions({ settings }: ServerView, reservation: ReadReservation): TxnReadOptions {
  return { meter: (bytes) => reservation.add(bytes), heldBytesMax: heldResponseBytesMax(settings) };
}

/** The highest revision that a range of either branch names, or 0. */
function highestRevision(request: TxnRequest): number {
  let highest = 0;
  everyOp(request, (op) => {
    if (op.kind === "range") highest = Math.max(highest, op.range.revision);
    return true;
  });
  return highest;
}

const isRead = (op: RequestOp) => op.kind === "range";

/**
 * Whether a read-only transaction may be served from local data: it has reads, and all of them are
 * serializable. A compare has no such flag, so a transaction without reads, nested or not, is linearizable.
 * etcd's `IsTxnSerializable` is true for a top-level transaction with only compares.
 */
export function isSerializable({ success, failure }: TxnRequest): boolean {
  const allows = (op: RequestOp) =>
    op.kind === "txn" ? isSerializable(op.txn) : op.kind === "range" && op.range.serializable;
  return success.length + failure.length > 0 && success.every(allows) && failure.every(allows);
}
