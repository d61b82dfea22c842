/**
 * The HTTP client for requests to peers. Methods reject on transport errors, never because of an HTTP status.
 */
import { Buffer } from "node:buffer";
import type { Clock, Timer } from "../../../lib/clock.ts";
import type { EtcdUrl } from "../../../lib/etcd-url.ts";
import { writeHead } from "../head.ts";
import type { Http1Limits } from "../limits.ts";
import { Http1ClientConnection } from "./connection.ts";
import { aborted, dial, hostPort, type Redirect, type TlsSource } from "./dial.ts";
import type { ClientRequest, ClientResponse } from "./messages.ts";
import { bufferResponse, openResponse, type ResponseStream } from "./response-stream.ts";
import { type UploadBody, upload } from "./upload.ts";

export interface WaitOptions {
  /**
   * Covers the request and its complete response. A dial takes up to three round trips, and so has its own
   * timeout.
   */
  readonly timeoutMs: number;
  /** A longer body is an error. */
  readonly maxBodyBytes: number;
  /** Uses a new connection. */
  readonly reconnects?: boolean;
  readonly signal?: AbortSignal | undefined;
}

export interface HttpClientOptions {
  readonly clock: Clock;
  readonly limits: Http1Limits;
  readonly dialTimeoutMs: number;
  readonly tls?: TlsSource | undefined;
  /** Source address for outgoing connections; chosen by the OS if unset. */
  readonly localAddress?: string | undefined;
  readonly redirect?: Redirect | undefined;
  /** Sent with every request. */
  readonly headers?: Readonly<Record<string, string>> | undefined;
}

interface Idle {
  readonly connection: Http1ClientConnection;
  readonly timer: Timer;
}

export class HttpClient {
  readonly #options: HttpClientOptions;
  /** Idle connections by URL. */
  readonly #idle = new Map<string, Idle[]>();
  readonly #all = new Set<Http1ClientConnection>();
  #isClosed = false;

  constructor(options: HttpClientOptions) {
    this.#options = options;
  }

  /** Sends a small request and buffers the complete response. */
  async request(url: EtcdUrl, request: ClientRequest, options: WaitOptions): Promise<ClientResponse> {
    if (options.reconnects) this.forget(url);

    const { clock } = this.#options;
    let deadlineMs = clock.monotonicMs() + options.timeoutMs;
    for (;;) {
      const kept = this.#takeIdle(url);
      const dialStartMs = clock.monotonicMs();
      const connection = kept ?? (await this.#connect(url, options.signal));
      deadlineMs += clock.monotonicMs() - dialStartMs;

      try {
        const response = await this.#exchange(connection, url, request, options, deadlineMs);
        this.#release(url, connection);
        return response;
      } catch (error) {
        connection.destroy();

        // Retry only on a pooled connection, which the server may have closed just as it was reused. The
        // request may still have arrived, so one with `isOnce` is not retried.
        const wasStale = kept !== undefined && !connection.hasResponseData;
        if (!wasStale || request.isOnce) throw error;

        const isAborted = this.#isClosed || options.signal?.aborted;
        const isLate = clock.monotonicMs() >= deadlineMs;
        if (isAborted || isLate) throw error;
      }
    }
  }

  /** Sends a request with a streamed response. `timeoutMs` limits the wait for the response head. */
  async open(
    url: EtcdUrl,
    request: ClientRequest,
    options: { readonly timeoutMs: number; readonly signal: AbortSignal },
  ): Promise<ResponseStream> {
    const connection = await this.#connect(url, options.signal);
    const opening = openResponse(connection, this.#bytesOf(url, request));
    return await this.#within(opening, connection, options.timeoutMs, options.signal);
  }

  /** Sends a request with a body of unknown length. */
  async upload(url: EtcdUrl, request: ClientRequest, body: UploadBody): Promise<ClientResponse> {
    const connection = await this.#connect(url, body.signal);
    try {
      const headers = {
        ...request.headers,
        "Transfer-Encoding": "chunked",
        Connection: "close",
        ...(body.continueTimeoutMs !== undefined && { Expect: "100-continue" }),
      };
      const head = this.#bytesOf(url, { ...request, headers });
      return await upload(connection, head, body, this.#options.clock);
    } finally {
      connection.destroy();
    }
  }

  /** Closes the idle connections to `url`. */
  forget(url: EtcdUrl): void {
    for (const { connection, timer } of this.#idle.get(url.href) ?? []) {
      timer.cancel();
      connection.destroy();
    }
    this.#idle.delete(url.href);
  }

  /** Closes all connections and aborts their requests. */
  close(): void {
    this.#isClosed = true;
    for (const list of this.#idle.values()) for (const { timer } of list) timer.cancel();
    this.#idle.clear();
    for (const connection of this.#all) connection.destroy(aborted());
  }

  async #connect(url: EtcdUrl, signal: AbortSignal | undefined): Promise<Http1ClientConnection> {
    if (this.#isClosed) throw aborted();
    const { clock, dialTimeoutMs, tls, localAddress, limits, redirect } = this.#options;
    const address = redirect?.(url) ?? url;
    const socket = await dial(address, { clock, timeoutMs: dialTimeoutMs, tls, localAddress, signal });
    const connection: Http1ClientConnection = new Http1ClientConnection(socket, limits, () => {
      this.#all.delete(connection);
      this.#dropIdle(url, connection);
    });
    this.#all.add(connection);
    if (this.#isClosed) connection.destroy(aborted());
    return connection;
  }

  #exchange(
    connection: Http1ClientConnection,
    url: EtcdUrl,
    request: ClientRequest,
    options: WaitOptions,
    deadlineMs: number,
  ): Promise<ClientResponse> {
    const response = bufferResponse(connection, this.#bytesOf(url, request), options.maxBodyBytes);
    const leftMs = deadlineMs - this.#options.clock.monotonicMs();
    return this.#within(response, connection, Math.max(1, leftMs), options.signal);
  }

  /** Awaits `work`. On timeout or abort, destroys the connection, which makes `work` reject. */
  async #within<T>(
    work: Promise<T>,
    connection: Http1ClientConnection,
    timeoutMs: number,
    signal: AbortSignal | undefined,
  ): Promise<T> {
    const timer = this.#options.clock.after(timeoutMs, () => connection.destroy(new Error("i/o timeout")));
    const onAbort = (): void => connection.destroy(aborted());
    if (signal?.aborted) onAbort();
    signal?.addEventListener("abort", onAbort);
    try {
      return await work;
    } finally {
      timer.cancel();
      signal?.removeEventListener("abort", onAbort);
    }
  }

  #bytesOf(url: EtcdUrl, request: ClientRequest): Uint8Array {
    const { body } = request;
    const length = body === undefined ? {} : { "Content-Length": String(body.length) };
    const headers = { Host: hostPort(url), ...this.#options.headers, ...request.headers, ...length };
    const head = writeHead(`${request.method} ${request.path} HTTP/1.1`, headers);
    return body === undefined || body.length === 0 ? head : Buffer.concat([head, body]);
  }

  #takeIdle(url: EtcdUrl): Http1ClientConnection | undefined {
    const list = this.#idle.get(url.href);
    for (let idle = list?.pop(); idle !== undefined; idle = list?.pop()) {
      idle.timer.cancel();
      if (idle.connection.isReusable) return idle.connection;
      idle.connection.destroy();
    }
    return undefined;
  }

  #release(url: EtcdUrl, connection: Http1ClientConnection): void {
    const list = this.#idle.get(url.href) ?? [];
    const { limits, clock } = this.#options;
    if (!connection.isReusable || this.#isClosed || list.length >= limits.idleConnections) {
      connection.destroy();
      return;
    }
    const idleMs = connection.isKeptAlive ? limits.keepAliveTimeoutMs : limits.idleTimeoutMs;
    const timer = clock.after(idleMs, () => connection.destroy());
    list.push({ connection, timer });
    this.#idle.set(url.href, list);
  }

  #dropIdle(url: EtcdUrl, connection: Http1ClientConnection): void {
    const list = this.#idle.get(url.href);
    const at = list?.findIndex((idle) => idle.connection === connection) ?? -1;
    if (list === undefined || at < 0) return;
    list[at]!.timer.cancel();
    list.splice(at, 1);
    if (list.length === 0) this.#idle.delete(url.href);
  }
}
