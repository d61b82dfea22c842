/** Receives a response, either as an unbounded stream of messages or into a buffer. */

import { concatBytes } from "../../../lib/bytes.ts";
import type { HttpHeaders } from "../../http.ts";
import type { ResponseHead } from "../head.ts";
import type { Http1ClientConnection } from "./connection.ts";
import type { ClientResponse } from "./messages.ts";

/** Exactly one of `end` and `fail` is called, and nothing after it. */
export interface StreamConsumer {
  data(bytes: Uint8Array): void;
  /** The server completed the body normally. */
  end(): void;
  fail(error: Error): void;
}

export class ResponseStream {
  readonly status: number;
  readonly headers: HttpHeaders;
  readonly #connection: Http1ClientConnection;
  #consumer: StreamConsumer | undefined;
  #outcome: Error | "end" | undefined;

  constructor(head: ResponseHead, connection: Http1ClientConnection) {
    this.status = head.status;
    this.headers = head.headers;
    this.#connection = connection;
  }

  /** Starts reading the body. */
  consume(consumer: StreamConsumer): void {
    this.#consumer = consumer;
    if (this.#outcome !== undefined) this.#notify();
    else this.#connection.resume();
  }

  /** Reads the rest of the body as text, up to `maxBytes`. */
  readText(maxBytes: number): Promise<string> {
    return new Promise((resolve, reject) => {
      let text = "";
      const decoder = new TextDecoder();
      this.consume({
        data: (bytes) => {
          text += decoder.decode(bytes, { stream: true });
          if (text.length > maxBytes) this.destroy(new Error("response body too large"));
        },
        end: () => resolve(text),
        fail: reject,
      });
    });
  }

  pause(): void {
    this.#connection.pause();
  }

  resume(): void {
    this.#connection.resume();
  }

  destroy(error = new Error("closed")): void {
    this.#connection.destroy(error);
  }

  // The following methods are called by the connection.

  received(bytes: Uint8Array): void {
    this.#consumer?.data(bytes);
  }

  finished(outcome: Error | "end"): void {
    this.#outcome ??= outcome;
    this.#notify();
  }

  #notify(): void {
    const consumer = this.#consumer;
    this.#consumer = undefined;
    if (this.#outcome === "end") consumer?.end();
    else if (this.#outcome !== undefined) consumer?.fail(this.#outcome);
  }
}

/**
 * Sends a request and resolves when the response head arrives. The body stays paused until it is consumed.
 */
export function openResponse(
  connection: Http1ClientConnection,
  request: Uint8Array,
): Promise<ResponseStream> {
  return new Promise((resolve, reject) => {
    let stream: ResponseStream | undefined;
    const finished = (outcome: Error | "end"): void => {
      connection.destroy();
      if (stream !== undefined) stream.finished(outcome);
      else reject(outcome);
    };
    connection.begin(request, {
      head: (head) => {
        stream = new ResponseStream(head, connection);
        connection.pause();
        resolve(stream);
      },
      body: (bytes) => stream?.received(bytes),
      end: () => finished("end"),
      fail: finished,
    });
  });
}

/** Sends `request` and buffers the response. `interim` is called for each 1xx response. */
export function bufferResponse(
  connection: Http1ClientConnection,
  request: Uint8Array,
  maxBytes: number,
  interim = () => {},
): Promise<ClientResponse> {
  return new Promise((resolve, reject) => {
    let status = 0;
    let headers: HttpHeaders = new Map();
    const parts: Uint8Array[] = [];
    let bytes = 0;
    connection.begin(request, {
      interim,
      head: (received) => {
        ({ status, headers } = received);
      },
      body: (part) => {
        bytes += part.length;
        if (bytes > maxBytes) connection.destroy(new Error("response body too large"));
        else parts.push(part);
      },
      end: () => resolve({ status, headers, body: concatBytes(parts) }),
      fail: reject,
    });
  });
}
