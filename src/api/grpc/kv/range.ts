/** KV.Range. A single key is read synchronously; a range is read and encoded incrementally. */

import type { EtcdError } from "../../../codec/errors/etcd-error.ts";
import { encodeHeader } from "../../../codec/header.ts";
import { type KeyValue, type RangeRequest, SortOrder } from "../../../codec/kv.ts";
import {
  decodeRangeRequest,
  encodeRangeEnd,
  encodeRangeResponse,
  encodeRangeRow,
} from "../../../codec/range.ts";
import type { Revision } from "../../../lib/ids.ts";
import type { Steps } from "../../../lib/steps.ts";
import type { RangeSize } from "../../../server/metrics/read-times.ts";
import { heldResponseBytesMax } from "../../../server/server-options.ts";
import type { Caller } from "../../../state/auth/caller.ts";
import { checkRange as checkRangePermission } from "../../../state/auth/permission.ts";
import { checkRange } from "../../../state/mvcc/check/check-request.ts";
import { ownBytes } from "../../../state/mvcc/overlay/memtable.ts";
import {
  type BatchOptions,
  defaultBatches,
  hasRevisionFilters,
  isKeyOrdered,
  rangeTooLarge,
} from "../../../state/mvcc/read/range.ts";
import type { ReadPins } from "../../../state/mvcc/read/read-pins.ts";
import { runUnaryRead } from "../../../transport/admission/backpressure.ts";
import type { ReadReservation } from "../../../transport/admission/read-reservation.ts";
import type { GrpcCall, Reread, SingleRequestHandler } from "../../../transport/grpc.ts";
import { offerGetNow } from "../../../transport/local/get-now.ts";
import { checkNotStale, withCaller } from "../caller.ts";
import { statusOf, unary } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import type { ServerView } from "../server-view.ts";
import { getNow } from "./get-now.ts";

/** For reads that are likely to be paused, because a paused read holds several batches. */
const smallBatches = { ...defaultBatches, bytes: 16 * 1024 };
/**
 * A get of a larger value, which does not fit into one frame, is sent without a copy and can be read again.
 */
const largeValueBytes = 16 * 1024;
/** A value of this size takes no more memory than the call that it completes. */
const alwaysSentBytes = 1024;
/** A request is kept for `rereadOf` after its memory has been released, so it must be small. */
const rereadKeyBytesMax = 4096;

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

function rangeHandler(server: ServerView): SingleRequestHandler {
  const handler = unary((call, message) => {
    const request = decodeRangeRequest(message);
    checkRange(request);
    new RangeCall(server, call, request).start();
  });
  return offerGetNow(handler, (key) => getNow(server, key));
}

class RangeCall {
  readonly #server: ServerView;
  readonly #call: GrpcCall;
  readonly #request: RangeRequest;
  readonly #startMs: number;
  /** Start time of the store read. */
  #readMs: number | undefined;

  constructor(server: ServerView, call: GrpcCall, request: RangeRequest) {
    this.#server = server;
    this.#call = call;
    this.#request = request;
    this.#startMs = server.readTimes.now();
  }

  start(): void {
    if (this.#request.serializable) this.#server.catchUpTo(this.#request.revision, this.#read);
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
    if (!isPlainGet(this.#request)) this.#readRows(caller, failed, false);
    else if (!this.#get()) this.#readRows(caller, failed, true);
  }

  /** Returns false without responding if the value has to wait for the send budget like any other read. */
  #get(): boolean {
    const kv = this.#server.store.get(this.#request.key);
    const { sendBudget } = this.#call.peer;
    if (kv && kv.value.length > alwaysSentBytes && sendBudget?.readMustWait === true) {
      if (kv.value.length > sendBudget.overtakingBytesMax || sendBudget.callMustWait) return false;
    }
    const { readTimes } = this.#server;
    if (kv && kv.value.length > largeValueBytes && kv.key.length <= rereadKeyBytesMax) {
      readTimes.get(this.#request, this.#startMs, this.#readMs!, 1, this.#respondLarge(kv));
      return true;
    }
    const response = kv ? { kvs: [kv], more: false, count: 1 } : noRows;
    const bytes = encodeRangeResponse(this.#server.header(), response);
    readTimes.get(this.#request, this.#startMs, this.#readMs!, response.count, bytes.length);
    this.#call.respond(bytes);
    return true;
  }

  /** Sends one pair so that its memory can be taken back. Returns the size of the response in bytes. */
  #respondLarge(kv: KeyValue): number {
    const server = this.#server;
    const head = encodeHeader(server.header());
    const tail = encodeRangeEnd({ count: 1, more: false });
    const parts = [head, ...encodeRangeRow({ ...kv, value: ownBytes(kv.value) }), tail];

    const { revision, pins } = server.store;
    const reread = rereadOf(server, this.#request, { head, tail, revision, pins });
    this.#call.respondParts(parts, reread);
    return parts.reduce((bytes, { length }) => bytes + length, 0);
  }

  #readRows(caller: Caller | undefined, failed: (error: EtcdError) => void, isLarge: boolean): void {
    const server = this.#server;
    const call = this.#call;
    const request = this.#request;
    const requestBytes = request.key.length + request.rangeEnd.length;

    // Other reads hold more than a batch while they are paused.
    const isInOrder =
      isKeyOrdered(request) && request.sortOrder !== SortOrder.descend && !hasRevisionFilters(request);
    const mayReread = isInOrder && requestBytes <= rereadKeyBytesMax && call.respondInBatches !== undefined;
    const keptBytesMax = mayReread ? call.peer.sendBudget?.keptBytesMax : undefined;

    runUnaryRead(server, {
      call,
      requestBytes,
      isLarge,
      steps: (reservation) => encodeRows(server, request, caller, { keptBytesMax, reservation }),
      done: (response) => {
        const { head, batches, tail, rows, bytes } = response;
        this.#recordRead({ rows, bytes });
        const reread = mayReread ? rereadOf(server, request, response) : undefined;
        if (batches === undefined) call.respondInBatches!(bytes, reread!);
        else call.respondParts([head, ...batches, tail], reread);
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

/** An encoded RangeResponse. */
interface EncodedResponse {
  readonly head: Uint8Array;
  /** Undefined if the rows were only measured. */
  readonly batches: readonly Uint8Array[] | undefined;
  readonly tail: Uint8Array;
  readonly rows: number;
  /** The size of the entire response. */
  readonly bytes: number;
  /** The revision in the header. */
  readonly revision: Revision;
  /** The pins of the store in which the read started. A snapshot may replace that store. */
  readonly pins: ReadPins;
}

/**
 * Reads and encodes a range. If the rows exceed `keptBytesMax`, it drops them and only measures the range.
 * @throws ResponseTooLargeError if there is no `keptBytesMax`, and the rows do not fit into memory.
 */
function* encodeRows(
  server: ServerView,
  request: RangeRequest,
  caller: Caller | undefined,
  {
    keptBytesMax,
    reservation,
  }: { readonly keptBytesMax: number | undefined; readonly reservation: ReadReservation },
): Steps<EncodedResponse> {
  const sizes = reservation.budget?.isServerOverLimit === true ? smallBatches : defaultBatches;
  const meter = (bytes: number) => reservation.add(bytes);
  const { pins } = server.store;
  const heldBytesMax = heldResponseBytesMax(server.settings);
  const kept = yield* rowsWithin(
    server,
    request,
    { ...sizes, meter, heldBytesMax },
    keptBytesMax ?? heldBytesMax,
  );
  if (kept === undefined && keptBytesMax === undefined) throw rangeTooLarge(heldBytesMax);

  const range = kept ?? (yield* server.store.measureRange(request));
  checkNotStale(server, caller);

  // The read may have started later than the call, so the header uses the revision that was read.
  const { rows, bytes, revision } = range;
  const head = encodeHeader(server.headerAt(revision));
  const tail = encodeRangeEnd(range);
  return {
    head,
    batches: kept?.batches,
    tail,
    rows,
    bytes: head.length + bytes + tail.length,
    revision,
    pins,
  };
}

function* rowsWithin(server: ServerView, request: RangeRequest, options: BatchOptions, bytesMax: number) {
  const range = yield* server.store.range(request, options, bytesMax);
  if (!range.isTruncated) return range;
  options.meter?.(-range.bytes);
  return undefined;
}

/** Produces `response` again, in small batches. The result does not keep the response's rows alive. */
function rereadOf(
  server: ServerView,
  request: RangeRequest,
  { head, tail, revision, pins }: Pick<EncodedResponse, "head" | "tail" | "revision" | "pins">,
): Reread {
  return () => {
    const pinned = request.revision > 0 ? request : { ...request, revision };
    const pin = pins.retain(pinned.revision as Revision);
    return {
      *read() {
        yield head;
        for (const batch of server.store.repeatRange(pinned, smallBatches, pin)) yield batch?.bytes;
        yield tail;
      },
      release: () => pins.release(pin),
    };
  };
}
