/** The client side of an HTTP/1.1 connection. Carries one request at a time. */
import type { Buffer } from "node:buffer";
import type { Socket } from "node:net";
import { HttpError, parseResponseHead, type ResponseHead } from "../head.ts";
import type { Http1Limits } from "../limits.ts";
import { HttpParser } from "../parser.ts";
import { plain } from "./messages.ts";

/** Receives a response. Exactly one of `end` and `fail` is called, and nothing after it. */
export interface ResponseReceiver {
  /** Called for each 1xx response. */
  interim?(): void;
  head(head: ResponseHead): void;
  body(bytes: Uint8Array): void;
  end(): void;
  fail(error: Error): void;
}

export class Http1ClientConnection {
  readonly #socket: Socket;
  readonly #parser: HttpParser<ResponseHead>;
  readonly #onClosed: () => void;
  #receiver: ResponseReceiver | undefined;
  #head: ResponseHead | undefined;
  #onDrain: (() => void) | undefined;
  #reusable = true;
  /** Whether any byte of the current response has arrived. */
  hasResponseData = false;
  /** Whether the server has announced that it keeps this connection open while it is idle. */
  isKeptAlive = false;

  /** `onClosed` is called once, even if the connection was idle. */
  constructor(socket: Socket, limits: Http1Limits, onClosed: () => void) {
    this.#socket = socket;
    this.#onClosed = onClosed;
    this.#parser = new HttpParser(parseResponseHead, limits, {
      onHead: (head) => this.#onHead(head),
      onBody: (bytes) => this.#receiver?.body(bytes),
      onEnd: () => this.#onEnd(),
    });
    socket.on("data", (bytes: Buffer) => this.#onData(bytes));
    socket.on("end", () => this.#onSocketEnd());
    socket.on("error", (error) => this.#fail(error));
    socket.on("drain", () => {
      const callback = this.#onDrain;
      this.#onDrain = undefined;
      callback?.();
    });
    socket.on("close", () => {
      this.#fail(new HttpError("EOF"));
      this.#onClosed();
    });
  }

  /**
   * Whether the connection can carry another request: the last response is complete and neither side has
   * closed it.
   */
  get isReusable(): boolean {
    return this.#reusable && this.#receiver === undefined && !this.#socket.destroyed;
  }

  /** Bytes written but not yet accepted by the kernel. */
  get waitingBytes(): number {
    return this.#socket.writableLength;
  }

  /** Starts a request. `bytes` holds the head and possibly the body. */
  begin(bytes: Uint8Array, receiver: ResponseReceiver): void {
    this.#receiver = receiver;
    this.#head = undefined;
    this.hasResponseData = false;
    this.#socket.resume();
    this.write(bytes);
  }

  /** Returns false if the socket's buffer is full; `callback` is then called when it drains. */
  write(bytes: Uint8Array, callback?: () => void): boolean {
    if (this.#socket.destroyed) return true;
    const hasCapacity = this.#socket.write(bytes);
    if (!hasCapacity) this.#onDrain = callback;
    return hasCapacity;
  }

  pause(): void {
    this.#parser.stop();
    this.#socket.pause();
  }

  resume(): void {
    this.#guard(() => this.#parser.resume());
    if (!this.#socket.destroyed) this.#socket.resume();
  }

  destroy(error?: Error): void {
    if (error !== undefined) this.#fail(error);
    this.#reusable = false;
    this.#socket.destroy();
  }

  #onData(bytes: Buffer): void {
    if (this.#receiver === undefined) {
      // Unsolicited data, or a response to a request that was abandoned.
      this.destroy();
      return;
    }
    this.hasResponseData = true;
    this.#guard(() => this.#parser.push(plain(bytes)));
  }

  #onSocketEnd(): void {
    this.#reusable = false;
    if (this.#receiver !== undefined) this.#guard(() => this.#parser.end());
    this.#fail(new HttpError("EOF"));
    this.#socket.destroy();
  }

  #guard(read: () => void): void {
    try {
      read();
    } catch (error) {
      if (!(error instanceof HttpError)) throw error;
      this.destroy(error);
    }
  }

  #onHead(head: ResponseHead): void {
    if (head.status === 101) throw new HttpError("unexpected 101 response");
    this.#head = head;
    this.isKeptAlive ||= head.headers.has("keep-alive");
    if (head.status >= 200) this.#receiver?.head(head);
    else this.#receiver?.interim?.();
  }

  #onEnd(): void {
    // An interim (1xx) response; the final one follows.
    if (this.#head !== undefined && this.#head.status < 200) return;
    if (this.#head?.keepAlive !== true) this.#reusable = false;
    const receiver = this.#receiver;
    this.#receiver = undefined;
    receiver?.end();
  }

  #fail(error: Error): void {
    const receiver = this.#receiver;
    this.#receiver = undefined;
    this.#reusable = false;
    receiver?.fail(error);
  }
}
