import { type Account, type AccountOwner, overheadBytes } from "../admission/account.ts";
import { notReadingReason } from "../admission/send-budget.ts";
import type { Peer } from "../grpc.ts";
import { type CompleteResponse, HeaderMap, type HttpRequestHead } from "../http.ts";
import { BodyQueue, type BodySource } from "./body-queue.ts";
import { IncomingRequest } from "./incoming-request.ts";
import { badRequest, bodyTooLarge, type FetchService, type ResponseSink, runHandler } from "./respond.ts";
import { canceledResponse, unavailableResponse } from "./standard-responses.ts";

/** The parts of a `Request` that are used. */
export interface StandardRequest extends Pick<Request, "method" | "url" | "signal"> {
  readonly headers: Iterable<readonly [name: string, value: string]>;
  readonly body: ReadableStream<Uint8Array> | null;
}

export interface ExchangeHost {
  readonly service: FetchService;
  openPeer(peer: Peer, owner: AccountOwner): Peer & { readonly account: Account };
  onClosed(exchange: StandardExchange): void;
}

/**
 * One standard `Request` that another HTTP server has received, and its `Response`. That server's connections
 * are unknown here, so admission counts each exchange as a connection.
 */
export class StandardExchange implements ResponseSink, BodySource, AccountOwner {
  isClosed = false;
  readonly #host: ExchangeHost;
  /** Stays referenced, because on Node the signal of a collected `Request` no longer fires. */
  readonly #source: StandardRequest;
  readonly #reader: ReadableStreamDefaultReader<Uint8Array> | undefined;
  readonly #request: IncomingRequest;
  readonly #peer: Peer & { readonly account: Account };
  readonly #response = Promise.withResolvers<Response>();
  #receivedBytes = 0;
  #head: ResponseInit | undefined;
  /** Set once a streamed response has started. */
  #output: ReadableStreamDefaultController<Uint8Array> | undefined;
  /** The bytes in the queue of `#output`, as last charged to the send budget. */
  #unreadBytes = 0;
  #writable: (() => void) | undefined;

  /** @throws TypeError if the body of `source` has been read. */
  constructor(host: ExchangeHost, source: StandardRequest) {
    const url = new URL(source.url);
    this.#host = host;
    this.#source = source;
    this.#reader = source.body?.getReader();
    this.#request = new IncomingRequest(headOf(source, url), new BodyQueue(this));
    this.#peer = host.openPeer({ address: "fetch", secure: url.protocol === "https:" }, this);
  }

  /** Runs the handler. Never rejects. */
  respond(): Promise<Response> {
    const { handler, limits, inFlight, onError } = this.#host.service;
    const { signal } = this.#source;
    const request = this.#request;
    inFlight.add(request);
    signal.addEventListener("abort", this.#onDisconnect);
    this.#peer.account.charge(overheadBytes.exchange);

    const isTooLarge = Number(request.headers.get("content-length")) > limits.maxBodyBytes;
    if (signal.aborted) this.#onDisconnect();
    else if (isTooLarge) this.sendComplete(bodyTooLarge());

    if (!this.isClosed) void runHandler(handler, request, this.#peer, this, onError);
    return this.#response.promise;
  }

  // ---- BodySource ----

  /** A chunk is read only for a handler that waits for it, and which then charges it. */
  onBodyStarved(): void {
    this.#readChunk().catch(this.#onDisconnect);
  }

  onBodyRemoved(): void {}

  async #readChunk(): Promise<void> {
    const { body } = this.#request;
    const chunk = (await this.#reader?.read())?.value;
    if (!body.isOpen) return;
    if (chunk === undefined) return this.#endBody();

    this.#receivedBytes += chunk.length;
    const isTooLarge = this.#receivedBytes > this.#host.service.limits.maxBodyBytes;
    if (isTooLarge && this.#head === undefined) this.sendComplete(bodyTooLarge());
    else body.push(chunk);
  }

  /** An empty body is a valid request, so a body that middleware has consumed would otherwise succeed. */
  #endBody(): void {
    const expectedBytes = Number(this.#request.headers.get("content-length"));
    const isShort = this.#receivedBytes < expectedBytes;
    if (!isShort) {
      this.#request.body.end();
      return;
    }

    const reason =
      `the request body has ${this.#receivedBytes} bytes, but its Content-Length is ${expectedBytes}: ` +
      "mount etcd.fetch before any body parser, such as express.json()";
    if (this.#output === undefined) this.sendComplete(badRequest(reason));
    else this.abort(reason);
  }

  // ---- ResponseSink ----

  sendComplete({ status, headers, parts }: CompleteResponse): void {
    this.#head = { status, headers };
    this.end(this.#request.method === "HEAD" ? undefined : Buffer.concat(parts));
  }

  writeHead(status: number, headers: Headers, hasBody: boolean): void {
    // The application may have removed a prefix from the path, which only a relative redirect keeps.
    const location = headers.get("location");
    if (location?.startsWith("/")) {
      const depth = this.#request.path.split("/").length - 2;
      headers.set("location", `.${"/..".repeat(depth)}${location}`);
    }

    this.#head = { status, headers };
    if (!hasBody) this.end();
  }

  flush(): void {
    if (this.#output !== undefined || this.isClosed) return;

    const body = new ReadableStream<Uint8Array>(
      {
        start: (controller) => {
          this.#output = controller;
        },
        pull: () => {
          this.#countUnread();
          this.#writable?.();
        },
        cancel: () => this.#close(),
      },
      { highWaterMark: this.#host.service.limits.bodyHighWaterBytes, size: (chunk) => chunk.length },
    );
    this.#response.resolve(new Response(body, this.#head));
  }

  write(bytes: Uint8Array): Promise<void> | undefined {
    if (this.isClosed) return undefined;
    this.flush();
    // A copy, because the application may modify its bytes, and other responses may share them.
    this.#output!.enqueue(new Uint8Array(bytes));
    this.#countUnread();

    if (this.isClosed || this.#output!.desiredSize! > 0) return undefined;
    return new Promise((resolve) => {
      this.#writable = resolve;
    });
  }

  #countUnread(): void {
    if (this.isClosed || this.#output === undefined) return;
    this.#setUnread(this.#host.service.limits.bodyHighWaterBytes - this.#output.desiredSize!);
  }

  #setUnread(bytes: number): void {
    const change = bytes - this.#unreadBytes;
    this.#unreadBytes = bytes;
    if (change !== 0) this.#peer.account.sendBudget.changePending(change);
  }

  /** `last` is given only if nothing has been written. */
  end(last?: Uint8Array): void {
    if (this.isClosed) return;
    if (this.#output !== undefined) this.#output.close();
    else this.#response.resolve(new Response(last && new Uint8Array(last), this.#head));
    this.#close();
  }

  abort(reason = "the response was aborted"): void {
    if (this.isClosed) return;
    const message = `etclite: ${reason}`;
    if (this.#output !== undefined) this.#output.error(new Error(message));
    else this.#response.resolve(unavailableResponse(message));
    this.#close();
  }

  // ---- AccountOwner ----

  /** A response is never read again. */
  discardRereadable(): void {}

  abortUnread(): void {
    const { account } = this.#peer;
    this.#countUnread();
    if (account.sendBudget.pendingBytes > 0) account.evict(notReadingReason);
  }

  evict(reason: string): void {
    this.#host.service.onEvicted(reason, this.#peer);
    this.abort(reason);
  }

  // ---- closing ----

  readonly #onDisconnect = (): void => {
    if (this.isClosed) return;
    this.#close();

    // The status of a cancelled call, unless the response has started.
    this.#response.resolve(canceledResponse());
    // A truncated body must not look complete. A server would log the error, but cancels the body first.
    setImmediate(() => this.#output?.error(this.#source.signal.reason));
  };

  /** The rest of the request body is not cancelled: a server may then disconnect without a response. */
  #close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.#source.signal.removeEventListener("abort", this.#onDisconnect);

    this.#request.body.fail("the response has ended");
    this.#request.abort();
    this.#writable?.();

    this.#setUnread(0);
    this.#peer.account.close();
    this.#host.service.inFlight.delete(this.#request);
    this.#host.onClosed(this);
  }
}

function headOf(request: StandardRequest, { protocol, host, pathname, search }: URL): HttpRequestHead {
  const headers = new HeaderMap(request.headers);
  if (!headers.has("host")) headers.set("host", host);

  // A browser repeats the application's Basic credentials in every request. They are never an etcd token.
  if (/^basic /i.test(headers.get("authorization") ?? "")) headers.delete("authorization");

  const url = `${protocol}//localhost${pathname}${search}`;
  return { method: request.method, url, path: pathname, headers };
}
