/**
 * `--enable-distributed-tracing`: creates a span for each sampled call and a child span for its operation,
 * with etcd's names and attributes. The exporter is injected. Calls that are not sampled are not wrapped.
 */

import { type EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import { decodeLeaseId } from "../../codec/lease.ts";
import { schemaOf } from "../../codec/messages.ts";
import { methodsOf } from "../../codec/services.ts";
import { decodeWatchRequest, type WatchCreateRequest } from "../../codec/watch.ts";
import { kindOf } from "../../state/requests/all-kinds.ts";
import { hasManyOps, type RequestKind } from "../../state/requests/request-kind.ts";
import type {
  GrpcCall,
  GrpcHandler,
  GrpcRoutes,
  Metadata,
  Peer,
  StreamRequestHandler,
} from "../../transport/grpc.ts";
import { services } from "./services.ts";

type SpanAttributes = Readonly<Record<string, string | number | bigint | boolean>>;

interface CallSpan {
  child(name: string, attributes: SpanAttributes): CallSpan;
  event(name: string): void;
  /**
   * Ends the span. A call's span takes the gRPC code and, on failure, the message; child spans take neither.
   */
  end(code?: number, message?: string): void;
}

export interface CallTracer {
  /**
   * Starts a call's span as a child of the client's `traceparent`. Returns undefined if the call is not
   * sampled.
   */
  startSpan(name: string, traceparent: string | undefined, attributes: SpanAttributes): CallSpan | undefined;
}

export function traceRoutes(routes: GrpcRoutes, tracer: CallTracer): GrpcRoutes {
  return new Map(
    [...routes].map(([path, handler]) => [path, { ...handler, ...traced(path, handler, tracer) }]),
  );
}

function traced(path: string, handler: GrpcHandler, tracer: CallTracer): GrpcHandler {
  const labels = { "rpc.system.name": "grpc", "rpc.method": path.slice(1) };
  const startSpan = (call: GrpcCall) =>
    tracer.startSpan(path.slice(1), call.metadata.get("traceparent"), {
      ...labels,
      "network.peer.address": call.peer.address,
    });
  if (handler.kind === "stream") {
    return {
      kind: "stream",
      open(call) {
        const span = startSpan(call);
        if (!span) return handler.open(call);
        const tracedCall = new TracedCall(call, span, undefined);
        const requests = handler.open(tracedCall);
        if (path === "/etcdserverpb.Watch/Watch") return tracedWatches(requests, tracedCall);
        if (path === "/etcdserverpb.Lease/LeaseKeepAlive") return tracedRenewals(requests, tracedCall);
        return requests;
      },
    };
  }
  const kind = kindAt(path);
  return {
    kind: "single",
    onRequest(call, message) {
      const span = startSpan(call);
      if (!span) {
        handler.onRequest(call, message);
        return;
      }
      const operation = attempt(() => operationOf(kind, path, message));
      const inner = operation && span.child(operation.name, operation.attributes);
      const isProposed = operation?.isProposed ?? kind !== undefined;
      if (isProposed) (inner ?? span).event("Send raft proposal");
      handler.onRequest(new TracedCall(call, span, inner, isProposed), message);
    },
  };
}

/** Maximum number of watch spans per call. */
const tracedWatchesMax = 1000;

/** Starts a span for each watch create request. The spans end with the call. */
function tracedWatches(requests: StreamRequests, call: TracedCall): StreamRequests {
  let count = 0;
  return {
    onMessage(message) {
      const request = attempt(() => decodeWatchRequest(message));
      if (request?.kind === "create" && ++count <= tracedWatchesMax)
        call.startSpan("watch", watchOf(request.create));
      requests.onMessage(message);
    },
    onHalfClose: () => requests.onHalfClose(),
  };
}

/** Starts a span for each renewal. Renewals get their responses in request order. */
function tracedRenewals(requests: StreamRequests, call: TracedCall): StreamRequests {
  return {
    onMessage(message) {
      const id = attempt(() => decodeLeaseId(message));
      if (id !== undefined) call.startSpanUntilResponse("lease_renew", { id });
      requests.onMessage(message);
    },
    onHalfClose: () => requests.onHalfClose(),
  };
}

function watchOf(create: WatchCreateRequest): SpanAttributes {
  const { key, rangeEnd, startRevision, progressNotify, prevKv, fragment } = create;
  const isFromKey = rangeEnd.length === 1 && rangeEnd[0] === 0;
  return {
    key: text(key),
    range_end: isFromKey ? "" : text(rangeEnd),
    start_rev: startRevision,
    progress_notify: progressNotify,
    prev_kv: prevKv,
    fragment,
  };
}

type StreamRequests = ReturnType<StreamRequestHandler["open"]>;

interface Operation {
  readonly name: string;
  readonly attributes: SpanAttributes;
  /** Whether the operation is proposed to Raft. */
  readonly isProposed: boolean;
}

const text = (bytes: Uint8Array): string => new TextDecoder().decode(bytes);

/** Returns undefined for a malformed request, which the handler will reject. */
function attempt<T>(describe: () => T): T | undefined {
  try {
    return describe();
  } catch {
    return undefined;
  }
}

/**
 * Returns a method's request kind: the InternalRaftRequest field whose type is the method's input message.
 */
function kindAt(path: string): RequestKind<unknown, unknown> | undefined {
  const input = services.flatMap(methodsOf).find((method) => method.path === path)?.input;
  const field =
    input && schemaOf("InternalRaftRequest").fields.find(({ message }) => message?.name === input);
  return field && kindOf(field.number);
}

/** Returns undefined if the method has no request kind, or its kind has no span. */
function operationOf(
  kind: RequestKind<unknown, unknown> | undefined,
  path: string,
  message: Uint8Array,
): Operation | undefined {
  if (kind === undefined || hasManyOps(kind, message)) return undefined;

  const span = kind.span(kind.decode(message));
  if (!span) return undefined;
  const { name, attributes, isRead } = span;
  const entries = Object.entries(attributes).map(
    ([key, value]) => [key, value instanceof Uint8Array ? text(value) : value] as const,
  );
  return {
    name: path.endsWith("/RangeStream") ? "range_streaming" : name,
    attributes: Object.fromEntries(entries),
    isProposed: isRead !== true,
  };
}

/** Maximum number of spans per call that wait for a response. Beyond that, spans end early. */
const awaitingResponseMax = 1000;

/** Wraps a call to end its spans when it completes. */
class TracedCall implements GrpcCall {
  readonly #call: GrpcCall;
  readonly #span: CallSpan;
  readonly #operation: CallSpan | undefined;
  readonly #isProposed: boolean;
  readonly #children: CallSpan[] = [];
  /** The spans of the stream's requests that have no response yet, oldest first. */
  readonly #awaitingResponse: CallSpan[] = [];
  #isEnded = false;
  readonly startMessage: GrpcCall["startMessage"];
  readonly writeInBatches: GrpcCall["writeInBatches"];
  readonly respondInBatches: GrpcCall["respondInBatches"];

  constructor(call: GrpcCall, span: CallSpan, operation: CallSpan | undefined, isProposed = false) {
    this.#call = call;
    this.#span = span;
    this.#operation = operation;
    this.#isProposed = isProposed;
    this.startMessage = call.startMessage?.bind(call);
    this.writeInBatches = call.writeInBatches?.bind(call);
    if (call.respondInBatches !== undefined) {
      this.respondInBatches = (bytes, reread) => {
        this.#end(GrpcCode.ok);
        call.respondInBatches!(bytes, reread);
      };
    }
    call.onCancel(() => this.#end(GrpcCode.canceled, "context canceled"));
  }

  #end(code: number, message?: string): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    if (this.#isProposed && code === GrpcCode.ok)
      (this.#operation ?? this.#span).event("Receive raft result");
    this.#operation?.end();
    for (const span of this.#children) span.end();
    for (const span of this.#awaitingResponse.splice(0)) span.end();
    this.#span.end(code, message);
  }

  /** Starts a child span that ends with the call. */
  startSpan(name: string, attributes: SpanAttributes): void {
    if (!this.#isEnded) this.#children.push(this.#span.child(name, attributes));
  }

  /**
   * Starts a child span that ends with the response to the current request, on a stream with one response for
   * each.
   */
  startSpanUntilResponse(name: string, attributes: SpanAttributes): void {
    if (this.#isEnded) return;
    if (this.#awaitingResponse.length === awaitingResponseMax) this.#awaitingResponse.shift()?.end();
    this.#awaitingResponse.push(this.#span.child(name, attributes));
  }

  get path(): string {
    return this.#call.path;
  }
  get guestWriteId(): number | undefined {
    return this.#call.guestWriteId;
  }
  get grantTtlSeconds(): number | undefined {
    return this.#call.grantTtlSeconds;
  }
  get metadata(): Metadata {
    return this.#call.metadata;
  }
  get peer(): Peer {
    return this.#call.peer;
  }
  get request(): Uint8Array | undefined {
    return this.#call.request;
  }
  get timeoutMs(): number | undefined {
    return this.#call.timeoutMs;
  }
  get cancelled(): boolean {
    return this.#call.cancelled;
  }
  get isOver(): boolean {
    return this.#isEnded;
  }
  get pendingBytes(): number {
    return this.#call.pendingBytes;
  }
  onCancel(callback: () => void): void {
    this.#call.onCancel(callback);
  }
  respond(message: Uint8Array): void {
    this.#end(GrpcCode.ok);
    this.#call.respond(message);
  }
  respondParts(parts: readonly Uint8Array[]): void {
    this.#end(GrpcCode.ok);
    this.#call.respondParts(parts);
  }
  sendHeaders(): void {
    this.#call.sendHeaders();
  }
  write(message: Uint8Array): boolean {
    this.#awaitingResponse.shift()?.end();
    return this.#call.write(message);
  }
  writeSharedPayload(head: Uint8Array, news: readonly Uint8Array[]): boolean {
    return this.#call.writeSharedPayload(head, news);
  }
  onDrain(callback: () => void): void {
    this.#call.onDrain(callback);
  }
  end(): void {
    this.#end(GrpcCode.ok);
    this.#call.end();
  }
  fail(error: EtcdError): void {
    this.#end(error.code, error.message);
    this.#call.fail(error);
  }
  waitIfUnread(): boolean {
    return this.#call.waitIfUnread?.() === true;
  }
  pause(): void {
    this.#call.pause();
  }
  resume(): void {
    this.#call.resume();
  }
}
