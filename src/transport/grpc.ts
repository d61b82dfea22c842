/**
 * The transport's interface to higher layers: gRPC calls with messages as bytes. The transport knows nothing
 * about message types or services.
 *
 * The API uses callbacks because a server handling 200,000 calls per second cannot afford several promises
 * per call. A unary handler that has its result calls `respond` before returning, and all responses from one
 * event-loop iteration are sent in one write per connection.
 */
import type { EtcdError } from "../codec/errors/etcd-error.ts";
import type { Histogram } from "../lib/metrics.ts";
import type { Account } from "./admission/account.ts";
import type { ConnectionSendBudget } from "./admission/connection-send-budget.ts";
import type { Metadata, RemoteEnd } from "./admission/credentials.ts";

export type { Metadata };

/**
 * Allowance for encoding overhead on top of the maximum request size. etcd fragments watch responses at the
 * same total.
 */
export const grpcOverheadBytes = 512 * 1024;

/** The remote end of a connection. */
export interface Peer extends RemoteEnd {
  /** The connection's budget for unread responses. Absent for an in-process caller. */
  readonly sendBudget?: ConnectionSendBudget | undefined;
  /** Tracks the memory and the request rate of the connection. Absent for an in-process caller. */
  readonly account?: Account | undefined;
  /**
   * Ends the connection gracefully, once it is `ageMsMin` old: its open calls continue, and the client
   * reconnects for new ones. The age limits how often a client reconnects. Absent for an in-process caller.
   */
  readonly drain?: ((ageMsMin: number) => void) | undefined;
}

/**
 * Returns why a call with an `Origin` header is denied, or undefined to serve it. `host` is the call's
 * authority.
 */
export type OriginCheck = (origin: string, host: string | undefined, peer: Peer) => string | undefined;

/** Keeps the data of a response message available until `release` is called. */
export interface ResponseSource {
  /** Produces the message from its first byte. Undefined marks a point at which it may pause. */
  read(): Iterator<Uint8Array | undefined, void>;
  /** Idempotent. */
  release(): void;
}

/**
 * Opens the source of a response. If `respondParts` or `respondInBatches` needs the source, it calls this
 * function before it returns, so the handler has to keep the data available only until then.
 */
export type Reread = () => ResponseSource;

/** A message of a streaming response that is never in memory as a whole. */
export interface PartialMessage {
  readonly missingBytes: number;
  /** Queues the next bytes. The result is that of `GrpcCall.write`. */
  write(parts: readonly Uint8Array[]): boolean;
  /**
   * Ends the call, because the message cannot be completed. Clients see the status Internal, after which they
   * resume watches.
   */
  abort(): void;
}

/**
 * One call, as seen by its handler. Writes are ignored after `respond`, `end` or `fail`, or once `cancelled`
 * is set.
 */
export interface GrpcCall {
  /** `/package.Service/Method`. */
  readonly path: string;
  /** Set for an internal call: the path of the call on whose behalf it is made. */
  readonly parentPath?: string | undefined;
  /** Set for a write of a guest of an embedded store: the low 48 bits of the request ID in its log entry. */
  readonly guestWriteId?: number | undefined;
  /** Set for a put of an embedded store's client that also grants its lease, with this TTL. */
  readonly grantTtlSeconds?: number | undefined;
  readonly metadata: Metadata;
  readonly peer: Peer;
  /** The request message of a single-request call, from its arrival until the call ends. */
  readonly request?: Uint8Array | undefined;
  /** Milliseconds remaining of the client's `grpc-timeout`, or undefined if it set none. */
  readonly timeoutMs: number | undefined;
  /**
   * True once the client has disconnected or reset the stream, the deadline has expired, or `fail` was
   * called.
   */
  readonly cancelled: boolean;
  /**
   * True once the call has a final status, regardless of which side ended it. Not all implementations provide
   * it.
   */
  readonly isOver?: boolean;
  /** Runs `callback` once when the call is cancelled, or immediately if it already is. */
  onCancel(callback: () => void): void;

  /**
   * Sends the complete response of a unary call: headers, one message, and trailers with status OK. `message`
   * may be retained until it is written, so the caller must not modify it.
   */
  respond(message: Uint8Array): void;
  /**
   * Like `respond`, for a response too large for one array. The message is the concatenation of `parts`. With
   * `reread`, the transport may free the parts that a slow client has not read, and produce them again later.
   */
  respondParts(parts: readonly Uint8Array[], reread?: Reread): void;
  /**
   * Like `respond`, for a message of `bytes` that is never in memory as a whole. Not all implementations
   * provide it.
   */
  readonly respondInBatches?: ((bytes: number, reread: Reread) => void) | undefined;

  /**
   * Sends the response headers now, as a watch stream does before its first message. Calling it is optional.
   */
  sendHeaders(): void;
  /**
   * Queues one message of a streaming response. Returns false once the call's pending bytes reach the
   * high-water mark (256 KiB) because the peer's window is closed or the socket is full. The producer should
   * then wait for `onDrain`.
   */
  write(message: Uint8Array): boolean;
  /**
   * Like `write`, for fan-out: the message is `head` followed by `payload`, which many calls may share. It is
   * flushed before the responses to other connections from the same event-loop iteration, so a watcher rarely
   * learns of a change later than the client that made it.
   */
  writeSharedPayload(head: Uint8Array, payload: readonly Uint8Array[]): boolean;
  /**
   * Starts a message of `bytes`. No other may be written until it is complete. Not all implementations
   * provide it.
   */
  readonly startMessage?: ((bytes: number) => PartialMessage) | undefined;
  /**
   * Replaces `startMessage` for a transport that must read a message more than once. No other message may be
   * written until `source` is released. `onDrain` callbacks run then.
   */
  readonly writeInBatches?: ((bytes: number, source: ResponseSource) => void) | undefined;
  /** Bytes of this call that are queued for sending. */
  readonly pendingBytes: number;
  /**
   * Runs `callback` whenever pending bytes fall below half of the high-water mark after `write` returned
   * false.
   */
  onDrain(callback: () => void): void;
  /**
   * Returns true if the producer should wait for `onDrain` even below the high-water mark: the client has not
   * read this call's earlier messages, and its connection holds too many unread bytes in total. `write`
   * returns false in that case too.
   */
  waitIfUnread?(): boolean;
  /** Ends a streaming response with status OK. */
  end(): void;
  /** Ends the call with an error status, sending headers first if necessary. */
  fail(error: EtcdError): void;

  /**
   * Stops delivering the client's messages until `resume`, so that its stream window fills up. For streaming
   * requests only.
   */
  pause(): void;
  resume(): void;
}

/** How the admission policy treats the calls of a method. */
export interface AdmissionTraits {
  /** Set for health checks and lease renewals, which no budget of their connection delays or rejects. */
  readonly isUrgent?: boolean | undefined;
  /** Set if calls are long-lived: the memory that the handler holds for each. */
  readonly keptBytes?: number | undefined;
  /** Set for the method that gives its caller an identity. */
  readonly isLogin?: boolean | undefined;
}

/**
 * A method with one request message: unary or server-streaming. `message` is never overwritten, so it may be
 * retained.
 */
export interface SingleRequestHandler extends AdmissionTraits {
  readonly kind: "single";
  /**
   * Throws the handler's error for a request whose lists have `count` messages, at all depths together. It
   * spares a protocol the conversion of a request that the handler would reject.
   */
  readonly checkElements?: ((count: number) => void) | undefined;
  onRequest(call: GrpcCall, message: Uint8Array): void;
}

/** A method with a stream of requests. The object returned by `open` receives them in order. */
export interface StreamRequestHandler extends AdmissionTraits {
  readonly kind: "stream";
  open(call: GrpcCall): OpenStream;
}

/** The handler's side of one call with a stream of requests. */
export interface OpenStream {
  onMessage(message: Uint8Array): void;
  onHalfClose(): void;
  /** Whether the client renews leases on this stream, which expire if this member cannot serve it. */
  readonly renewsLeases?: boolean;
  /** Called just before the member ends a stream that it can no longer serve. */
  beforeEnd?(): void;
}

export type GrpcHandler = SingleRequestHandler | StreamRequestHandler;

/**
 * Maps method paths to handlers. Other paths fail with `Unimplemented` and grpc-go's message ("unknown
 * service X" or "unknown method Y for service X").
 */
export type GrpcRoutes = ReadonlyMap<string, GrpcHandler>;

/** Hooks for measuring call latency. */
export interface CallTimes {
  /** Monotonic time in milliseconds. May be slightly stale. */
  now(): number;
  /** Returns the latency histogram (in seconds) of a method, if it has one. Called once per path. */
  histogramOf(path: string): Histogram | undefined;
  /** Single-request calls that take longer than this are reported to `onSlow`. */
  readonly slowMs: number;
  onSlow(call: EndedCall): void;
}

/** A completed single-request call. */
export interface EndedCall {
  readonly path: string;
  readonly peer: Peer;
  readonly tookMs: number;
  readonly request: Uint8Array;
  /** The parts of the response message; empty if there was none. */
  readonly response: readonly Uint8Array[];
}

export interface GrpcLimits {
  /** A larger request message is rejected with ResourceExhausted and grpc-go's error message. */
  readonly maxReceiveBytes: number;
  /** `--max-concurrent-streams`: SETTINGS_MAX_CONCURRENT_STREAMS. */
  readonly maxConcurrentStreams: number;
  /** `--grpc-keepalive-min-time`: a client that pings more often is disconnected with "too_many_pings". */
  readonly keepaliveMinTimeMs: number;
  /** `--grpc-keepalive-interval`: idle time after which the server pings the client; 0 disables pings. */
  readonly keepaliveIntervalMs: number;
  /** `--grpc-keepalive-timeout`: how long to wait for the acknowledgement of that ping. */
  readonly keepaliveTimeoutMs: number;
  /** If set, the three keepalive settings apply only to connections without TLS. */
  readonly isKeepalivePlaintextOnly?: boolean;
}
