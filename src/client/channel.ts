/**
 * Balances gRPC calls over a set of endpoints, like grpc-go's round_robin with WaitForReady: calls rotate
 * over the ready connections, and wait if there is none. A CLI command usually needs only one connection, so
 * the remaining endpoints are dialed after a short delay, or as soon as an attempt fails.
 */

import { setTimeout as delay } from "node:timers/promises";
import type { ConnectionOptions } from "node:tls";
import { EtcdError, GrpcCode } from "../codec/errors/etcd-error.ts";
import { errors } from "../codec/errors/table.ts";
import { IoAwareTimer } from "../lib/io-aware-timer.ts";
import type { HttpProxy } from "../transport/http1/client/proxy.ts";
import type { CallChannel, CallOptions, ChannelListener, OpenCall, StreamListener } from "./call-channel.ts";
import { ConnectionClosingError, sendLimitError } from "./client-error.ts";
import { type Endpoint, parseEndpoint, usesTls } from "./endpoint.ts";
import { ClientConnection, type KeepAlive } from "./http2/connection.ts";
import { dial } from "./http2/dial.ts";
import { HeaderBlockCache } from "./http2/header-block-cache.ts";

export interface ChannelOptions {
  /** TLS options. If undefined, only endpoints with a TLS scheme such as `https` use TLS. */
  readonly tls?: ConnectionOptions | undefined;
  /**
   * Replaces `tls` for each connection attempt, so that a renewed certificate is used. A failure fails the
   * attempt.
   */
  readonly loadTls?: ((signal: AbortSignal) => Promise<ConnectionOptions | undefined>) | undefined;
  /** Selects the HTTP proxy for a TCP endpoint. Default: all connections are direct. */
  readonly proxyFor?: ((endpoint: Endpoint) => HttpProxy | undefined) | undefined;
  /** Lets the calls reach a member that is still starting: see transport/listen/operator-mark.ts. */
  readonly isOperator?: boolean | undefined;
  readonly keepAlive?: KeepAlive;
  /**
   * Uses the runtime's own TCP keepalive probes, which on Bun and Node close the connection to a dead host
   * after 25 s instead of 150 s. Set it only if `keepAlive` ends the calls of such a connection sooner. It
   * then affects only a connection without calls, on which servers forbid pings.
   */
  readonly hasFastProbes?: boolean | undefined;
  /** Larger requests are rejected without being sent. Default: 2 MiB. */
  readonly maxSendBytes?: number;
  /** Larger responses are rejected. Default: 2^31 - 1. */
  readonly maxReceiveBytes?: number;
  /** Delay before reconnecting after the first failure. Default: 1 s, as in grpc-go. */
  readonly firstRetryMs?: number | undefined;
  /** The longest delay before reconnecting. Default: 120 s, as in grpc-go. */
  readonly maxRetryMs?: number | undefined;
  /**
   * Called after each connection attempt, with its error if it failed. Return true to stop retrying that
   * endpoint. Once all endpoints are abandoned, calls fail immediately.
   */
  readonly onConnect?: ((endpoint: Endpoint, error: Error | undefined) => unknown) | undefined;
  readonly onChange?: ChannelListener;
  /** Examines each new connection before calls use it. A rejection fails the connection attempt. */
  readonly verify?: ((endpoint: Endpoint, probe: Probe) => Promise<void>) | undefined;
}

/** Sends one message without credentials, and returns the first response. */
export type Probe = (path: string, request: Uint8Array) => Promise<Uint8Array>;

const connectTimeoutMs = 20_000;
/**
 * Fallback polling interval for a call that waits for a connection. Every connection state change also wakes
 * it.
 */
const pollIntervalMs = 60_000;
/** grpc-go's reconnect backoff: 1 s after the first failure, then growing by a factor of 1.6. */
const backoff = { firstMs: 1_000, factor: 1.6, maxMs: 120_000, jitter: 0.2 } as const;
/** Delay between the first connection attempts to successive endpoints. */
const staggerMs = 250;
/**
 * A connection is replaced when its member has been unavailable for `firstMs`. The time doubles with each
 * replacement, because a cluster without a quorum has no better member. An outage is over after a successful
 * call and `gapMs` without a failure.
 */
const redial = { firstMs: 2_000, maxMs: 30_000, gapMs: 30_000 } as const;
/**
 * A connection that is lost sooner than this after the handshake is followed by a delay, like a failed
 * attempt.
 */
const shortLivedMs = 1_000;
const noKeepAlive: KeepAlive = { timeMs: 0, timeoutMs: 20_000 };

/** Maintains the connection to one endpoint. */
class Subchannel {
  readonly endpoint: Endpoint;
  readonly headerBlocks: HeaderBlockCache;
  connection: ClientConnection | undefined;
  lastError: string | undefined;
  /** Set when `onConnect` has stopped the retries. */
  isAbandoned = false;
  /** Whether a call has succeeded since the member was last unavailable. */
  hasServed = true;
  readonly #options: ChannelOptions;
  readonly #onChange: (subchannel: Subchannel) => void;
  readonly #closed = new AbortController();
  #isStarted = false;
  #outage = { lastMs: Number.NEGATIVE_INFINITY, redialAtMs: 0, waitMs: 0 };
  #redial: (() => void) | undefined;

  constructor(endpoint: Endpoint, options: ChannelOptions, onChange: (subchannel: Subchannel) => void) {
    this.endpoint = endpoint;
    const isSecure = usesTls(endpoint, options.tls !== undefined);
    this.headerBlocks = new HeaderBlockCache({
      scheme: isSecure ? "https" : "http",
      authority: endpoint.authority,
    });
    this.#options = options;
    this.#onChange = onChange;
  }

  get isStarted(): boolean {
    return this.#isStarted;
  }

  /** Starts connecting. Idempotent. */
  start(): void {
    if (this.#isStarted) return;
    this.#isStarted = true;
    void this.#run();
  }

  /**
   * Records that the member cannot serve calls although it is connected. If that lasts, dials again, because
   * a load balancer or a DNS name may lead to another member. The old connection stays in use until the new
   * one is ready.
   */
  onUnavailable(): void {
    const now = performance.now();
    const outage = this.#outage;
    const isNew = this.hasServed && now - outage.lastMs > redial.gapMs;
    this.hasServed = false;
    outage.lastMs = now;
    if (!isNew && now < outage.redialAtMs) return;
    outage.waitMs = isNew ? redial.firstMs : Math.min(redial.maxMs, 2 * outage.waitMs);
    outage.redialAtMs = now + outage.waitMs;
    if (!isNew) this.#redial?.();
  }

  /** Connects, and reconnects whenever the connection is lost, until `close` is called. */
  async #run(): Promise<void> {
    const { firstRetryMs = backoff.firstMs, maxRetryMs = backoff.maxMs } = this.#options;
    let waitMs = firstRetryMs;
    while (!this.#closed.signal.aborted) {
      const startedMs = performance.now();
      try {
        const connection = await this.#connect();
        const replaced = this.connection;
        this.connection = connection;
        replaced?.drain();
        this.#options.onConnect?.(this.endpoint, undefined);
        this.lastError = undefined;
        const readyMs = performance.now();
        this.#onChange(this);
        this.#options.onChange?.();
        await new Promise<void>((resolve) => {
          this.#redial = resolve;
          void connection.retired.then(resolve);
        });
        this.#options.onChange?.();
        if (performance.now() - readyMs >= shortLivedMs) {
          waitMs = firstRetryMs;
          continue;
        }
      } catch (error) {
        if (this.#closed.signal.aborted) return;
        this.lastError = (error as Error).message;
        this.#onChange(this);
        this.#options.onChange?.(error as Error);
        this.isAbandoned = (await this.#options.onConnect?.(this.endpoint, error as Error)) === true;
        if (this.isAbandoned) {
          this.#onChange(this);
          return;
        }
      }
      const jittered = waitMs * (1 + backoff.jitter * (2 * Math.random() - 1));
      const remainingMs = Math.max(0, jittered - (performance.now() - startedMs));
      await delay(remainingMs, undefined, { signal: this.#closed.signal, ref: false }).catch(() => {});
      waitMs = Math.min(maxRetryMs, waitMs * backoff.factor);
    }
  }

  /**
   * Opens a connection. `close` aborts it in every state: dialing, awaiting the preface, ready or draining.
   */
  async #connect(): Promise<ClientConnection> {
    const { loadTls, isOperator, hasFastProbes, keepAlive = noKeepAlive } = this.#options;
    const { signal } = this.#closed;
    const tls = (await loadTls?.(signal)) ?? this.#options.tls;
    const proxy = this.#options.proxyFor?.(this.endpoint);
    const dialOptions = { tls, proxy, isOperator, hasFastProbes, timeoutMs: connectTimeoutMs, signal };
    const socket = await dial(this.endpoint, dialOptions);
    const close = (): void => connection.close();
    const connection = new ClientConnection(socket, keepAlive, () =>
      signal.removeEventListener("abort", close),
    );
    if (isOperator) connection.markAsOperator();
    signal.addEventListener("abort", close);
    if (signal.aborted) close();
    await waitUntilReady(connection);
    try {
      await this.#options.verify?.(this.endpoint, (path, request) => this.#probe(connection, path, request));
    } catch (error) {
      close();
      throw error;
    }
    return connection;
  }

  #probe(connection: ClientConnection, path: string, request: Uint8Array): Promise<Uint8Array> {
    const { promise, resolve, reject } = Promise.withResolvers<Uint8Array>();
    const stream = connection.open(this.headerBlocks.blockOf(path, undefined, undefined), {
      onMessage(message) {
        resolve(message);
        return true;
      },
      onEnd: (error) => reject(error ?? new Error(`no response to ${path}`)),
    });
    const timer = new IoAwareTimer(connectTimeoutMs, () => reject(errors.contextDeadlineExceeded()));
    stream.send(request, false);
    return promise.finally(() => {
      timer.cancel();
      stream.cancel();
    });
  }

  close(): void {
    this.#closed.abort();
  }
}

export class Channel implements CallChannel {
  readonly #options: ChannelOptions;
  #subchannels: Subchannel[] = [];
  #nextIndex = 0;
  #isClosed = false;
  #stagger: ReturnType<typeof setTimeout> | undefined;
  readonly #waiters = new Set<() => void>();

  /** @throws Error if `endpoints` is empty. */
  constructor(endpoints: readonly string[], options: ChannelOptions = {}) {
    this.#options = options;
    this.setEndpoints(endpoints);
  }

  get endpoints(): readonly string[] {
    return this.#subchannels.map(({ endpoint }) => endpoint.text);
  }

  /** Replaces the endpoints, keeping the connections to those that remain. */
  setEndpoints(endpoints: readonly string[]): void {
    if (endpoints.length === 0) throw new Error("etcdclient: no available endpoints");
    const old = new Map(this.#subchannels.map((subchannel) => [subchannel.endpoint.text, subchannel]));
    this.#subchannels = [...new Set(endpoints)].map((text) => {
      const existing = old.get(text);
      old.delete(text);
      return (
        existing ??
        new Subchannel(parseEndpoint(text), this.#options, (subchannel) => this.#onChange(subchannel))
      );
    });
    for (const removed of old.values()) removed.close();
    this.#nextIndex = Math.floor(Math.random() * this.#subchannels.length);
    this.#startNext();
  }

  /** Dials the next endpoint that has not been started, and schedules the one after it. */
  #startNext(): void {
    clearTimeout(this.#stagger);
    const { length } = this.#subchannels;
    for (let tried = 0; tried < length && !this.#isClosed; tried++) {
      const subchannel = this.#subchannels[(this.#nextIndex + tried) % length]!;
      if (subchannel.isStarted) continue;
      subchannel.start();
      this.#stagger = setTimeout(() => this.#startNext(), staggerMs);
      this.#stagger.unref?.();
      return;
    }
  }

  #onChange(subchannel: Subchannel): void {
    if (subchannel.lastError !== undefined) this.#startNext();
    this.#wake();
  }

  get isConnected(): boolean {
    return this.#subchannels.some(({ connection }) => connection?.isUsable);
  }

  /** A current connection error in grpc-go's format, or undefined if there is none. */
  get connectError(): string | undefined {
    const text = this.#subchannels.find(({ lastError }) => lastError !== undefined)?.lastError;
    return text && `connection error: desc = ${JSON.stringify(text)}`;
  }

  /** The connection that the latest call used. */
  latest: ClientConnection | undefined;

  /**
   * Starts a call on the next ready connection, waiting for one if necessary.
   * @throws EtcdError if the deadline passes, the signal aborts or the channel closes first, or if all
   *   endpoints are abandoned.
   */
  async open(path: string, listener: StreamListener, options: CallOptions = {}): Promise<OpenCall> {
    return (
      this.openNow(path, listener, options) ??
      this.#openOn(await this.#waitForConnection(options), path, listener, options)
    );
  }

  /** Synchronous version of `open`. Returns undefined if no connection is ready. */
  openNow(path: string, listener: StreamListener, options: CallOptions = {}): OpenCall | undefined {
    const picked = this.#pick();
    return picked && this.#openOn(picked, path, listener, options);
  }

  #openOn(picked: Subchannel, path: string, listener: StreamListener, options: CallOptions): OpenCall {
    const connection = picked.connection!;
    this.latest = connection;
    const { deadlineMs, signal } = options;
    if (signal?.aborted) throw errors.contextCanceled();
    const remainingMs = deadlineMs === undefined ? undefined : deadlineMs - performance.now();
    if (remainingMs !== undefined && remainingMs <= 0) throw this.#deadlineError();
    const deadline = { timer: undefined as IoAwareTimer | undefined };
    const cleanUp = (): void => {
      deadline.timer?.cancel();
      signal?.removeEventListener("abort", onAbort);
    };
    const stream = connection.open(
      picked.headerBlocks.blockOf(path, options.metadata, timeoutText(remainingMs)),
      {
        onMessage: (message) => listener.onMessage(message),
        onEnd: (error, isUnprocessed) => {
          cleanUp();
          const isUnavailable =
            error?.code === GrpcCode.unavailable || error?.reason === "notSupportedForLearner";
          if (isUnavailable && connection.isUsable) picked.onUnavailable();
          else if (error === undefined) picked.hasServed = true;
          listener.onEnd(error, isUnprocessed);
        },
      },
    );
    stream.maxMessageBytes = this.#options.maxReceiveBytes ?? 0x7fffffff;
    const abort = (error: EtcdError, isUnprocessed = !stream.hasSentMessage): void => {
      cleanUp();
      stream.cancel();
      listener.onEnd(error, isUnprocessed);
    };
    const onAbort = (): void => abort(errors.contextCanceled());
    if (remainingMs !== undefined && remainingMs < 0x7fffffff) {
      deadline.timer = new IoAwareTimer(remainingMs, () => abort(errors.contextDeadlineExceeded()));
    }
    signal?.addEventListener("abort", onAbort, { once: true });
    return {
      send: (message, isLast) => {
        const limit = this.#options.maxSendBytes ?? 2 * 1024 * 1024;
        if (message.length > limit) abort(sendLimitError(message.length, limit), false);
        else stream.send(message, isLast);
      },
      halfClose: () => stream.halfClose(),
      cancel: () => {
        cleanUp();
        stream.cancel();
      },
      resume: () => stream.resume(),
    };
  }

  /**
   * Returns the next ready connection. One that has stopped responding is chosen only if there is no other.
   */
  #pick(): Subchannel | undefined {
    let suspect: Subchannel | undefined;
    for (let tried = 0; tried < this.#subchannels.length; tried++) {
      const subchannel = this.#subchannels[this.#nextIndex++ % this.#subchannels.length]!;
      if (!subchannel.connection?.isUsable) continue;
      if (!subchannel.connection.isSuspect) return subchannel;
      suspect = subchannel;
    }
    suspect?.onUnavailable();
    return suspect;
  }

  async #waitForConnection(options: CallOptions): Promise<Subchannel> {
    const { deadlineMs = Number.POSITIVE_INFINITY, signal } = options;
    for (;;) {
      if (this.#isClosed) throw new ConnectionClosingError();
      if (signal?.aborted) throw errors.contextCanceled();

      const found = this.#pick();
      if (found !== undefined) return found;

      if (this.#subchannels.every(({ isAbandoned }) => isAbandoned)) {
        throw new EtcdError(GrpcCode.failedPrecondition, this.connectError ?? "no connection");
      }

      const remainingMs = deadlineMs - performance.now();
      if (remainingMs <= 0) throw this.#deadlineError();
      await this.#waitForChange(Math.min(remainingMs, pollIntervalMs), signal);
    }
  }

  #deadlineError(): EtcdError {
    const cause = this.connectError;
    if (cause === undefined) return errors.contextDeadlineExceeded();
    return new EtcdError(GrpcCode.deadlineExceeded, `latest balancer error: ${cause}`);
  }

  /** Waits until a connection becomes ready or fails, for at most `timeoutMs`. */
  #waitForChange(timeoutMs: number, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve) => {
      // This timer also keeps the process alive while it waits for a server to come back.
      const timer = new IoAwareTimer(timeoutMs, () => done());
      const done = (): void => {
        timer.cancel();
        this.#waiters.delete(done);
        signal?.removeEventListener("abort", done);
        resolve();
      };
      this.#waiters.add(done);
      signal?.addEventListener("abort", done, { once: true });
    });
  }

  #wake(): void {
    for (const waiter of this.#waiters) waiter();
  }

  /** Closes all connections and fails their calls. */
  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#stagger);
    for (const subchannel of this.#subchannels) subchannel.close();
    this.#wake();
  }
}

/** Waits for the server preface, with a timeout because the listener may not be an HTTP/2 server. */
async function waitUntilReady(connection: ClientConnection): Promise<void> {
  const timer = new IoAwareTimer(connectTimeoutMs, () =>
    connection.close(new EtcdError(GrpcCode.unavailable, "error reading server preface: i/o timeout")),
  );
  try {
    await connection.ready;
  } finally {
    timer.cancel();
  }
}

/** Formats a `grpc-timeout` value: at most eight digits and a unit. */
function timeoutText(ms: number | undefined): string | undefined {
  if (ms === undefined) return undefined;
  if (ms < 1000) return `${Math.ceil(ms * 1000)}u`;
  return ms < 1e8 ? `${Math.ceil(ms)}m` : `${Math.min(99_999_999, Math.ceil(ms / 1000))}S`;
}
