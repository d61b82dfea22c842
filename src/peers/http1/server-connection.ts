/**
 * The server side of an HTTP/1.1 connection. Each request gets its response before the next is read.
 * node:http is not used because a paused body must not be buffered in memory, on any runtime.
 */
import { Buffer } from "node:buffer";
import type { Socket } from "node:net";
import type { Clock, Timer } from "../../lib/clock.ts";
import type { HttpHeaders } from "../../transport/http.ts";
import {
  HttpError,
  parseRequestHead,
  type RequestHead,
  reasonOf,
  writeHead,
} from "../../transport/http1/head.ts";
import { HttpParser } from "../../transport/http1/parser.ts";
import { Exchange, type ExchangeConnection, type OutgoingStream } from "./exchange.ts";
import { IdleTimer } from "./idle-timer.ts";
import type { Http1Limits } from "./limits.ts";
import { plain } from "./messages.ts";

export interface ServerConnectionOptions {
  readonly socket: Socket;
  readonly remoteAddress: string;
  readonly limits: Http1Limits;
  readonly clock: Clock;
  readonly onRequest: (exchange: Exchange) => void;
  readonly onClosed: (connection: ServerConnection) => void;
}

export class ServerConnection implements ExchangeConnection {
  readonly remoteAddress: string;
  readonly #socket: Socket;
  readonly #options: ServerConnectionOptions;
  readonly #parser: HttpParser<RequestHead>;
  #exchange: Exchange | undefined;
  /** Whether the current request has been read completely. */
  #bodyEnded = false;
  /** Whether reading is paused. */
  #isHeld = false;
  #stream: StreamResponse | undefined;
  #timer: Timer | undefined;
  /** Idle timeout, active while a body is being read. */
  readonly #idleTimer: IdleTimer;
  /** Whether the client waits with the body. `100 Continue` is sent only when a handler reads the body. */
  #owesContinue = false;
  #lingers = false;
  #closing = false;

  constructor(options: ServerConnectionOptions) {
    this.#options = options;
    this.#socket = options.socket;
    this.remoteAddress = options.remoteAddress;
    this.#parser = new HttpParser(parseRequestHead, options.limits, {
      onHead: (head) => this.#onHead(head),
      onBody: (bytes) => this.#exchange?.bodyData(bytes),
      onEnd: (trailers) => this.#onBodyEnd(trailers),
    });
    this.#idleTimer = new IdleTimer(options.clock, options.limits.bodyTimeoutMs, () => this.destroy());
    const { socket } = options;
    socket.on("data", (bytes: Buffer) => this.#onData(plain(bytes)));
    socket.on("end", () => this.#onEnd());
    socket.on("error", () => {});
    socket.on("drain", () => this.#stream?.drained());
    socket.on("close", () => this.#onClose());
  }

  /** Starts serving. `first` holds the bytes already read from the socket. */
  start(first: Uint8Array): void {
    this.#awaitHead();
    this.#onData(plain(first));
    this.#socket.resume();
  }

  /** Whether no request is in progress. */
  get isIdle(): boolean {
    return this.#exchange === undefined && this.#parser.isIdle;
  }

  /** The path of the request in progress, if there is one. */
  get path(): string | undefined {
    return this.#exchange?.path;
  }

  /** Whether the connection carries a streamed response that has not ended. */
  get isStreaming(): boolean {
    return this.#stream !== undefined && this.#socket.writable;
  }

  /** Closes after the current response, or immediately if idle. */
  close(): void {
    this.#closing = true;
    if (this.isIdle) this.destroy();
  }

  destroy(): void {
    this.#socket.destroy();
  }

  resumeBody(): void {
    if (this.#bodyEnded || this.#lingers || this.#socket.destroyed) return;
    if (this.#owesContinue) this.#socket.write("HTTP/1.1 100 Continue\r\n\r\n");
    this.#owesContinue = false;
    this.#awaitBody();
    this.#release();
  }

  pauseBody(): void {
    this.#idleTimer.stop();
    this.#hold();
  }

  respond(status: number, headers: Readonly<Record<string, string>>, body: Uint8Array): void {
    if (this.#socket.destroyed) return;
    const exchange = this.#exchange;
    const reuse = this.#bodyEnded && !this.#closing && exchange?.head.keepAlive === true;
    const all: Record<string, string> = {
      ...headers,
      Date: new Date(this.#options.clock.wallMs()).toUTCString(),
    };
    if (status !== 204) all["Content-Length"] = String(body.length);
    if (!reuse) all["Connection"] = "close";
    const head = writeHead(`HTTP/1.1 ${status} ${reasonOf(status)}`, all);
    this.#socket.write(body.length === 0 || status === 204 ? head : Buffer.concat([head, body]));
    this.#exchange = undefined;
    if (reuse) this.#next();
    else this.#linger();
  }

  respondWithStream(status: number, headers: Readonly<Record<string, string>>): OutgoingStream {
    const date = new Date(this.#options.clock.wallMs()).toUTCString();
    const all = { ...headers, Date: date, "Transfer-Encoding": "chunked" };
    this.#stream = new StreamResponse(this.#socket);
    if (!this.#socket.destroyed) {
      this.#socket.write(writeHead(`HTTP/1.1 ${status} ${reasonOf(status)}`, all));
      // No more data is expected, but the socket must keep reading to detect that the client has closed it.
      this.#socket.resume();
    }
    return this.#stream;
  }

  #hold(): void {
    this.#isHeld = true;
    this.#parser.stop();
    this.#socket.pause();
  }

  /** Resumes parsing buffered input, then resumes the socket unless parsing paused again. */
  #release(): void {
    this.#isHeld = false;
    this.#guard(() => this.#parser.resume());
    if (!this.#isHeld && !this.#socket.destroyed) this.#socket.resume();
  }

  #onData(bytes: Uint8Array): void {
    this.#idleTimer.touch();
    if (this.#lingers) return;
    if (this.#stream !== undefined) {
      this.destroy();
      return;
    }
    this.#guard(() => this.#parser.push(bytes));
  }

  #onEnd(): void {
    if (this.#lingers || this.#stream !== undefined) this.destroy();
    else this.#guard(() => this.#parser.end());
    if (this.isIdle) this.destroy();
  }

  #guard(read: () => void): void {
    try {
      read();
    } catch (error) {
      if (!(error instanceof HttpError)) throw error;
      this.#malformed(error);
    }
  }

  #onHead(head: RequestHead): void {
    this.#timer?.cancel();
    this.#exchange = new Exchange(head, this);
    if (head.body === 0) return;
    // The body stays paused until a handler consumes it.
    this.#hold();
    this.#owesContinue = head.headers.get("expect")?.toLowerCase() === "100-continue";
    this.#options.onRequest(this.#exchange);
  }

  #onBodyEnd(trailers: HttpHeaders): void {
    const exchange = this.#exchange;
    this.#bodyEnded = true;
    this.#hold();
    this.#timer?.cancel();
    this.#idleTimer.stop();
    if (exchange === undefined) return;
    exchange.bodyEnd(trailers);
    if (exchange.head.body === 0) this.#options.onRequest(exchange);
  }

  #malformed(error: HttpError): void {
    this.#exchange?.bodyFailed(error);
    this.#exchange = undefined;
    if (!this.#socket.writable || this.#stream !== undefined) {
      this.destroy();
      return;
    }
    this.#socket.write(writeHead("HTTP/1.1 400 Bad Request", { Connection: "close", "Content-Length": "0" }));
    this.#linger();
  }

  /** Moves on to the next request once the current one is read and its response is sent. */
  #next(): void {
    this.#bodyEnded = false;
    this.#awaitHead();
    // Yield first, so that a client that pipelines many requests cannot monopolize the event loop.
    this.#options.clock.nextTurn(() => {
      if (!this.#socket.destroyed) this.#release();
    });
  }

  /** Lingering close: discards further input for a while, so that the client receives the response. */
  #linger(): void {
    this.#lingers = true;
    this.#timer?.cancel();
    this.#idleTimer.stop();
    this.#socket.end();
    this.#socket.resume();
    this.#timer = this.#options.clock.after(this.#options.limits.lingerMs, () => this.destroy());
  }

  #awaitHead(): void {
    this.#timer?.cancel();
    this.#timer = this.#options.clock.after(this.#options.limits.headTimeoutMs, () => this.destroy());
  }

  #awaitBody(): void {
    this.#timer?.cancel();
    this.#idleTimer.start();
  }

  #onClose(): void {
    this.#timer?.cancel();
    this.#idleTimer.stop();
    this.#exchange?.bodyFailed(new HttpError("the connection was closed"));
    this.#exchange = undefined;
    this.#stream?.closed();
    this.#options.onClosed(this);
  }
}

class StreamResponse implements OutgoingStream {
  readonly #socket: Socket;
  #onDrain: (() => void) | undefined;
  #onClose: (() => void) | undefined;
  #isClosed = false;

  constructor(socket: Socket) {
    this.#socket = socket;
  }

  get waitingBytes(): number {
    return this.#socket.writableLength;
  }

  write(bytes: Uint8Array): boolean {
    return this.#socket.destroyed || this.#socket.write(bytes);
  }

  onDrain(callback: () => void): void {
    this.#onDrain = callback;
  }

  onClose(callback: () => void): void {
    this.#onClose = callback;
    if (this.#isClosed || this.#socket.destroyed) queueMicrotask(() => this.closed());
  }

  end(): void {
    if (!this.#socket.destroyed) this.#socket.end("0\r\n\r\n");
  }

  destroy(): void {
    this.#socket.destroy();
  }

  drained(): void {
    this.#onDrain?.();
  }

  closed(): void {
    this.#isClosed = true;
    const callback = this.#onClose;
    this.#onClose = undefined;
    callback?.();
  }
}
