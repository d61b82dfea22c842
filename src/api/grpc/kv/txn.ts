/** KV.Txn. A read-only transaction is served like a Range; all others are proposed to Raft. */

import type { ResponseChunk } from "../../../codec/delete-range.ts";
import type { EtcdError } from "../../../codec/errors/etcd-error.ts";
import type { HeaderFields } from "../../../codec/header.ts";
import type { RequestOp, TxnRequest, TxnResponse } from "../../../codec/kv.ts";
import { bytesPerTxnOp, countTxnOps } from "../../../codec/txn-ops.ts";
import { decodeTxnRequest } from "../../../codec/txn-request.ts";
import {
  encodeTxnResponse,
  encodeTxnResponseChunks,
  hasOmittedRows,
  isSmallTxnResponse,
} from "../../../codec/txn-response.ts";
import type { Steps } from "../../../lib/steps.ts";
import { makeRoomFor } from "../../../runtime/memory/memory-pressure.ts";
import { heldResponseBytesMax } from "../../../server/server-options.ts";
import { mediumTxnOpsMax, smallTxnOpsMax } from "../../../server/txn-admission.ts";
import type { Caller } from "../../../state/auth/caller.ts";
import { checkTxn as checkTxnPermission } from "../../../state/auth/permission.ts";
import { checkTxnInSteps } from "../../../state/mvcc/check/check-txn.ts";
import { ResponseTooLargeError } from "../../../state/mvcc/read/range.ts";
import { mayExceedResponseLimit, type TxnReadOptions } from "../../../state/mvcc/read/txn-reads.ts";
import { everyOp, txn } from "../../../state/requests/kv/txn.ts";
import { runRead, runUnaryRead } from "../../../transport/admission/backpressure.ts";
import type { ReadReservation } from "../../../transport/admission/read-reservation.ts";
import type { GrpcCall, SingleRequestHandler } from "../../../transport/grpc.ts";
import { checkNotStale, proposeFor, withCaller } from "../caller.ts";
import { respondInSteps, statusOf, unary } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import type { ServerView } from "../server-view.ts";
import { respondWithOmittedRows, withoutOmittedRows } from "./omitted-rows.ts";
import { TxnTurn } from "./txn-turn.ts";

export const txnMethod: RpcMethod = {
  path: "/etcdserverpb.KV/Txn",
  // Transactions that write are authorized at apply time.
  access: "in the handler",
  learnerServes: "none",
  checkElements: (server, count) => server.txnAdmission.checkOps(count),
  handler: txnHandler,
};

function txnHandler(server: ServerView): SingleRequestHandler {
  const { txnAdmission } = server;
  return unary((call, message) => {
    const ops = countTxnOps(message);
    if (ops <= smallTxnOpsMax) return startTxn(server, call, message, undefined);

    txnAdmission.checkOps(ops);
    txnAdmission.add(ops, {
      sender: call,
      start(end) {
        try {
          if (ops > mediumTxnOpsMax) makeRoomFor(ops * bytesPerTxnOp);
          startTxn(server, call, message, new TxnTurn(server.clock, call, end));
        } catch (error) {
          call.fail(statusOf(error));
        }
      },
      fail: (error) => call.fail(error),
    });
  });
}

function startTxn(server: ServerView, call: GrpcCall, message: Uint8Array, turn: TxnTurn | undefined): void {
  const request = decodeTxnRequest(message, server.settings.maxTxnOps);
  const check = checkTxnInSteps(request, server.settings.maxTxnOps);
  const execute = () => executeTxn(server, call, request, message, turn);
  if (check.next().done) execute();
  else
    server.runSteps(
      check,
      execute,
      (error) => call.fail(error),
      () => call.cancelled,
    );
}

function executeTxn(
  server: ServerView,
  call: GrpcCall,
  request: TxnRequest,
  message: Uint8Array,
  turn: TxnTurn | undefined,
): void {
  if (everyOp(request, isRead)) {
    const startMs = server.readTimes.now();
    const failed = (error: EtcdError) => {
      server.readTimes.txn(request, startMs, error);
      call.fail(error);
    };
    const readFor = (caller: Caller | undefined, onDenied: typeof failed) =>
      readTxn(server, call, {
        request,
        requestBytes: message.length,
        caller,
        startMs,
        failed: onDenied,
        turn,
      });
    const read = () => withCaller(server, call, readFor, failed);
    if (isSerializable(request)) server.catchUpTo(highestRevision(request), read);
    else linearize(server, turn, read, failed);
    return;
  }
  const propose = (reservation?: ReadReservation) =>
    proposeTxn(server, call, { request, bytes: message, reservation, turn });
  const { maxRequestBytes } = server.settings;
  if (mayExceedResponseLimit(request, maxRequestBytes, heldResponseBytesMax(server.settings))) {
    checkResponseSize(server, call, { request, bytes: message, turn }, propose);
  } else propose();
}

function linearize(
  server: ServerView,
  turn: TxnTurn | undefined,
  ready: () => void,
  failed: (error: EtcdError) => void,
): void {
  if (turn === undefined) {
    server.linearizable(ready, failed);
    return;
  }

  turn.startWait();
  server.linearizable(
    () => {
      turn.endWait();
      ready();
    },
    (error) => {
      turn.endWait(error);
      failed(error);
    },
  );
}

interface TxnWrite {
  readonly turn: TxnTurn | undefined;
  readonly request: TxnRequest;
  readonly bytes: Uint8Array;
  /** Holds the send budget that the size check reserved, until the response is queued. */
  readonly reservation?: ReadReservation | undefined;
}

function proposeTxn(
  server: ServerView,
  call: GrpcCall,
  { request, bytes, reservation, turn }: TxnWrite,
): void {
  turn?.startWait();
  proposeFor(server, call, { kind: txn, request, bytes, origin: call }, (error, response) => {
    turn?.endWait(error);
    if (error || isSmallTxnResponse(response!)) {
      turn?.end();
      reservation?.end();
      if (error) call.fail(error);
      else call.respond(encodeTxnResponse(server.header(), response!));
      return;
    }

    const chunks = encodeInTurn(server.header(), response!, turn);
    if (hasOmittedRows(response!)) {
      reservation?.end();
      respondWithOmittedRows(server, call, chunks);
      return;
    }

    const steps = withoutOmittedRows(chunks);
    const done = (parts: Uint8Array[]) => call.respondParts(parts);
    if (reservation === undefined) respondInSteps(server, call, steps);
    else runRead(server, { call, reservation, steps, done, failed: (failure) => call.fail(failure) });
  });
}

/**
 * Rejects a transaction with an oversized response before it is proposed, so that the rejection has no effect
 * and apply stays the same as in etcd. Every other error is left to apply, which reports them in etcd's
 * order.
 */
function checkResponseSize(
  server: ServerView,
  call: GrpcCall,
  { request, bytes, turn }: TxnWrite,
  propose: (reservation?: ReadReservation) => void,
): void {
  const check = (caller: Caller | undefined) => {
    try {
      checkTxnPermission(server.auth.state, caller, request);
    } catch {
      propose();
      return;
    }
    runUnaryRead(server, {
      isHeld: true,
      call,
      requestBytes: bytes.length,
      steps: (reservation) => server.store.checkTxnResponseSize(request, readOptions(server, reservation)),
      done: (_, reservation) => {
        propose(reservation);
        return true;
      },
      failed(error) {
        const lacksMemory = error instanceof ResponseTooLargeError || error.reason === "tooManyRequests";
        if (lacksMemory) call.fail(error);
        else propose();
      },
    });
  };
  linearize(
    server,
    turn,
    () => withCaller(server, call, check),
    (error) => call.fail(error),
  );
}

/** A read-only transaction. */
interface TxnRead {
  readonly request: TxnRequest;
  readonly requestBytes: number;
  readonly turn: TxnTurn | undefined;
  readonly caller: Caller | undefined;
  readonly startMs: number;
  readonly failed: (error: EtcdError) => void;
}

function readTxn(server: ServerView, call: GrpcCall, read: TxnRead): void {
  const { request, caller, startMs, failed, turn } = read;
  checkTxnPermission(server.auth.state, caller, request);
  runUnaryRead(server, {
    isHeld: true,
    call,
    requestBytes: read.requestBytes,
    steps: (reservation) => readAllowed(server, request, caller, reservation),
    done: (response, reservation) => {
      server.readTimes.txn(request, startMs, response);
      const header = server.headerAt(response.revision);
      if (isSmallTxnResponse(response)) {
        turn?.end();
        return call.respond(encodeTxnResponse(header, response));
      }

      const steps = withoutOmittedRows(encodeInTurn(header, response, turn));
      const done = (parts: Uint8Array[]) => call.respondParts(parts);
      runRead(server, { call, reservation, steps, done, failed: (error) => call.fail(error) });
      return true;
    },
    failed,
  });
}

function encodeInTurn(
  header: HeaderFields,
  response: TxnResponse,
  turn: TxnTurn | undefined,
): Steps<ResponseChunk[]> {
  const encoding = encodeTxnResponseChunks(header, response);
  return turn === undefined ? encoding : turn.endAfter(encoding);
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
