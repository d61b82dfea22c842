import { overheadBytes } from "../admission/account.ts";
import { MessageCharge, throttledBytesMax, unreservedBytesMax } from "../admission/request-budget.ts";
import type { Peer } from "../grpc.ts";
import { encodeFields, type Field } from "../hpack/encoder.ts";
import { CompleteResponse, HeaderMap, type HttpRequestHead } from "../http.ts";
import type { Http2Connection } from "../http2/connection.ts";
import { ErrorCode } from "../http2/protocol.ts";
import type { RequestHead } from "../http2/request-head.ts";
import { Http2Stream } from "../http2/stream.ts";
import { BodyQueue, type BodySource } from "./body-queue.ts";
import type { FetchLimits } from "./fetch-limits.ts";
import { IncomingRequest } from "./incoming-request.ts";
import { parseTarget } from "./request-target.ts";
import { badRequest, bodyTooLarge, type FetchService, type ResponseSink, runHandler } from "./respond.ts";

/** How to serve a non-gRPC request. Requests with identical header blocks share one plan. */
export interface FetchPlan {
  readonly kind: "fetch";
  /** What the handler receives, or the response with which the transport rejects the request. */
  readonly request: HttpRequestHead | CompleteResponse;
}

export function planFetch(head: RequestHead, isSecure: boolean, limits: FetchLimits): FetchPlan {
  if (head.contentLength > limits.maxBodyBytes) return { kind: "fetch", request: bodyTooLarge() };
  const { method, authority, fields } = head;
  const target = parseTarget(head.path, isSecure);
  if (target === undefined) return { kind: "fetch", request: badRequest("invalid URI for request") };
  const headers = new HeaderMap();
  for (let at = 0; at < fields.length; at += 2) headers.append(fields[at]!, fields[at + 1]!.trim());
  if (authority) headers.set("host", authority.trim());
  return { kind: "fetch", request: { method, url: target.url, path: target.path, headers } };
}

/** Connection-specific response headers, which HTTP/2 forbids (RFC 9113, 8.2.2). */
const hopFields: ReadonlySet<string> = new Set([
  "connection",
  "keep-alive",
  "proxy-connection",
  "transfer-encoding",
  "upgrade",
]);

/** HPACK's literal field without indexing whose name is entry 28 of the static table, content-length. */
const contentLengthName = Uint8Array.of(0x0f, 28 - 0x0f);

/**
 * A request for a page, such as /metrics, counts as a response of this size while its handler runs. That
 * limits how many run at once on a connection.
 */
const pageBytes = 256 * 1024;

/** One non-gRPC request over HTTP/2. Converts frames to an `HttpRequest`, and the response back to frames. */
export class Http2Exchange extends Http2Stream<Http2Connection> implements ResponseSink, BodySource {
  readonly #service: FetchService;
  #request: IncomingRequest | undefined = undefined;
  /** Body bytes that the handler has not read. */
  #bufferedBytes = 0;
  readonly #charge = new MessageCharge(this.connection.account);
  #isStarved = false;
  #pageBytes = 0;
  #isStarted = false;
  #isHeadSent = false;
  #writable: (() => void) | undefined = undefined;

  /** `head.plan` must be a `FetchPlan`. */
  constructor(connection: Http2Connection, id: number, head: RequestHead, service: FetchService) {
    super(connection, id, head);
    this.#service = service;
  }

  get isClosed(): boolean {
    return this.localClosed;
  }

  override get overheadBytes(): number {
    return overheadBytes.exchange;
  }

  onOpen(): void {
    const { request } = this.head.plan as FetchPlan;
    if (request instanceof CompleteResponse) {
      this.sendComplete(request);
      return;
    }
    this.#request = new IncomingRequest(request, new BodyQueue(this));
    this.#service.inFlight.add(this.#request);
    // The rest of a small request is usually in the same socket read, so let the handler start with all of
    // it.
    if (this.remoteClosed) this.onRequestEnd();
    else queueMicrotask(() => this.#start());
  }

  #start(): void {
    const request = this.#request;
    if (this.#isStarted || request === undefined || this.localClosed) return;
    this.#isStarted = true;
    const { handler, onError } = this.#service;
    const { sendBudget, peer } = this.connection;
    const run = () => {
      if (request.method !== "POST") this.#reservePage(pageBytes);
      void runHandler(handler, request, peer as Peer, this, onError);
    };
    if (sendBudget.callMustWait) request.onAbort(sendBudget.waitFor("call", run));
    else run();
  }

  #reservePage(bytes: number): void {
    if (bytes !== this.#pageBytes) this.connection.sendBudget.changeReserved(bytes - this.#pageBytes);
    this.#pageBytes = bytes;
  }

  onData(bytes: Buffer, start: number, end: number): void {
    const body = this.#request?.body;
    if (!body?.isOpen) return;
    this.#changeBuffered(end - start);
    body.push(bytes.subarray(start, end));
    this.#isStarved = false;
    const isTooLarge = !this.#isHeadSent && this.receivedBytes > this.#service.limits.maxBodyBytes;
    // The handler's reservation covers only the bytes that it has read, so a full window is always tolerated.
    if (isTooLarge || (this.receiveWindow < 0 && this.#charge.exceedsShare)) {
      this.reset(ErrorCode.enhanceYourCalm);
      this.onAborted();
    }
  }

  onBodyStarved(): void {
    this.#isStarved = true;
    this.refillWindow();
  }

  onBodyRemoved(bytes: number): void {
    this.#changeBuffered(-bytes);
    this.refillWindow();
  }

  #changeBuffered(bytes: number): void {
    this.#bufferedBytes += bytes;
    this.#charge.set(this.#bufferedBytes);
  }

  protected override wantedWindow(baseBytes: number): number {
    // A handler that keeps reading on a throttled connection has a reservation.
    const isReserved = this.#isStarved && this.receivedBytes > throttledBytesMax;
    return Math.max(baseBytes, isReserved ? unreservedBytesMax : 0) - this.#bufferedBytes;
  }

  onRequestEnd(): void {
    this.#request?.body.end();
    this.#start();
  }

  onAborted(): void {
    this.#release("client disconnected");
    this.#request?.abort();
    this.onSent();
  }

  /** Releases any unread part of the request body. */
  #release(reason: string): void {
    if (this.#request === undefined) return;
    this.#reservePage(0);
    this.#service.inFlight.delete(this.#request);
    this.#request.body.fail(reason);
  }

  // ---- ResponseSink ----

  sendComplete({ head, parts, bodyBytes }: CompleteResponse): void {
    this.#isHeadSent = true;
    this.#reservePage(0);
    head.http2 ??= Buffer.concat([
      encodeFields([[":status", String(head.status)], ...head.fields]),
      contentLengthName,
    ]);
    const digits = String(bodyBytes);
    const block = new Uint8Array(head.http2.length + 1 + digits.length);
    block.set(head.http2);
    let at = head.http2.length;
    block[at++] = digits.length;
    for (let index = 0; index < digits.length; index++) block[at++] = digits.charCodeAt(index);
    const hasBody = bodyBytes > 0 && this.head.method !== "HEAD";
    this.sendHeaderBlock(block, !hasBody);
    if (!hasBody) return;
    this.queueMessage(parts, false);
    this.finish(undefined);
  }

  writeHead(status: number, headers: Headers, hasBody: boolean): void {
    this.#isHeadSent = true;
    this.#reservePage(0);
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
    this.#release("the response is complete");
  }
}
