/**
 * The server side of an HTTP/1.1 connection. Each request gets its response before the next is read.
 * node:http is not used because a paused body must not be buffered in memory, on any runtime.
 */
import { Buffer } from "node:buffer";
import type { Socket } from "node:net";
import type { Clock, Timer } from "../../lib/clock.ts";
import { pauseReading } from "../../runtime/direct-socket.ts";
import { type Account, overheadBytes } from "../../transport/admission/account.ts";
import type { HttpHeaders } from "../../transport/http.ts";
import {
  HttpError,
  headBytesOf,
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
  /** The connection closes it. */
  readonly account: Account;
  readonly limits: Http1Limits;
  readonly clock: Clock;
  readonly onRequest: (exchange: Exchange) => void;
  readonly onClosed: (connection: ServerConnection) => void;
}

export class ServerConnection implements ExchangeConnection {
  readonly remoteAddress: string;
  readonly account: Account;
  readonly #socket: Socket;
  readonly #options: ServerConnectionOptions;
  readonly #parser: HttpParser<RequestHead>;
  #exchange: Exchange | undefined;
  /** Whether the current request has been read completely. */
  #bodyEnded = false;
  /** Whether reading is paused. */
  #isHeld = false;
  /** Set while the account has paused the connection. */
  #isOverRate = false;
  /** Set while the next request waits for the client to read the previous response. */
  #awaitsDrain = false;
  #headBytes = 0;
  #chargedBytes = 0;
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
    this.account = options.account;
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
    socket.on("drain", () => (this.#awaitsDrain ? this.#next() : this.#stream?.drained()));
    socket.on("close", () => this.#onClose());
  }

  /** Starts serving. `first` holds the bytes already read from the socket. */
  start(first: Uint8Array): void {
    this.#awaitHead();
    this.#socket.resume();
    this.#onData(plain(first));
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
    this.account.close();
    this.#parser.discard();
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
    this.account.spend(1, body.length);
    if (reuse) this.#next();
    else this.#linger();
    this.#charge();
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
    pauseReading(this.#socket);
  }

  /** Resumes parsing buffered input, then resumes the socket unless parsing paused again. */
  #release(): void {
    this.#isHeld = false;
    this.#guard(() => this.#parser.resume());
    if (!this.#isHeld && !this.#isOverRate && !this.#socket.destroyed) this.#socket.resume();
    this.#charge();
  }

  /** Charges what the connection holds to its account. A Raft stream has its own limits, and must never be evicted. */
  #charge(): void {
    const socket = this.#socket;
    let bytes = this.#parser.heldBytes + socket.readableLength + socket.writableLength;
    if (this.#exchange !== undefined) bytes += this.#headBytes + this.#exchange.heldBytes;
    if (this.#stream !== undefined) bytes = 0;
    if (bytes !== this.#chargedBytes) this.account.charge(bytes - this.#chargedBytes);
    this.#chargedBytes = bytes;
  }

  /** Whether a connection without an identity has to wait for its share of the rate. */
  #mustSlowDown(): boolean {
    if (this.#isOverRate || !this.account.mustPause) return this.#isOverRate;
    this.#isOverRate = this.account.pause(() => {
      this.#isOverRate = false;
      if (this.#lingers || !this.#isHeld) this.#socket.resume();
      else if (this.#exchange === undefined) this.#next();
    });
    if (this.#isOverRate) pauseReading(this.#socket);
    return this.#isOverRate;
  }

  #onData(bytes: Uint8Array): void {
    this.#idleTimer.touch();
    this.account.spend(1 / 4, bytes.length);
    if (!this.#lingers && this.#stream !== undefined) this.destroy();
    else if (!this.#lingers) this.#guard(() => this.#parser.push(bytes));
    this.#mustSlowDown();
    this.#charge();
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
    this.#headBytes = headBytesOf(head) + overheadBytes.streamingCall;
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
    this.#awaitsDrain = this.#socket.writableNeedDrain;
    if (this.#awaitsDrain || this.#mustSlowDown()) return;
    // Yield first, so that a client that pipelines many requests cannot monopolize the event loop.
    this.#options.clock.nextIteration(() => {
      if (!this.#socket.destroyed && this.#exchange === undefined) this.#release();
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
    this.account.close();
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
