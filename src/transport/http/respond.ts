/** Runs a fetch handler and sends its response. Shared by HTTP/1.1 and HTTP/2. */
import { systemClock } from "../../runtime/system-clock.ts";
import type { Peer } from "../grpc.ts";
import { CompleteResponse, type FetchHandler, type HttpResponse, PreparedHead } from "../http.ts";
import type { FetchLimits } from "./fetch-limits.ts";
import type { IncomingRequest } from "./incoming-request.ts";

/** State shared by all HTTP exchanges of a server. */
export interface FetchService {
  readonly handler: FetchHandler;
  readonly limits: FetchLimits;
  readonly onError: (cause: unknown) => void;
  /** Reports that the admission policy has closed a connection. */
  readonly onEvicted: (reason: string, peer: Peer) => void;
  /** The requests in progress. */
  readonly inFlight: Set<IncomingRequest>;
}

/** The protocol-specific destination of a response. */
export interface ResponseSink {
  /** Sends an entire response, instead of the calls below. */
  sendComplete(response: CompleteResponse): void;
  /**
   * Sets the status and headers. If `hasBody` is false, this completes the response. Otherwise the head may
   * be buffered until the first body chunk or `flush`.
   */
  writeHead(status: number, headers: Headers, hasBody: boolean): void;
  /**
   * Writes a body chunk. Under backpressure, returns a promise that resolves when the next chunk may be
   * written.
   */
  write(bytes: Uint8Array): Promise<void> | undefined;
  /** Sends the head now, without waiting for the body. */
  flush(): void;
  /** Completes the response, with `last` as the final chunk if given. */
  end(last?: Uint8Array): void;
  /** Aborts a response that cannot be completed. */
  abort(): void;
  /** Whether the stream or connection has closed, so that further output would be discarded. */
  readonly isClosed: boolean;
}

/** Statuses that have no body (RFC 9110). */
function forbidsBody(status: number): boolean {
  return status === 204 || status === 205 || status === 304;
}

/**
 * Runs `handler` and sends its response to `sink`. Never throws or rejects: if the handler does, the client
 * receives a 500 and the error goes to `onError`.
 */
export function runHandler(
  handler: FetchHandler,
  request: IncomingRequest,
  peer: Peer,
  sink: ResponseSink,
  onError: (cause: unknown) => void,
): Promise<void> | undefined {
  let result: ReturnType<FetchHandler>;
  try {
    result = handler(request, peer);
  } catch (cause) {
    result = Promise.reject(cause);
  }
  if (!(result instanceof Promise)) return sendResponse(result, request.method, sink, onError);
  return result.then(
    (response) => sendResponse(response, request.method, sink, onError),
    (cause: unknown) => {
      if (!request.isAborted) onError(cause);
      return sendResponse(plainResponse(500, "Internal Server Error\n"), request.method, sink, onError);
    },
  );
}

/** Sends the response to a request with this `method`. On failure, aborts `sink` and reports to `onError`. */
export function sendResponse(
  response: HttpResponse,
  method: string,
  sink: ResponseSink,
  onError: (cause: unknown) => void,
): Promise<void> | undefined {
  const fail = (cause: unknown): void => {
    if (!sink.isClosed) onError(cause);
    sink.abort();
  };
  if (!(response instanceof CompleteResponse)) {
    return sink.isClosed ? response.body?.cancel().catch(() => {}) : send(response, method, sink).catch(fail);
  }
  try {
    if (!sink.isClosed) sink.sendComplete(response);
  } catch (cause) {
    fail(cause);
  }
  return undefined;
}

async function send(response: Response, method: string, sink: ResponseSink): Promise<void> {
  const { body } = response;
  if (body === null || method === "HEAD" || forbidsBody(response.status)) {
    sink.writeHead(response.status, response.headers, false);
    await body?.cancel().catch(() => {});
    return;
  }
  sink.writeHead(response.status, response.headers, true);
  const out = new CoalescingWriter(sink);
  const { nextIteration, iterationBudget } = systemClock;
  const reader = body.getReader();
  try {
    for (;;) {
      const { done, value } = await reader.read();
      if (done) return out.end();
      await out.write(value);
      // Yield periodically. A fully available body and a fast client would otherwise block the event loop
      // until the end.
      if (out.isStreamed && iterationBudget.isOver()) await new Promise<void>(nextIteration);
      if (!sink.isClosed) continue;
      await reader.cancel().catch(() => {});
      return;
    }
  } finally {
    out.cancelFlush();
  }
}

/**
 * Sends a response that is already complete in a single packet, so that a client that disconnects as soon as
 * it sees the status still has the body. A response that is still being produced is buffered for at most one
 * event-loop iteration, and then streamed.
 */
class CoalescingWriter {
  readonly #sink: ResponseSink;
  readonly #flushImmediate: NodeJS.Immediate;
  #firstChunk: Uint8Array | undefined;
  /** Whether the head has been sent. */
  isStreamed = false;

  constructor(sink: ResponseSink) {
    this.#sink = sink;
    this.#flushImmediate = setImmediate(() => this.#startStreaming());
  }

  write(bytes: Uint8Array): Promise<void> | undefined {
    if (!this.isStreamed && this.#firstChunk === undefined) {
      this.#firstChunk = bytes;
      return undefined;
    }
    this.#startStreaming();
    return this.#sink.write(bytes);
  }

  end(): void {
    this.cancelFlush();
    this.#sink.end(this.#firstChunk);
  }

  cancelFlush(): void {
    clearImmediate(this.#flushImmediate);
  }

  #startStreaming(): void {
    if (this.isStreamed) return;
    this.isStreamed = true;
    this.cancelFlush();
    const firstChunk = this.#firstChunk;
    this.#firstChunk = undefined;
    // Ignoring backpressure for one chunk is harmless, because the next write waits.
    if (firstChunk === undefined) this.#sink.flush();
    else void this.#sink.write(firstChunk);
  }
}

export const plainText = "text/plain; charset=utf-8";

/** Creates a plain-text response for errors raised by the transport itself. */
export function plainResponse(status: number, text: string): CompleteResponse {
  return new CompleteResponse(new PreparedHead(status, { "content-type": plainText }), [Buffer.from(text)]);
}

export const badRequest = (reason: string) => plainResponse(400, `400 Bad Request: ${reason}`);

export const bodyTooLarge = () => plainResponse(413, "request body too large");
