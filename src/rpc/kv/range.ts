/** KV.Range. A single key is read synchronously; a range is read and encoded incrementally. */
import type { Caller } from "../../auth/caller.ts";
import { checkRange as checkRangePermission } from "../../auth/permission.ts";
import { encodeHeader } from "../../codec/header.ts";
import type { RangeRequest } from "../../codec/kv.ts";
import { decodeRangeRequest, encodeRangeEnd, encodeRangeResponse } from "../../codec/range.ts";
import type { EtcdError } from "../../errors/etcd-error.ts";
import type { Revision } from "../../lib/ids.ts";
import { checkRange } from "../../mvcc/check/check-request.ts";
import type { RangeSize } from "../../server/metrics/read-times.ts";
import { runUnaryRead } from "../../transport/backpressure.ts";
import type { GrpcCall, SingleRequestHandler } from "../../transport/grpc.ts";
import type { ReadReservation } from "../../transport/send-budget.ts";
import { checkNotStale, withCaller } from "../caller.ts";
import { statusOf, unary } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import type { RpcServer } from "../rpc-server.ts";

/** Return value of an aborted read. */
const abortedResult = { count: 0, more: false, revision: 0 as Revision };
/** Rows are read and encoded in batches of about this size. */
const batchRows = 256;
const batchBytes = 256 * 1024;

export const rangeMethod: RpcMethod = {
  path: "/etcdserverpb.KV/Range",
  access: "in the handler",
  learnerServes: isSerializable,
  handler: rangeHandler,
};

/**
 * Whether the request can be served from local data. A malformed request is passed on for the handler to
 * reject.
 */
function isSerializable(message: Uint8Array): boolean {
  try {
    return decodeRangeRequest(message).serializable;
  } catch {
    return true;
  }
}

function rangeHandler(server: RpcServer): SingleRequestHandler {
  return unary((call, message) => {
    const request = decodeRangeRequest(message);
    checkRange(request);
    new RangeCall(server, call, request).start();
  });
}

class RangeCall {
  readonly #server: RpcServer;
  readonly #call: GrpcCall;
  readonly #request: RangeRequest;
  readonly #startMs: number;
  /** Start time of the store read. */
  #readMs: number | undefined;

  constructor(server: RpcServer, call: GrpcCall, request: RangeRequest) {
    this.#server = server;
    this.#call = call;
    this.#request = request;
    this.#startMs = server.readTimes.now();
  }

  start(): void {
    if (this.#request.serializable) this.#read();
    else this.#server.linearizable(this.#read, this.#fail);
  }

  readonly #fail = (error: EtcdError): void => {
    this.#server.readTimes.range(this.#request, this.#startMs, this.#readMs, error);
    this.#call.fail(error);
  };

  /** Runs as a callback, so it must not throw. */
  readonly #read = (): void => {
    try {
      if (this.#server.auth.enabled) this.#readIfAllowed();
      else this.#readStore(undefined, this.#fail);
    } catch (error) {
      this.#fail(statusOf(error));
    }
  };

  #readIfAllowed(): void {
    const { auth } = this.#server;
    const { key, rangeEnd } = this.#request;
    const read = (caller: Caller | undefined, failed: (error: EtcdError) => void) => {
      checkRangePermission(auth.state, caller, key, rangeEnd);
      this.#readStore(caller, failed);
    };
    withCaller(this.#server, this.#call, read, this.#fail);
  }

  #readStore(caller: Caller | undefined, failed: (error: EtcdError) => void): void {
    this.#readMs = this.#server.readTimes.now();
    if (isPlainGet(this.#request)) this.#get();
    else this.#readRows(caller, failed);
  }

  #get(): void {
    const kv = this.#server.store.get(this.#request.key);
    const response = kv ? { kvs: [kv], more: false, count: 1 } : noRows;
    const bytes = encodeRangeResponse(this.#server.header(), response);
    const { readTimes } = this.#server;
    readTimes.get(this.#request, this.#startMs, this.#readMs!, response.count, bytes.length);
    this.#call.respond(bytes);
  }

  #readRows(caller: Caller | undefined, failed: (error: EtcdError) => void): void {
    let parts: Uint8Array[];
    runUnaryRead(this.#server, {
      call: this.#call,
      requestBytes: this.#request.key.length + this.#request.rangeEnd.length,
      steps: (reservation) => {
        parts = [];
        return encodeRows(this.#server, this.#request, caller, { parts, reservation });
      },
      done: (rows) => {
        this.#recordRead({ rows, bytes: parts.reduce((sum, part) => sum + part.length, 0) });
        this.#call.respondParts(parts);
      },
      failed,
    });
  }

  #recordRead(size: RangeSize): void {
    this.#server.readTimes.range(this.#request, this.#startMs, this.#readMs, size);
  }
}

const noRows = { kvs: [], more: false, count: 0 } as const;

/** Whether the request reads the latest version of a single key, without options. */
function isPlainGet(request: RangeRequest): boolean {
  return (
    request.rangeEnd.length === 0 &&
    request.revision <= 0 &&
    !request.keysOnly &&
    !request.countOnly &&
    request.minModRevision === 0 &&
    request.maxModRevision === 0 &&
    request.minCreateRevision === 0 &&
    request.maxCreateRevision === 0
  );
}

/** Appends the encoded response to `parts` and returns the number of rows. */
function* encodeRows(
  server: RpcServer,
  request: RangeRequest,
  caller: Caller | undefined,
  { parts, reservation }: { readonly parts: Uint8Array[]; readonly reservation: ReadReservation },
): Generator<undefined, number, undefined> {
  let rows = 0;
  const batches = server.store.encodedRange(request, batchRows, batchBytes, (bytes) =>
    reservation.add(bytes),
  );
  try {
    for (;;) {
      const batch = batches.next();
      if (batch.done) {
        checkNotStale(server, caller);
        // The read may have started later than the call, so the header uses the revision that was read.
        parts.unshift(encodeHeader(server.headerAt(batch.value.revision)));
        parts.push(encodeRangeEnd(batch.value));
        return rows;
      }
      if (batch.value) {
        rows += batch.value.rows;
        reservation.add(batch.value.bytes.length);
        parts.push(batch.value.bytes);
      }
      yield undefined;
    }
  } finally {
    batches.return(abortedResult);
  }
}
