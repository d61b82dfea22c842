/** One request and its response, as seen by a handler. */
import { Buffer } from "node:buffer";
import { concatBytes } from "../../lib/bytes.ts";
import { overheadBytes } from "../../transport/admission/account.ts";
import type { HttpHeaders } from "../../transport/http.ts";
import { HttpError, type RequestHead } from "../../transport/http1/head.ts";

/** Receives a request body. Exactly one of `end` and `fail` is called, and nothing after it. */
export interface BodyConsumer {
  data(bytes: Uint8Array): void;
  end(trailers: HttpHeaders): void;
  fail(error: Error): void;
}

/** The connection operations that an exchange uses. */
export interface ExchangeConnection {
  readonly remoteAddress: string;
  /** Starts or resumes reading the request body. */
  resumeBody(): void;
  pauseBody(): void;
  respond(status: number, headers: Readonly<Record<string, string>>, body: Uint8Array): void;
  respondWithStream(status: number, headers: Readonly<Record<string, string>>): OutgoingStream;
  destroy(): void;
}

/** A response body of unbounded length. */
export interface OutgoingStream {
  /**
   * Writes body bytes that are already chunk-encoded (see `sealChunk`). If it returns false, wait for
   * `onDrain` before writing more.
   */
  write(bytes: Uint8Array): boolean;
  /** Bytes written but not yet accepted by the kernel. At 0, the caller may reuse the arrays that it has written. */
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

export class Exchange {
  readonly head: RequestHead;
  /** The memory of the body that the handler has buffered. It is charged to the connection. */
  heldBytes = 0;
  readonly #connection: ExchangeConnection;
  #consumer: BodyConsumer | undefined;
  #outcome: { trailers: HttpHeaders } | { error: Error } | undefined;
  #hasResponded = false;

  constructor(head: RequestHead, connection: ExchangeConnection) {
    this.head = head;
    this.#connection = connection;
  }

  get method(): string {
    return this.head.method;
  }
  get path(): string {
    return this.head.path;
  }
  /** The client's `ip:port`. */
  get remoteAddress(): string {
    return this.#connection.remoteAddress;
  }
  get hasResponded(): boolean {
    return this.#hasResponded;
  }

  /** Returns a header by its lower-case name; empty if it is missing. */
  header(name: string): string {
    return this.head.headers.get(name) ?? "";
  }

  /** Starts reading the body. */
  consume(consumer: BodyConsumer): void {
    this.#consumer = consumer;
    if (this.#outcome !== undefined) this.#notify(consumer);
    else this.#connection.resumeBody();
  }

  pause(): void {
    this.#connection.pauseBody();
  }

  resume(): void {
    this.#connection.resumeBody();
  }

  /**
   * Reads the complete body. Rejects with `BodyTooLargeError`, or with the error that closed
   * the connection.
   */
  readBody(maxBytes: number): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      const parts: Uint8Array[] = [];
      let bytes = 0;
      this.consume({
        data: (part) => {
          bytes += part.length;
          this.heldBytes += part.length + overheadBytes.chunk;
          if (bytes > maxBytes) {
            this.#consumer = undefined;
            reject(new BodyTooLargeError("request body too large"));
          } else parts.push(part);
        },
        end: () => resolve(concatBytes(parts)),
        fail: reject,
      });
    });
  }

  /** Sends the response. Ignored if a response was already sent or the connection is closed. */
  respond(
    status: number,
    headers: Readonly<Record<string, string>> = {},
    body: Uint8Array | string = "",
  ): void {
    if (this.#hasResponded) return;
    this.#hasResponded = true;
    this.#consumer = undefined;
    this.#connection.respond(status, headers, typeof body === "string" ? Buffer.from(body) : body);
  }

  /** Sends an error response in the format of Go's http.Error. */
  sendError(status: number, text: string, headers: Readonly<Record<string, string>> = {}): void {
    const plain = { "Content-Type": "text/plain; charset=utf-8", "X-Content-Type-Options": "nosniff" };
    this.respond(status, { ...headers, ...plain }, `${text}\n`);
  }

  /** Responds with 405 and returns false unless the request uses `method`. */
  allows(method: string): boolean {
    if (this.method === method) return true;
    this.sendError(405, "Method Not Allowed", { Allow: method });
    return false;
  }

  /** Starts a streamed response. */
  stream(status: number, headers: Readonly<Record<string, string>>): OutgoingStream {
    this.#hasResponded = true;
    this.#consumer = undefined;
    return this.#connection.respondWithStream(status, headers);
  }

  destroy(): void {
    this.#hasResponded = true;
    this.#connection.destroy();
  }

  // The following methods are called by the connection.

  bodyData(bytes: Uint8Array): void {
    this.#consumer?.data(bytes);
  }

  bodyEnd(trailers: HttpHeaders): void {
    this.#finish({ trailers });
  }

  bodyFailed(error: Error): void {
    this.#hasResponded = true;
    this.#finish({ error });
  }

  #finish(outcome: { trailers: HttpHeaders } | { error: Error }): void {
    if (this.#outcome !== undefined) return;
    this.#outcome = outcome;
    if (this.#consumer !== undefined) this.#notify(this.#consumer);
  }

  #notify(consumer: BodyConsumer): void {
    const outcome = this.#outcome!;
    this.#consumer = undefined;
    if ("error" in outcome) consumer.fail(outcome.error);
    else consumer.end(outcome.trailers);
  }
}

export class BodyTooLargeError extends HttpError {}
