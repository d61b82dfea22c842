import type { FetchHandler, Peer } from "../grpc.ts";
import { encodeFields, type Field } from "../hpack/encoder.ts";
import type { Http2Connection } from "../http2/connection.ts";
import { ErrorCode } from "../http2/protocol.ts";
import type { RequestHead } from "../http2/request-head.ts";
import { Http2Stream } from "../http2/stream.ts";
import { BodyQueue } from "./body-queue.ts";
import type { FetchLimits } from "./fetch-limits.ts";
import { parseTarget } from "./request-target.ts";
import { plainResponse, type ResponseSink, runHandler } from "./respond.ts";

/** State shared by all HTTP exchanges of a server. */
export interface FetchService {
  readonly handler: FetchHandler;
  readonly limits: FetchLimits;
  readonly onError: (cause: unknown) => void;
  /** Abort controllers of the requests in progress. */
  readonly inFlight: Set<AbortController>;
}

/** Connection-specific response headers, which HTTP/2 forbids (RFC 9113, 8.2.2). */
const hopFields: ReadonlySet<string> = new Set([
  "connection",
  "keep-alive",
  "proxy-connection",
  "transfer-encoding",
  "upgrade",
]);

/** One non-gRPC request over HTTP/2. Converts frames to a `Request`, and the `Response` back to frames. */
export class Http2Exchange extends Http2Stream<Http2Connection> implements ResponseSink {
  readonly #service: FetchService;
  readonly #controller = new AbortController();
  #body: BodyQueue | undefined = undefined;
  /** Body bytes that the handler has not read. */
  #bufferedBytes = 0;
  #isHeadSent = false;
  #writable: (() => void) | undefined = undefined;

  constructor(connection: Http2Connection, id: number, head: RequestHead, service: FetchService) {
    super(connection, id, head);
    this.#service = service;
  }

  get isClosed(): boolean {
    return this.localClosed;
  }

  onOpen(): void {
    const { limits, handler, onError } = this.#service;
    if (this.head.contentLength > limits.maxBodyBytes) {
      this.#sendError(413, "request body too large");
      return;
    }
    let request: Request;
    try {
      request = this.#toRequest();
    } catch (error) {
      this.#sendError(400, `400 Bad Request: ${(error as Error).message}`);
      return;
    }
    const start = () => void runHandler(handler, request, this.connection.peer as Peer, this, onError);
    if (!this.connection.isOverloaded) start();
    else this.#controller.signal.addEventListener("abort", this.connection.sendBudget.waitFor("call", start));
  }

  #toRequest(): Request {
    const { method, authority, path, fields } = this.head;
    const headers = new Headers();
    const cookies: string[] = [];
    for (let at = 0; at < fields.length; at += 2) {
      if (fields[at] === "cookie") cookies.push(fields[at + 1]!);
      else headers.append(fields[at]!, fields[at + 1]!);
    }
    // Clients may split cookies into several fields for better compression (RFC 9113, 8.2.3).
    if (cookies.length > 0) headers.set("cookie", cookies.join("; "));
    if (authority) headers.set("host", authority);
    const { url } = parseTarget(path, (this.connection.peer as Peer).secure);
    const { signal } = this.#controller;
    this.#service.inFlight.add(this.#controller);
    if (this.remoteClosed || method === "GET" || method === "HEAD") {
      return new Request(url, { method, headers, signal });
    }
    this.#body = new BodyQueue((bytes) => {
      this.#changeBuffered(-bytes);
      this.refillWindow();
    });
    const body = this.#body.stream;
    return new Request(url, { method, headers, body, signal, duplex: "half" } as RequestInit);
  }

  #sendError(status: number, text: string): void {
    const response = plainResponse(status, text);
    void runHandler(
      () => response,
      new Request("http://localhost/"),
      this.connection.peer as Peer,
      this,
      () => {},
    );
  }

  onData(bytes: Buffer, start: number, end: number): void {
    if (!this.#body?.isOpen) return;
    if (!this.#isHeadSent && this.receivedBytes > this.#service.limits.maxBodyBytes) {
      this.reset(ErrorCode.enhanceYourCalm);
      this.onAborted();
      return;
    }
    this.#changeBuffered(end - start);
    this.#body.push(bytes.subarray(start, end));
  }

  #changeBuffered(bytes: number): void {
    this.#bufferedBytes += bytes;
    this.connection.requests.changeBuffered(bytes);
  }

  protected override wantedWindow(baseBytes: number): number {
    return baseBytes - this.#bufferedBytes;
  }

  onRequestEnd(): void {
    this.#body?.end();
  }

  onAborted(): void {
    this.#service.inFlight.delete(this.#controller);
    this.#body?.fail(new Error("client disconnected"));
    this.#controller.abort();
    this.onSent();
  }

  // ---- ResponseSink ----

  writeHead(status: number, headers: Headers, hasBody: boolean): void {
    this.#isHeadSent = true;
    const fields: Field[] = [[":status", String(status)]];
    for (const [name, value] of headers) {
      if (!hopFields.has(name)) fields.push([name, value]);
    }
    this.sendHeaderBlock(encodeFields(fields), !hasBody);
  }

  write(bytes: Uint8Array): Promise<void> | undefined {
    this.queueMessage([bytes], true);
    if (!this.#mustWait(this.#service.limits.bodyHighWaterBytes)) return undefined;
    return new Promise((resolve) => {
      this.#writable = resolve;
    });
  }

  #mustWait(highWaterBytes: number): boolean {
    return (this.pendingBytes >= highWaterBytes || this.isBacklogged) && !this.localClosed;
  }

  override onSent(): void {
    if (this.#writable === undefined) return;
    if (this.#mustWait(this.#service.limits.bodyHighWaterBytes / 2)) return;
    const writable = this.#writable;
    this.#writable = undefined;
    writable();
  }

  /** Nothing to do: all output is flushed at the end of the event-loop iteration. */
  flush(): void {}

  end(last?: Uint8Array): void {
    if (last !== undefined) this.queueMessage([last], false);
    this.finish(undefined);
  }

  abort(): void {
    this.reset(ErrorCode.internalError);
    this.onAborted();
  }

  override closeLocal(): void {
    super.closeLocal();
    this.#service.inFlight.delete(this.#controller);
    // The response is complete, so release any unread part of the request body.
    this.#body?.fail(new Error("the response is complete"));
  }
}
