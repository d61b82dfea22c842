/**
 * The transport's interface to higher layers for HTTP requests that are not gRPC.
 *
 * A standard `Request` with its `Headers`, `AbortSignal` and body stream costs several times as much as a get
 * or a put, and so does a `Response`. Handlers therefore receive an `HttpRequest`, and may return a
 * `CompleteResponse`.
 */
import type { Peer } from "./grpc.ts";

/** Handles all non-gRPC requests on the port. */
export interface FetchHandler {
  (request: HttpRequest, peer: Peer): HttpResponse | Promise<HttpResponse>;
  /** Controls WebSocket upgrades. If absent, upgrade requests are handled as ordinary requests. */
  readonly webSockets?: WebSocketGuard;
}

/**
 * Decides which WebSocket upgrades are allowed. A WebSocket carries a POST to its path, with one message per
 * line of the request or response body.
 */
export interface WebSocketGuard {
  hasPath(path: string): boolean;
  /** Returns an error response if the upgrade is denied, otherwise undefined. */
  check(request: HttpRequest, peer: Peer): HttpResponse | undefined;
  /** Whether the upgrade's `token` cookie may authenticate the request. */
  acceptsCookie(request: HttpRequestHead, peer: Peer): boolean;
}

/** Names are lower case; repeated headers are joined with ", ". */
export type HttpHeaders = ReadonlyMap<string, string>;

/** Builds `HttpHeaders`. As with the standard `Headers`, `get` ignores case. */
export class HeaderMap extends Map<string, string> {
  override get(name: string): string | undefined {
    return super.get(name.toLowerCase());
  }

  /** `name` must be lower case. Cookies are joined with "; " (RFC 9113, 8.2.3). */
  append(name: string, value: string): void {
    const before = super.get(name);
    this.set(name, before === undefined ? value : `${before}${name === "cookie" ? ";" : ","} ${value}`);
  }
}

/** The part of a request that precedes its body. Identical requests on a connection share one. */
export interface HttpRequestHead {
  readonly method: string;
  /** An absolute URL whose host is always "localhost" (see `http/request-target.ts`). */
  readonly url: string;
  /** The path of `url`, still percent-encoded. */
  readonly path: string;
  readonly headers: HttpHeaders;
}

/**
 * A request. It has the members of the standard `Request` that Hono needs to route it and to read its head.
 */
export interface HttpRequest extends HttpRequestHead {
  readonly body: RequestBody;
  /** Created on first use. `onAbort` is cheaper. */
  readonly signal: AbortSignal;
  /**
   * Runs `listener` once if the client disconnects or the server stops before the response is complete, or
   * immediately if that has happened. When the server stops, `reason` is an EtcdError.
   */
  onAbort(listener: (reason: unknown) => void): void;
}

/** A request body with one reader. The client waits while received bytes are unread. */
export interface RequestBody {
  /** Set at the end of an HTTP/1.1 body. */
  readonly trailers?: HttpHeaders | undefined;
  /** Returns the entire body without consuming it, if all of it has arrived and none has been read. */
  peek(): Uint8Array | undefined;
  /**
   * Resolves to the next chunk, or to undefined at the end and after `cancel`. Calls must not overlap.
   * Rejects if the client has disconnected or the response is complete.
   */
  read(): Promise<Uint8Array | undefined>;
  /** Discards the rest of the body. */
  cancel(): void;
  /** Runs `listener` once nothing is left to read. It replaces an earlier listener. */
  onClosed(listener: () => void): void;
}

export type HttpResponse = Response | CompleteResponse;

export type HeaderFields = Readonly<Record<string, string>>;

/** The status and headers of any number of responses. Each HTTP version encodes them only once. */
export class PreparedHead {
  readonly status: number;
  readonly fields: readonly [name: string, value: string][];
  /** The encodings, which the transport caches here. */
  http1: string | undefined = undefined;
  http2: Uint8Array | undefined = undefined;
  #extended: Map<HeaderFields, PreparedHead> | undefined = undefined;

  /** `fields` must not include Content-Length. Characters that a header cannot hold become spaces. */
  constructor(status: number, fields: HeaderFields) {
    this.status = status;
    this.fields = Object.entries(fields).map(([name, value]) => [
      name.toLowerCase(),
      value.replaceAll(/[^ -~]/g, " "),
    ]);
  }

  /**
   * Returns this head with additional fields. The result is cached, so `fields` must be a long-lived object.
   */
  with(fields: HeaderFields): PreparedHead {
    this.#extended ??= new Map();
    let head = this.#extended.get(fields);
    if (head === undefined) {
      head = new PreparedHead(this.status, { ...Object.fromEntries(this.fields), ...fields });
      this.#extended.set(fields, head);
    }
    return head;
  }
}

/**
 * A response whose body is in memory. It is sent with a Content-Length, in one socket write. It is also a
 * valid `ResponseInit`, which is how Hono derives the response to a HEAD request.
 */
export class CompleteResponse {
  readonly head: PreparedHead;
  /** The body is the concatenation of these parts, which must not change afterwards. */
  readonly parts: readonly Uint8Array[];
  /** Makes HTTP/1.1 send the body, which must not be empty, as one chunk instead of with a Content-Length. */
  readonly isChunked: boolean;

  constructor(head: PreparedHead, parts: readonly Uint8Array[], isChunked = false) {
    this.isChunked = isChunked;
    this.head = head;
    this.parts = parts;
  }

  get status(): number {
    return this.head.status;
  }

  get headers(): [name: string, value: string][] {
    return [...this.head.fields, ["content-length", String(this.bodyBytes)]];
  }

  get bodyBytes(): number {
    let bytes = 0;
    for (const part of this.parts) bytes += part.length;
    return bytes;
  }
}

/** The length of the message that starts with each of these parts. See `inOneChunk`. */
export const messageLengths = new WeakMap<Uint8Array, number>();

/**
 * Marks consecutive parts of a streamed body, of `length` bytes in total, as one message. HTTP/1.1 sends them
 * as one chunk without joining them in memory, because some clients parse each chunk by itself.
 */
export function* inOneChunk(length: number, parts: Iterable<Uint8Array>): Generator<Uint8Array, undefined> {
  let isFirst = true;
  for (let part of parts) {
    const isStart = isFirst && part.length > 0;
    if (isStart && part.length < length) {
      // Other responses may share the part.
      part = part.subarray();
      messageLengths.set(part, length);
    }
    if (isStart) isFirst = false;
    yield part;
  }
}
