import type { ServerResponse } from "node:http";
import type { UnsentBytes } from "../http2/unsent-bytes.ts";
import type { ResponseSink } from "./respond.ts";

export interface Http1ResponseOptions {
  /** Bytes that may be buffered in the socket before `write` applies backpressure. */
  readonly highWaterBytes: number;
  readonly unsent: UnsentBytes;
  /** Whether to close the connection after this response. Called when the response head is built. */
  readonly isLast: () => boolean;
}

/** Sends a `Response` over HTTP/1.1. */
export class Http1Response implements ResponseSink {
  readonly #outgoing: ServerResponse;
  readonly #options: Http1ResponseOptions;
  #writable: (() => void) | undefined = undefined;

  constructor(outgoing: ServerResponse, options: Http1ResponseOptions) {
    this.#outgoing = outgoing;
    this.#options = options;
    const wake = (): void => {
      const writable = this.#writable;
      this.#writable = undefined;
      writable?.();
    };
    outgoing.on("drain", wake);
    outgoing.on("close", wake);
    outgoing.on("error", () => {});
  }

  get isClosed(): boolean {
    return this.#outgoing.destroyed || this.#outgoing.socket?.destroyed === true;
  }

  /** Whether the response carried `Connection: close`. */
  get wasLast(): boolean {
    return this.#outgoing.getHeader("connection") === "close";
  }

  writeHead(status: number, headers: Headers, hasBody: boolean): void {
    if (this.#options.isLast()) this.#outgoing.setHeader("connection", "close");
    const cookies = headers.getSetCookie();
    for (const [name, value] of headers) {
      if (name !== "set-cookie") this.#outgoing.setHeader(name, value);
    }
    if (cookies.length > 0) this.#outgoing.setHeader("set-cookie", cookies);
    this.#outgoing.statusCode = status;
    if (!hasBody) this.#outgoing.end();
  }

  flush(): void {
    if (!this.#outgoing.headersSent && !this.isClosed) this.#outgoing.flushHeaders();
  }

  write(bytes: Uint8Array): Promise<void> | undefined {
    const hasCapacity = this.#corked(() => this.#outgoing.write(bytes));
    if (hasCapacity || this.isClosed || this.#outgoing.writableLength < this.#options.highWaterBytes)
      return undefined;
    return new Promise((resolve) => {
      this.#writable = resolve;
    });
  }

  end(last?: Uint8Array): void {
    this.#corked(() => {
      // As in etcd, a response without a Content-Length is chunked even if the entire body is available.
      if (last !== undefined) this.#outgoing.write(last);
      this.#outgoing.end();
    });
  }

  /**
   * Runs `write` with the socket corked. Otherwise Bun sends the head, chunk sizes and chunks in separate
   * packets.
   */
  #corked<Result>(write: () => Result): Result {
    const { socket } = this.#outgoing;
    socket?.cork();
    const result = write();
    socket?.uncork();
    this.#options.unsent.count();
    return result;
  }

  abort(): void {
    this.#outgoing.destroy();
  }
}
