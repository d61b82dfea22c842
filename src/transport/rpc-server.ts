import type { Socket } from "node:net";
import type { TlsOptions } from "node:tls";
import { errors } from "../codec/errors/table.ts";
import { forEachYielding, type YieldClock } from "../lib/yielding-queue.ts";
import { holdProcess } from "../runtime/process/lifetime.ts";
import { systemClock } from "../runtime/system-clock.ts";
import { type AccountOwner, type Authenticator, overheadBytes } from "./admission/account.ts";
import { Admission, type AdmissionLimits, type AdmittingServer } from "./admission/admission.ts";
import { streamWindowBytesMax } from "./admission/request-budget.ts";
import type { ServerSendBudget } from "./admission/send-budget.ts";
import type { GrpcLimits, GrpcRoutes, OriginCheck, Peer } from "./grpc.ts";
import type { CallRecords, MethodCounters } from "./grpc-server/call-records.ts";
import { GrpcService } from "./grpc-server/grpc-service.ts";
import { type CallPlan, isGrpc } from "./grpc-server/plan.ts";
import { ResponseBlocks, trailersOnly } from "./grpc-server/response-blocks.ts";
import { defaultFetchLimits, type FetchLimits } from "./http/fetch-limits.ts";
import { type FetchPlan, Http2Exchange, planFetch } from "./http/http2-exchange.ts";
import type { FetchService } from "./http/respond.ts";
import { type ExchangeHost, StandardExchange, type StandardRequest } from "./http/standard-exchange.ts";
import { unavailableResponse } from "./http/standard-responses.ts";
import type { FetchHandler } from "./http.ts";
import { Http1Server } from "./http1/server/server.ts";
import { Http2Connection } from "./http2/connection.ts";
import type { Http2Application, Http2Environment } from "./http2/environment.ts";
import { type ConnectionLimits, defaultConnectionLimits } from "./http2/limits.ts";
import { BufferPool, FlushQueue } from "./http2/output.ts";
import { defaultHeaderTableBytes, ErrorCode, Http2ConnectionError } from "./http2/protocol.ts";
import type { RequestHead } from "./http2/request-head.ts";
import type { Http2Stream } from "./http2/stream.ts";
import type { HeldSockets } from "./listen/held-sockets.ts";
import { type ConnectionSink, Listener } from "./listen/listener.ts";
import type { TlsGate } from "./listen/tls-gate.ts";
import { CoarseTimers } from "./timers/coarse-timers.ts";

/**
 * A connection may have one short call for this many bytes of the request budget, so that small calls wait
 * instead of exceeding its share.
 */
const budgetBytesPerStream = 4096;
/** How long shutdown waits for the error responses of aborted requests to be sent. */
const abortFlushMs = 250;
/**
 * How long idle HTTP/1.1 connections stay open after shutdown starts. HTTP/1.1 has no GOAWAY, so closing
 * while a request is in flight would leave the client unsure whether it was processed.
 */
const http1IdleGraceMs = 100;

/** Callbacks for transport events. They must not throw. */
export interface TransportObserver {
  /**
   * Reports a server bug: a handler threw something other than an EtcdError, or ignored backpressure from a
   * slow client.
   */
  onInternalError?(cause: unknown): void;
  /** The server closed a connection because the peer violated the protocol or a limit. */
  onConnectionError?(cause: Http2ConnectionError, peer: Peer): void;
  /** A TLS handshake failed. */
  onTlsError?(cause: Error, remoteAddress: string): void;
  /** A connection was closed because it started a TLS handshake on a plaintext port. */
  onProtocolMismatch?(reason: string, remoteAddress: string): void;
  /**
   * Receives the headers or trailers of each request, as alternating names and values. Setting it slows the
   * server down.
   */
  onFields?(fields: readonly string[]): void;
}

/** Values for metrics. The two `open…` fields are gauges; the rest are monotonic counters. */
export interface TransportCounters {
  openHttp2Connections: number;
  openHttp1Connections: number;
  connectionsAccepted: number;
  connectionErrors: number;
  streamsOpened: number;
  streamsRefused: number;
  streamsReset: number;
  /** Bytes of gRPC messages (etcd_network_client_grpc_received_bytes_total and ..._sent_bytes_total). */
  grpcReceivedBytes: number;
  grpcSentBytes: number;
}

export interface RpcServerOptions {
  readonly routes: GrpcRoutes;
  /** Handles all non-gRPC requests on the port. */
  readonly fetch: FetchHandler;
  /** Applies to gRPC calls. `fetch` checks the origins of its own requests. */
  readonly checkOrigin?: OriginCheck | undefined;
  readonly limits: GrpcLimits;
  readonly observer?: TransportObserver;
  readonly connectionLimits?: Partial<ConnectionLimits>;
  readonly fetchLimits?: Partial<FetchLimits>;
  /** Call metrics. Created from `routes` if omitted. */
  readonly records?: CallRecords | undefined;
  /** The policy that this server shares with others, or the limits of its own. */
  readonly admission?: Admission | Partial<AdmissionLimits> | undefined;
  /** If omitted, every connection has an identity. */
  readonly authenticator?: Authenticator | undefined;
  /** Overrides for the system timers and clock. */
  readonly timers?: CoarseTimers | undefined;
  readonly clock?: YieldClock | undefined;
}

export interface ListenSettings {
  /** TLS configuration for the secure URLs. */
  readonly tls?: TlsOptions | TlsGate | undefined;
  readonly reusePort?: boolean | undefined;
  readonly held?: HeldSockets | undefined;
}

/** Serves gRPC and other HTTP requests on any number of sockets. See DESIGN.md in this directory. */
export class RpcServer implements AdmittingServer {
  readonly #grpc: GrpcService;
  readonly #fetchService: FetchService;
  readonly #environment: Http2Environment<Http2Connection>;
  /** The environment of TLS connections. */
  readonly #secureEnvironment: Http2Environment<Http2Connection>;
  readonly #http1: Http1Server;
  /** Memory budget for the unsent responses of all connections. */
  readonly sendBudget: ServerSendBudget;
  readonly #observer: TransportObserver;
  readonly admission: Admission;
  readonly #authenticator: Authenticator | undefined;
  readonly #listeners = new Set<Listener>();
  readonly #connections = new Set<Http2Connection>();
  readonly #exchanges = new Set<StandardExchange>();
  #connectionsAccepted = 0;
  #isStopping = false;
  #onIdle: (() => void) | undefined = undefined;

  constructor(options: RpcServerOptions) {
    const { limits, observer = {} } = options;
    this.#observer = observer;
    const onInternalError = (cause: unknown): void => observer.onInternalError?.(cause);

    const { timers = new CoarseTimers(), clock = systemClock, admission } = options;
    this.admission = admission instanceof Admission ? admission : new Admission(admission, timers, clock);
    this.admission.join(this);
    this.#authenticator = options.authenticator;
    this.sendBudget = this.admission.responses;

    const connectionLimits = createConnectionLimits(options, this.admission);
    this.#grpc = new GrpcService({
      routes: options.routes,
      maxReceiveBytes: limits.maxReceiveBytes,
      onError: onInternalError,
      records: options.records,
      checkOrigin: options.checkOrigin,
    });

    const fetchLimits = createFetchLimits(options);
    this.#fetchService = {
      handler: options.fetch,
      limits: fetchLimits,
      onError: onInternalError,
      onEvicted: (reason, peer) =>
        observer.onConnectionError?.(new Http2ConnectionError(ErrorCode.enhanceYourCalm, reason), peer),
      inFlight: new Set(),
    };

    this.#environment = {
      limits: connectionLimits,
      keepalive: limits,
      application: this.#createApplication(),
      timers,
      clock,
      pool: new BufferPool(),
      flushQueue: new FlushQueue(clock),
      counters: { streamsOpened: 0, streamsRefused: 0, streamsReset: 0, connectionErrors: 0 },
      onError: (cause, connection) => {
        if (cause instanceof Http2ConnectionError)
          observer.onConnectionError?.(cause, connection.peer as Peer);
        else onInternalError(cause);
      },
      onFields: observer.onFields?.bind(observer),
      onClosed: (connection) => {
        this.#connections.delete(connection);
        if (this.#connections.size === 0) this.#onIdle?.();
      },
    };
    this.#secureEnvironment = limits.isKeepalivePlaintextOnly
      ? { ...this.#environment, keepalive: undefined }
      : this.#environment;
    this.#http1 = new Http1Server(this.#fetchService, timers, clock, () => this.#onIdle?.());
  }

  /** Per-method counters, by path. */
  get methods(): ReadonlyMap<string, { readonly counters: MethodCounters }> {
    return this.#grpc.routes;
  }

  /**
   * Bytes that connections with an identity hold or have reserved, other than responses and long-lived state.
   */
  get heldRequestBytes(): number {
    return this.admission.requests.usedBytes;
  }

  get counters(): TransportCounters {
    return {
      openHttp2Connections: this.#connections.size,
      openHttp1Connections: this.#http1.openConnections,
      connectionsAccepted: this.#connectionsAccepted,
      ...this.#environment.counters,
      grpcReceivedBytes: this.#grpc.counters.receivedBytes,
      grpcSentBytes: this.#grpc.counters.sentBytes,
    };
  }

  /** Listens on an etcd listen URL. Rejects if the URL is invalid or the address cannot be bound. */
  async listen(url: string, tls?: TlsOptions | TlsGate): Promise<Listener> {
    const [listener] = await this.listenAll([url], { tls });
    return listener!;
  }

  /** Listens on several URLs: see `Listener.openAll`. May be called again once `shutdown` has resolved. */
  async listenAll(
    urls: readonly string[],
    { tls, reusePort, held }: ListenSettings = {},
  ): Promise<Listener[]> {
    const { timers } = this.#environment;
    this.#isStopping = false;
    this.#http1.resume();

    const sink = this.#createSink();
    const options = { tls, reusePort, held, sink, timers, admission: this.admission };
    const opened = await Listener.openAll(urls, options);
    for (const listener of opened) this.#listeners.add(listener);
    return opened;
  }

  /**
   * Serves a request that another HTTP server has received. Like a connection, it keeps the process alive
   * until its response has ended, unless another process waits for that response.
   * @throws TypeError if its body has been read.
   */
  async fetch(request: StandardRequest, { holdsProcess = true } = {}): Promise<Response> {
    if (this.#isStopping) return unavailableResponse(errors.stopped().message);

    const isAdmitted = this.admission.admit();
    if (!isAdmitted) return unavailableResponse(errors.tooManyRequests().message);

    const host: ExchangeHost = {
      service: this.#fetchService,
      openPeer: (peer, owner) => this.#openPeer(peer, owner, () => {}),
      onClosed: (closed) => {
        releaseProcess?.();
        this.#exchanges.delete(closed);
        this.#onIdle?.();
      },
    };
    const exchange = new StandardExchange(host, request);
    const releaseProcess = holdsProcess ? holdProcess() : undefined;
    this.#exchanges.add(exchange);
    return exchange.respond();
  }

  /**
   * Stops accepting connections, sends GOAWAY, waits up to `graceMs` for calls in progress, and then closes
   * the remaining connections. Resolves when all are closed.
   *
   * gRPC clients turn a closed connection into an error themselves. For other protocols the gRPC call is made
   * in this process, so unfinished calls are failed explicitly and their error responses get a short time to
   * be sent.
   */
  async shutdown(graceMs: number): Promise<void> {
    this.#isStopping = true;
    for (const listener of this.#listeners) listener.close();
    this.#listeners.clear();
    this.#http1.stop();
    for (const connection of this.#connections) connection.drain();

    const idleTimer = this.#environment.timers.arm(Math.min(http1IdleGraceMs, graceMs), {
      onTimer: () => this.#http1.closeIdle(),
    });
    await this.#untilIdle(graceMs);
    idleTimer.cancel();
    this.#http1.closeIdle();

    const { inFlight } = this.#fetchService;
    if (inFlight.size > 0) {
      for (const connection of this.#connections) {
        if (!hasFetches(connection)) connection.destroy();
      }
      const stopped = errors.stopped();
      forEachYielding([...inFlight], this.#environment.clock, (request) => request.abort(stopped));
      await this.#untilIdle(abortFlushMs);
    }

    for (const connection of this.#connections) connection.destroy();
    this.#http1.destroyAll();
    for (const exchange of this.#exchanges) exchange.abort("the server has stopped");
  }

  /**
   * Sends GOAWAY to the HTTP/2 connections from these addresses. Their open calls continue, and their clients
   * reconnect.
   */
  drain(addresses: ReadonlySet<string>): void {
    const matching = [...this.#connections].filter(({ peer }) => addresses.has((peer as Peer).address));
    forEachYielding(matching, this.#environment.clock, (connection) => connection.drain());
  }

  // ---- AdmittingServer ----

  get undecidedConnections(): number {
    let count = 0;
    for (const { undecided } of this.#listeners) count += undecided.size;
    return count;
  }

  closeOldestUndecided(minAgeMs: number): boolean {
    return [...this.#listeners].some(({ undecided }) => undecided.closeOldest(minAgeMs));
  }

  closeOldestIdle(minAgeMs: number): boolean {
    const hasClosedHttp1 = this.#http1.closeOldestIdle(minAgeMs);
    if (hasClosedHttp1) return true;

    // Search on demand: streams open and close too often to maintain an ordered list of idle connections.
    let oldest: Http2Connection | undefined;
    for (const connection of this.#connections) {
      if (connection.streams.size > 0 || connection.account.isAnonymous) continue;
      if (oldest === undefined || connection.input.lastReadMs < oldest.input.lastReadMs) {
        oldest = connection;
      }
    }
    if (oldest === undefined) return false;

    const idleMs = this.#environment.timers.now() - oldest.input.lastReadMs;
    if (idleMs < minAgeMs) return false;

    oldest.closeIdle();
    return true;
  }

  #untilIdle(timeoutMs: number): Promise<void> {
    const isIdle = (): boolean =>
      this.#connections.size === 0 && this.#http1.openConnections === 0 && this.#exchanges.size === 0;
    if (isIdle()) return Promise.resolve();
    return new Promise((resolve) => {
      const timer = this.#environment.timers.arm(timeoutMs, { onTimer: resolve });
      this.#onIdle = () => {
        if (!isIdle()) return;
        timer.cancel();
        resolve();
      };
    });
  }

  #createSink(): ConnectionSink {
    return {
      onHttp2: (socket, peer, first) => this.#onHttp2(socket, peer, first),
      onHttp1: (socket, peer, first) => {
        this.#connectionsAccepted++;
        const startDrain = () => this.#http1.drain(socket);
        this.#http1.accept(socket, (owner) => this.#openPeer(peer, owner, startDrain), first);
      },
      onTlsError: (cause, remoteAddress) => this.#observer.onTlsError?.(cause, remoteAddress),
      onProtocolMismatch: (reason, remoteAddress) =>
        this.#observer.onProtocolMismatch?.(reason, remoteAddress),
    };
  }

  /** Adds what belongs to one connection. */
  #openPeer(peer: Peer, owner: AccountOwner, startDrain: () => void) {
    const account = this.admission.open(owner, this.#authenticator !== undefined, this.#authenticator);
    if (peer.secure) account.keep(overheadBytes.tls);

    const { timers } = this.#environment;
    const openedMs = timers.now();
    let isDraining = false;
    const drain = (ageMsMin: number) => {
      if (isDraining) return;
      isDraining = true;

      const waitMs = openedMs + ageMsMin - timers.now();
      if (waitMs > 0) timers.arm(waitMs, { onTimer: startDrain });
      else startDrain();
    };
    return { ...peer, sendBudget: account.sendBudget, account, drain };
  }

  #onHttp2(socket: Socket, peer: Peer, first: Buffer): void {
    this.#connectionsAccepted++;
    const environment = peer.secure ? this.#secureEnvironment : this.#environment;
    const openPeer = (owner: AccountOwner) => this.#openPeer(peer, owner, () => connection.drain());
    const connection: Http2Connection = new Http2Connection(environment, socket, openPeer);
    connection.encoding = new ResponseBlocks();
    this.#connections.add(connection);
    connection.start(first);
    if (this.#isStopping) connection.drain();
  }

  #createApplication(): Http2Application<Http2Connection> {
    return {
      createStream: (connection: Http2Connection, id: number, head: RequestHead): Http2Stream => {
        if (head.plan === undefined) {
          head.plan = isGrpc(head.contentType)
            ? this.#grpc.plan(head, head.contentType, connection.peer as Peer)
            : planFetch(head, (connection.peer as Peer).secure, this.#fetchService.limits);
        }
        const plan = head.plan as CallPlan | FetchPlan;
        if (plan.kind === "fetch") return new Http2Exchange(connection, id, head, this.#fetchService);
        return this.#grpc.createStream(connection, id, head, plan);
      },
      overShareResponse: ({ contentType }, { code, message }) => {
        return trailersOnly(isGrpc(contentType) ? 200 : 429, "application/grpc", code, message);
      },
      onPeerHeaderTable: (connection: Http2Connection): void => {
        if (connection.peerHeaderTableBytes >= defaultHeaderTableBytes) return;
        const blocks = connection.encoding as ResponseBlocks;
        if (blocks.useLiterals()) connection.frames.mustEmptyTable = true;
      },
    };
  }
}

/** Whether the connection has an open non-gRPC request. */
function hasFetches({ streams }: Http2Connection): boolean {
  for (const stream of streams.values()) {
    if (stream instanceof Http2Exchange) return true;
  }
  return false;
}

/**
 * Sizes the body limit so that the largest message fits as JSON, which adds base64 encoding and field names.
 */
function createFetchLimits({ limits, fetchLimits }: RpcServerOptions): FetchLimits {
  const maxBodyBytes = Math.max(defaultFetchLimits.maxBodyBytes, 2 * limits.maxReceiveBytes);
  const maxMessageBytes = 2 * limits.maxReceiveBytes + 64 * 1024;
  return { ...defaultFetchLimits, maxBodyBytes, maxMessageBytes, ...fetchLimits };
}

/** The limits that derive from the request budget follow it. */
function createConnectionLimits(options: RpcServerOptions, { requests }: Admission): ConnectionLimits {
  const merged = { ...defaultConnectionLimits, ...options.connectionLimits };
  return {
    ...merged,
    maxConcurrentStreams: Math.min(merged.maxConcurrentStreams, options.limits.maxConcurrentStreams),
    get maxShortStreams() {
      return Math.min(merged.maxShortStreams, Math.floor(requests.maxBytes / budgetBytesPerStream));
    },
    get streamWindowBytes() {
      return Math.min(merged.streamWindowBytes, streamWindowBytesMax(requests.maxBytes));
    },
  };
}
