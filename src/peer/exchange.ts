/** One request and its response, as seen by a handler. */
import { Buffer } from "node:buffer";
import { concatBytes } from "../lib/bytes.ts";
import { overheadBytes } from "../transport/admission/account.ts";
import { CompleteResponse, type HeaderFields, type HttpRequest, PreparedHead } from "../transport/http.ts";
import { HttpError } from "../transport/http1/head.ts";
import type { Http1Connection } from "../transport/http1/server/connection.ts";
import type { IdleTimer } from "../transport/timers/idle-timer.ts";

/** A response body of unbounded length. */
export interface OutgoingStream {
  /**
   * Writes body bytes that are already chunk-encoded (see `sealChunk`). If it returns false, wait for
   * `onDrain` before writing more.
   */
  write(bytes: Uint8Array): boolean;
  /**
   * Bytes written but not yet accepted by the kernel. At 0, the caller may reuse the arrays that it has
   * written.
   */
  readonly waitingBytes: number;
  onDrain(callback: () => void): void;
  /** Calls `callback` once when the connection closes, asynchronously if it is already closed. */
  onClose(callback: () => void): void;
  /** Completes the response and closes the connection. */
  end(): void;
  destroy(): void;
}

/** Bytes reserved before a chunk's data for its size line; see `sealChunk`. */
export const chunkHeadBytes = 10;
export const chunkTailBytes = 2;

/**
 * Encodes the first `length` bytes of `buffer` in place as one HTTP chunk. The data lies between their first
 * `chunkHeadBytes` and their last `chunkTailBytes`.
 */
export function sealChunk(buffer: Buffer, length: number): void {
  const size = length - chunkHeadBytes - chunkTailBytes;
  for (let at = 0; at < 8; at++) buffer[at] = "0123456789abcdef".charCodeAt((size >>> (28 - 4 * at)) & 15);
  buffer[8] = buffer[length - 2] = 0x0d;
  buffer[9] = buffer[length - 1] = 0x0a;
}

export interface ExchangeOptions {
  readonly request: HttpRequest;
  readonly connection: Http1Connection;
  /** The client's `ip:port`. */
  readonly remoteAddress: string;
  /** Closes the connection. It runs only while the handler waits for more of the body. */
  readonly bodyTimer: IdleTimer;
  readonly send: (response: CompleteResponse) => void;
}

export class Exchange {
  readonly request: HttpRequest;
  readonly method: string;
  readonly path: string;
  readonly remoteAddress: string;
  readonly #options: ExchangeOptions;
  #heldBytes = 0;

  constructor(options: ExchangeOptions) {
    this.#options = options;
    this.request = options.request;
    this.method = options.request.method;
    this.path = options.request.path;
    this.remoteAddress = options.remoteAddress;
  }

  /** Returns a header by its lower-case name; empty if it is missing. */
  header(name: string): string {
    return this.request.headers.get(name) ?? "";
  }

  /**
   * Resolves to the next chunk of the body, or to undefined at its end. Rejects if the connection closes or
   * stalls.
   */
  async read(): Promise<Uint8Array | undefined> {
    const { bodyTimer } = this.#options;
    bodyTimer.start();
    try {
      return await this.request.body.read();
    } finally {
      bodyTimer.stop();
    }
  }

  /** Charges a chunk that the handler keeps to the connection, until the response is sent. */
  hold(chunk: Uint8Array): void {
    const bytes = chunk.length + overheadBytes.chunk;
    this.#heldBytes += bytes;
    this.#options.connection.account.charge(bytes);
  }

  /** Reads the complete body. Rejects with `BodyTooLargeError`, or as `read` does. */
  async readBody(maxBytes: number): Promise<Uint8Array> {
    const chunks: Uint8Array[] = [];
    let bytes = 0;
    for (let chunk = await this.read(); chunk !== undefined; chunk = await this.read()) {
      bytes += chunk.length;
      if (bytes > maxBytes) throw new BodyTooLargeError("request body too large");
      this.hold(chunk);
      chunks.push(chunk);
    }
    return concatBytes(chunks);
  }

  /** Sends the response. Ignored if a response was already sent or the connection is closed. */
  respond(status: number, headers: HeaderFields = {}, body: Uint8Array | string = ""): void {
    const { connection, send } = this.#options;
    connection.account.charge(-this.#heldBytes);
    this.#heldBytes = 0;
    const bytes = typeof body === "string" ? Buffer.from(body) : body;
    send(new CompleteResponse(new PreparedHead(status, headers), [bytes]));
  }

  /** Sends an error response in the format of Go's http.Error. */
  sendError(status: number, text: string, headers: HeaderFields = {}): void {
    const plain = { "Content-Type": "text/plain; charset=utf-8", "X-Content-Type-Options": "nosniff" };
    this.respond(status, { ...headers, ...plain }, `${text}\n`);
  }

  /** Responds with 405 and returns false unless the request uses `method`. */
  allows(method: string): boolean {
    if (this.method === method) return true;
    this.sendError(405, "Method Not Allowed", { Allow: method });
    return false;
  }

  /**
   * Starts a streamed response. Its output is not charged to the connection, because a stream has its own
   * limits.
   */
  stream(status: number, headers: HeaderFields): OutgoingStream {
    const socket = this.#options.connection.takeOver(status, headers);
    return {
      get waitingBytes() {
        return socket.writableLength;
      },
      write: (bytes) => socket.destroyed || socket.write(bytes),
      onDrain: (callback) => void socket.on("drain", callback),
      onClose: (callback) =>
        socket.destroyed ? queueMicrotask(callback) : void socket.once("close", callback),
      end: () => void (socket.destroyed || socket.end("0\r\n\r\n")),
      destroy: () => this.destroy(),
    };
  }

  destroy(): void {
    this.#options.connection.destroy();
  }
}

export class BodyTooLargeError extends HttpError {}
