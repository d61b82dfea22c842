/**
 * The channel for browsers. A page cannot see connections, so it uses probe requests instead: an endpoint
 * receives calls only after it has responded to one, and loses its calls when it fails to respond.
 */
import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import { timerMsMax } from "../../lib/sleep.ts";
import type { CallChannel, CallOptions, ChannelListener, OpenCall, StreamListener } from "../call-channel.ts";
import { ConnectionClosingError } from "../client-error.ts";
import { range } from "../methods/kv.ts";
import { watch } from "../methods/watch.ts";
import { pause, remainingMs } from "../waiting.ts";
import { grpcWebResponses, NetworkError, type WebRequest } from "./grpc-web.ts";
import { WatchCalls } from "./watch-calls.ts";
import { WatchSocket } from "./watch-socket.ts";

/** An endpoint is probed after this much silence: following a request, or with only watches open. */
const probeAfterMs = { request: 1_000, idle: 5_000 } as const;
/** The time limit of a probe. Without another endpoint to fail over to, it is better to keep waiting. */
const probeTimeoutMs = { several: 5_000, single: 10_000 } as const;
const pollIntervalMs = 500;

class WebEndpoint {
  readonly url: string;
  readonly calls = new Set<WebCall>();
  isReady = false;
  /** Whether the endpoint has been silent and its probe has had no response yet. */
  isSuspect = false;
  lastError: string | undefined;
  readonly #onChange: ChannelListener;
  #lastReadMs = 0;
  /** When the first request since the last response was sent. */
  #unansweredSinceMs: number | undefined;
  /** Browsers delay a handshake by up to 5 s after repeated failures, so a failure is remembered. */
  #hasWebSockets = true;

  constructor(url: string, onChange: ChannelListener) {
    this.url = url;
    this.#onChange = onChange;
  }

  /** Opens a Watch stream: a WebSocket if possible, and otherwise gRPC-web calls. */
  async openWatches(request: WebRequest): Promise<WatchSocket | WatchCalls> {
    const socket = this.#hasWebSockets ? await WatchSocket.open(request) : undefined;
    if (socket !== undefined) return socket;

    if (!request.signal.aborted) this.#hasWebSockets = false;
    return new WatchCalls(request);
  }

  onRequest(): void {
    this.#unansweredSinceMs ??= performance.now();
  }

  /** Records the outcome of a request: a message, a status, or a `NetworkError`. */
  onResponse(error?: EtcdError): void {
    if (error instanceof NetworkError) {
      // A handshake may have failed only because of this outage.
      this.#hasWebSockets = true;
      this.isReady = false;
      this.lastError = error.message;
      this.#onChange(error);
      return;
    }
    this.#lastReadMs = performance.now();
    this.#unansweredSinceMs = undefined;
    // A WebSocket cannot carry the header that makes the server end it.
    if (error?.reason === "noLeader") for (const call of this.calls) call.onNoLeader(error);
  }

  /** Probes the endpoint whenever its state is in doubt, until `closed` aborts. */
  async monitor(timeoutMs: number, closed: AbortSignal): Promise<void> {
    while (!closed.aborted) {
      const now = performance.now();
      const isSilent =
        now - (this.#unansweredSinceMs ?? now) >= probeAfterMs.request ||
        (this.calls.size > 0 && now - this.#lastReadMs >= probeAfterMs.idle);
      if (!this.isReady || isSilent) {
        this.isSuspect = true;
        await this.#probe(timeoutMs, closed);
        this.isSuspect = false;
        if (this.isReady) this.#onChange();
      }
      await pause(pollIntervalMs, closed);
    }
  }

  /** Sends a Range without a key, which a member with a leader rejects before it checks any credentials. */
  async #probe(timeoutMs: number, signal: AbortSignal): Promise<void> {
    const startedMs = performance.now();
    const headers = [["hasleader", "true"]] as const;
    const request = { url: this.url, path: range.path, headers, timeoutMs, signal };
    let error: EtcdError | undefined;
    try {
      for await (const _ of grpcWebResponses(request, new Uint8Array(0)));
    } catch (cause) {
      error = EtcdError.from(cause);
    }
    // Other responses prove that the endpoint is alive, and the probe may have been queued behind them.
    if (error instanceof NetworkError && this.#lastReadMs > startedMs) return;
    this.onResponse(error);
    if (error instanceof NetworkError) for (const call of this.calls) call.end(error);
    else {
      this.isReady = true;
      this.lastError = undefined;
    }
  }
}

/** One call. It starts with its first request. Only a watch can send further ones. */
class WebCall implements OpenCall {
  readonly #endpoint: WebEndpoint;
  readonly #listener: StreamListener;
  readonly #request: WebRequest;
  readonly #ended = new AbortController();
  #watches: WatchSocket | WatchCalls | undefined;
  /** The requests that were sent before `#watches` was ready. */
  readonly #requests: Uint8Array[] = [];
  #onResume: (() => void) | undefined;

  constructor(endpoint: WebEndpoint, path: string, listener: StreamListener, options: CallOptions) {
    const { metadata = [], deadlineMs, signal } = options;
    const leftMs = remainingMs(deadlineMs);
    this.#endpoint = endpoint;
    this.#listener = listener;
    this.#request = {
      url: endpoint.url,
      path,
      // The server's CORS response does not allow the remaining header, client-api-version.
      headers: metadata.filter(([name]) => name === "token" || name === "hasleader"),
      // The call's own timer must expire first, so that its timeout is not taken for a network failure.
      timeoutMs: leftMs < 1e7 ? Math.ceil(leftMs) + pollIntervalMs : undefined,
      signal: this.#ended.signal,
    };
    const onAbort = (): void => this.end(errors.contextCanceled());
    const onDeadline = (): void => this.end(errors.contextDeadlineExceeded());
    const timer = leftMs <= timerMsMax ? setTimeout(onDeadline, Math.ceil(leftMs)) : undefined;
    signal?.addEventListener("abort", onAbort);
    endpoint.calls.add(this);
    this.#ended.signal.addEventListener("abort", () => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", onAbort);
      endpoint.calls.delete(this);
      this.resume();
    });
  }

  send(message: Uint8Array): void {
    if (this.#ended.signal.aborted) return;
    this.#endpoint.onRequest();
    if (this.#watches !== undefined) this.#watches.send(message);
    else if (this.#requests.push(message) === 1) void this.#run(message);
  }

  halfClose(): void {}

  cancel(): void {
    this.#ended.abort();
  }

  resume(): void {
    this.#onResume?.();
  }

  onNoLeader(error: EtcdError): void {
    if (this.#watches && this.#request.headers.some(([name]) => name === "hasleader")) this.end(error);
  }

  end(error: EtcdError | undefined): void {
    if (this.#ended.signal.aborted) return;
    this.cancel();
    this.#listener.onEnd(error, false);
  }

  async #run(message: Uint8Array): Promise<void> {
    const request = this.#request;
    const { signal } = this.#ended;
    let error: EtcdError | undefined;
    try {
      if (request.path === watch.path) {
        this.#watches = await this.#endpoint.openWatches(request);
        for (const waiting of this.#requests.splice(0)) this.#watches.send(waiting);
      }
      for await (const response of this.#watches?.responses() ?? grpcWebResponses(request, message)) {
        if (signal.aborted) return;
        this.#endpoint.onResponse();
        if (this.#listener.onMessage(response)) continue;
        await new Promise<void>((resolve) => {
          this.#onResume = resolve;
        });
      }
    } catch (cause) {
      error = EtcdError.from(cause);
    }
    if (signal.aborted) return;
    this.#endpoint.onResponse(error);
    this.end(error);
  }
}

export class WebChannel implements CallChannel {
  readonly endpoints: readonly string[];
  latest: CallChannel["latest"];
  readonly #members: readonly WebEndpoint[];
  readonly #closed = new AbortController();
  #nextIndex = 0;
  /** Resolves when an endpoint has changed its state or the channel has closed. */
  #changed = Promise.withResolvers<void>();

  /** `urls` are base URLs without a trailing slash. */
  constructor(urls: readonly string[], onChange: ChannelListener = () => {}) {
    this.endpoints = urls;
    const onMemberChange: ChannelListener = (error) => {
      this.#wake();
      onChange(error);
    };
    this.#members = urls.map((url) => new WebEndpoint(url, onMemberChange));
    const timeoutMs = urls.length > 1 ? probeTimeoutMs.several : probeTimeoutMs.single;
    for (const member of this.#members) void member.monitor(timeoutMs, this.#closed.signal);
  }

  get isConnected(): boolean {
    return this.#members.some(({ isReady }) => isReady);
  }

  get connectError(): string | undefined {
    return this.#members.find(({ lastError }) => lastError !== undefined)?.lastError;
  }

  async open(path: string, listener: StreamListener, options: CallOptions = {}): Promise<OpenCall> {
    for (;;) {
      const call = this.openNow(path, listener, options);
      if (call !== undefined) return call;
      await pause(remainingMs(options.deadlineMs), options.signal, this.#changed.promise);
    }
  }

  openNow(path: string, listener: StreamListener, options: CallOptions = {}): OpenCall | undefined {
    if (this.#closed.signal.aborted) throw new ConnectionClosingError();
    if (options.signal?.aborted) throw errors.contextCanceled();
    if (remainingMs(options.deadlineMs) <= 0) throw errors.contextDeadlineExceeded();
    const ready = this.#members.filter(({ isReady }) => isReady);
    if (ready.length === 0) return undefined;
    const responsive = ready.filter(({ isSuspect }) => !isSuspect);
    const candidates = responsive.length > 0 ? responsive : ready;
    return new WebCall(candidates[this.#nextIndex++ % candidates.length]!, path, listener, options);
  }

  setEndpoints(): void {
    throw new EtcdError(GrpcCode.unimplemented, "the endpoints of a browser client cannot be changed");
  }

  close(): void {
    this.#closed.abort();
    for (const { calls } of this.#members) for (const call of calls) call.end(new ConnectionClosingError());
    this.#wake();
  }

  #wake(): void {
    this.#changed.resolve();
    this.#changed = Promise.withResolvers();
  }
}
