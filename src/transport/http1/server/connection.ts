import type { Socket } from "node:net";
import type { YieldClock } from "../../../lib/yielding-queue.ts";
import { pauseReading } from "../../../runtime/net/socket-internals.ts";
import type { Account, AccountOwner } from "../../admission/account.ts";
import { notReadingReason } from "../../admission/send-budget.ts";
import type { Peer } from "../../grpc.ts";
import { BodyQueue, type BodySource } from "../../http/body-queue.ts";
import { IncomingRequest } from "../../http/incoming-request.ts";
import { type FetchService, plainText, runHandler, sendResponse } from "../../http/respond.ts";
import { CompleteResponse, type HeaderFields, type HttpHeaders } from "../../http.ts";
import { UnsentBytes } from "../../http2/unsent-bytes.ts";
import type { CoarseTimers, TimerEntry } from "../../timers/coarse-timers.ts";
import { HttpError, parseRequestHead, type RequestHead, reasonOf, writeHead } from "../head.ts";
import { HttpParser, type HttpSink } from "../parser.ts";
import type { WebSocketConnection } from "../web-socket/web-socket.ts";
import { type Http1Plan, planHttp1 } from "./plan.ts";
import { Http1Response, type ResponseConnection } from "./response.ts";

/** Beyond this many bytes of a request body or of pipelined requests, the socket is read only on demand. */
const readAheadBytes = 16 * 1024;
/** How long input is discarded after the last response is sent. Closing at once could reset it in transit. */
const lingerMs = 2_000;
const continueResponse = Buffer.from("HTTP/1.1 100 Continue\r\n\r\n");

/** Opens the account of a new connection, and returns its remote end. */
export type OpenPeer = (owner: AccountOwner) => Peer & { readonly account: Account };

/** The server that owns a connection. */
export interface Http1Host {
  readonly service: FetchService;
  readonly timers: CoarseTimers;
  readonly clock: YieldClock;
  readonly isStopping: boolean;
  /** The sockets that close after their next response. */
  readonly drained?: WeakSet<Socket>;
  /**
   * If set, `100 Continue` is sent only once the handler reads the body, and a response that precedes the end
   * of the body closes the connection.
   */
  readonly readsOnDemand?: boolean;
  /** The connection has started a request. */
  onBusy(connection: Http1Connection): void;
  /** The connection has sent its response. */
  onIdle(connection: Http1Connection): void;
  onDiscarded(bytes: number): void;
  onClosed(connection: Http1Connection): void;
}

/** One request and its response. */
interface Exchange {
  readonly plan: Http1Plan;
  readonly body: BodyQueue;
  readonly response: Http1Response;
  request: IncomingRequest | undefined;
  receivedBytes: number;
  isStarted: boolean;
  /** Whether the client waits for `100 Continue`. */
  owesContinue: boolean;
  /** Whether the entire request has been parsed. */
  isRead: boolean;
}

/**
 * The server side of an HTTP/1.1 connection, on any port. It serves one request at a time: a pipelined
 * request is parsed only after the previous response has been sent.
 */
export class Http1Connection implements HttpSink<RequestHead>, ResponseConnection, BodySource, AccountOwner {
  readonly socket: Socket;
  readonly account: Account;
  /** Whether a response is in progress. An open WebSocket counts as one. */
  isBusy = false;
  readonly #host: Http1Host;
  readonly #peer: Peer;
  readonly #parser: HttpParser<RequestHead>;
  readonly #unsent: UnsentBytes;
  #plan: Http1Plan | undefined = undefined;
  #exchange: Exchange | undefined = undefined;
  #webSocket: WebSocketConnection | undefined = undefined;
  #isTakenOver = false;
  #isAdvancing = false;
  /** Whether reading waits until the handler requests more of the body. */
  #isBodyHeld = false;
  #isPaused = false;
  /** Set while the account has paused the connection. */
  #isOverRate = false;
  #chargedBytes = 0;
  #isClosing = false;
  #lingerTimer: TimerEntry | undefined = undefined;

  constructor(host: Http1Host, socket: Socket, openPeer: OpenPeer) {
    const peer = openPeer(this);
    this.#host = host;
    this.socket = socket;
    this.#peer = peer;
    const limits = { headBytes: host.service.limits.maxHeadBytes, headers: 2000, chunkLineBytes: 4096 };
    this.#parser = new HttpParser(parseRequestHead, limits, this);
    this.account = peer.account;
    this.#unsent = new UnsentBytes(socket, peer.account.sendBudget);
  }

  /** A response over HTTP/1.1 is never read again. */
  discardRereadable(): void {}

  abortUnread(): void {
    this.#unsent.count();
    if (this.account.sendBudget.pendingBytes > 0) this.account.evict(notReadingReason);
  }

  evict(reason: string): void {
    this.#host.service.onEvicted(reason, this.#peer);
    this.destroy();
  }

  /** Starts serving. `first` holds the bytes already read from the socket. */
  start(first: Buffer): void {
    const { socket } = this;
    socket.on("data", (bytes: Buffer) => this.#onData(bytes));
    socket.on("drain", () => this.#onDrain());
    socket.on("end", () => this.#onInputEnd());
    socket.on("error", () => {});
    socket.on("close", () => this.#onClose());
    socket.resume();
    this.#onData(first);
  }

  /** Closes an idle connection without losing what remains of its last response. */
  closeIdle(): void {
    this.#isClosing = true;
    if (this.socket.writableLength === 0) this.destroy();
    else this.socket.end(() => this.destroy());
  }

  destroy(): void {
    this.account.close();
    this.#parser.discard();
    this.socket.destroy();
  }

  // ---- input ----

  #onData(bytes: Buffer): void {
    this.account.spend(1 / 4, bytes.length);
    if (this.#isClosing) this.#host.onDiscarded(bytes.length);
    else if (this.#isTakenOver) this.destroy();
    else if (this.#webSocket === undefined) this.#advance(bytes);
    if (this.#mustSlowDown()) this.#updateReading();
  }

  /** Whether a connection without an identity has to wait for its share of the rate. */
  #mustSlowDown(): boolean {
    this.#isOverRate ||=
      this.account.mustPause &&
      this.account.pause(() => {
        this.#isOverRate = false;
        this.#advance();
      });
    return this.#isOverRate;
  }

  onHead(head: RequestHead): void {
    const plan =
      this.#plan?.head === head ? this.#plan : planHttp1(head, this.#peer.secure, this.#host.service);
    // An idle connection must not keep a large head alive.
    this.#plan = this.#parser.remembers(head) ? plan : undefined;
    this.#exchange = {
      plan,
      body: new BodyQueue(this),
      response: new Http1Response(this, plan),
      request: undefined,
      receivedBytes: 0,
      isStarted: false,
      owesContinue: plan.expectsContinue,
      isRead: false,
    };
    this.account.spend(1, 0);
    this.isBusy = true;
    this.#host.onBusy(this);
  }

  onBody(bytes: Uint8Array): void {
    const exchange = this.#exchange!;
    exchange.receivedBytes += bytes.length;
    const { body, receivedBytes, response, plan } = exchange;
    if (!body.isOpen || plan.request instanceof CompleteResponse) {
      this.#host.onDiscarded(bytes.length);
    } else if (receivedBytes > this.#host.service.limits.maxBodyBytes && !response.isHeadSent) {
      this.#parser.stop();
      this.destroy();
    } else {
      body.push(bytes);
      this.#isBodyHeld = receivedBytes >= readAheadBytes;
    }
  }

  onEnd(trailers: HttpHeaders): void {
    const exchange = this.#exchange!;
    exchange.isRead = true;
    exchange.body.end(trailers);
    this.#isBodyHeld = false;
    this.#parser.stop();
  }

  onBodyRemoved(): void {
    if (this.#exchange?.body.isOpen === false) this.#isBodyHeld = false;
    if (!this.#isAdvancing) this.#updateReading();
  }

  #sendContinue(exchange: Exchange): void {
    if (exchange.owesContinue && !exchange.isRead) this.send(continueResponse);
    exchange.owesContinue = false;
  }

  onBodyStarved(): void {
    this.#sendContinue(this.#exchange!);
    if (!this.#isBodyHeld) return;
    this.#isBodyHeld = false;
    this.#updateReading();
  }

  /** The socket stays readable while a response is pending, because that is how a disconnect is detected. */
  #updateReading(): void {
    const exchange = this.#exchange;
    const parser = this.#parser;
    const isHeld =
      this.#isBodyHeld || this.#webSocket?.isFull === true || parser.holdsMoreThan(readAheadBytes);
    const mustPause = this.#isOverRate || (isHeld && !this.#isClosing);
    // A closing WebSocket resumes its socket by itself.
    if (mustPause !== this.#isPaused || (mustPause && this.#webSocket !== undefined)) {
      this.#isPaused = mustPause;
      this.#webSocket?.setPaused(mustPause);
      if (mustPause) pauseReading(this.socket);
      else this.socket.resume();
    }
    let bytes = parser.heldBytes + (mustPause ? this.socket.readableLength : 0);
    if (exchange !== undefined)
      bytes += exchange.plan.heldBytes + (this.#webSocket ?? exchange.body).heldBytes;
    if (this.#isTakenOver) bytes = 0;
    if (bytes !== this.#chargedBytes) this.account.charge(bytes - this.#chargedBytes);
    this.#chargedBytes = bytes;
  }

  // ---- the sequence of requests ----

  /**
   * Parses `bytes`, and serves requests until one has to wait. A handler starts only after the socket read
   * has been parsed, so a small request reaches it with its entire body.
   */
  #advance(bytes?: Uint8Array): void {
    // A handler that responds at once calls back into this method, whose loop then continues.
    if (this.#isAdvancing) return;
    this.#isAdvancing = true;
    try {
      if (bytes !== undefined) this.#parser.push(bytes);
      else if (this.#exchange === undefined && !this.isClosed) this.#parser.resume();
      while (this.#exchange !== undefined && this.#serve(this.#exchange)) this.#parser.resume();
    } catch (cause) {
      this.#fail(cause);
    }
    this.#isAdvancing = false;
    this.#updateReading();
  }

  /** Returns true if the exchange is over and the next request may be parsed now. */
  #serve(exchange: Exchange): boolean {
    if (!exchange.isStarted && !this.isClosed) this.#start(exchange);
    if (!exchange.response.isEnded || this.isFull || this.isClosed) return false;
    if (exchange.response.isLast) {
      this.#linger();
      return false;
    }
    this.#becomeIdle();
    if (!exchange.isRead || this.isClosed) return false;
    this.#exchange = undefined;
    const { clock } = this.#host;
    if (!this.#parser.holdsMoreThan(0)) return true;
    if (this.#mustSlowDown()) return false;
    if (!clock.iterationBudget.isOver()) return true;
    clock.nextIteration(() => this.#advance());
    return false;
  }

  #start(exchange: Exchange): void {
    exchange.isStarted = true;
    const { plan, response } = exchange;
    if (plan.request instanceof CompleteResponse) {
      response.sendComplete(plan.request);
      return;
    }
    const { service } = this.#host;
    const request = new IncomingRequest(plan.request, exchange.body);
    if (plan.isWebSocket) {
      this.#upgrade(request, exchange).catch((cause: unknown) => this.#fail(cause));
      return;
    }
    if (!this.#host.readsOnDemand) this.#sendContinue(exchange);
    exchange.request = request;
    service.inFlight.add(request);
    void runHandler(service.handler, request, this.#peer, response, service.onError);
  }

  async #upgrade(request: IncomingRequest, { plan, response }: Exchange): Promise<void> {
    const { service, isStopping } = this.#host;
    if (isStopping) return this.destroy();
    const { acceptHandshake, rejectHandshake } = await import("../web-socket/handshake.ts");
    const { WebSocketConnection } = await import("../web-socket/web-socket.ts");
    const peer = this.#peer;
    const rejection = service.handler.webSockets!.check(request, peer);
    if (rejection !== undefined) return sendResponse(rejection, request.method, response, service.onError);
    // As in etcd, close the connection if the client sent frames before the handshake response.
    const isEarly = request.method === "GET" && (plan.head.body !== 0 || this.#parser.holdsMoreThan(0));
    if (this.isClosed || isEarly) return this.destroy();
    const { socket, account } = this;
    const webSocket = acceptHandshake(request, socket, service.limits.maxMessageBytes);
    if (webSocket === undefined) return response.sendComplete(rejectHandshake(request));
    const unsent = this.#unsent;
    this.#webSocket = new WebSocketConnection({
      ...service,
      webSocket,
      handshake: request,
      socket,
      peer,
      account,
      unsent,
      onBuffered: () => this.#updateReading(),
    });
  }

  #becomeIdle(): void {
    if (!this.isBusy) return;
    this.isBusy = false;
    this.#host.onIdle(this);
  }

  // ---- output ----

  get isClosed(): boolean {
    return this.#isClosing || this.socket.destroyed;
  }

  get isFull(): boolean {
    return this.socket.writableLength >= this.#host.service.limits.bodyHighWaterBytes;
  }

  get unsentBytes(): number {
    return this.socket.writableLength;
  }

  get closesAfterResponse(): boolean {
    const { isStopping, drained, readsOnDemand } = this.#host;
    if (isStopping || drained?.has(this.socket)) return true;
    return readsOnDemand === true && !this.#exchange!.isRead;
  }

  /**
   * Sends the head of a chunked response, and returns the socket to which the caller writes the encoded
   * chunks. From then on the connection is neither charged nor delayed. It serves no further request, and
   * closes on any input.
   */
  takeOver(status: number, fields: HeaderFields): Socket {
    const { response } = this.#exchange!;
    response.writeHead(status, new Headers(fields), true);
    response.flush();
    this.#isTakenOver = true;
    this.#unsent.stop();
    this.#updateReading();
    return this.socket;
  }

  /** Whether the caller of `takeOver` can still write. */
  get isStreaming(): boolean {
    return this.#isTakenOver && this.socket.writable;
  }

  send(bytes: Uint8Array): void {
    this.account.spend(0, bytes.length);
    this.socket.write(bytes);
    this.#unsent.count();
  }

  onResponseEnd(): void {
    const { request, body } = this.#exchange!;
    if (request !== undefined) this.#host.service.inFlight.delete(request);
    body.fail("the response is complete");
    this.#advance();
  }

  #onDrain(): void {
    this.#unsent.count();
    if (this.#webSocket !== undefined) this.#webSocket.onDrain();
    else if (this.#exchange?.response.isEnded === true) this.#advance();
    else this.#exchange?.response.wake();
  }

  // ---- closing ----

  /** Rejects malformed input. The start of the next request is unknown, so the connection closes. */
  #fail(cause: unknown): void {
    if (!(cause instanceof HttpError)) {
      this.#host.service.onError(cause);
      this.destroy();
      return;
    }
    if (this.#exchange?.response.isHeadSent !== true && !this.isClosed) {
      const text = `${cause.status} ${reasonOf(cause.status)}`;
      const fields = { "Content-Type": plainText, Connection: "close", "Content-Length": `${text.length}` };
      this.send(Buffer.concat([writeHead(`HTTP/1.1 ${text}`, fields), Buffer.from(text)]));
    }
    this.#linger();
  }

  /** As with etcd, a client that closes its side of the connection cancels its request. */
  #onInputEnd(): void {
    if (this.#webSocket !== undefined || this.#isTakenOver) this.destroy();
    else this.#linger();
  }

  /** Closes the sending side, and discards input until the client closes too or `lingerMs` has passed. */
  #linger(): void {
    if (this.isClosed) return;
    this.#isClosing = true;
    this.#abortExchange();
    this.#updateReading();
    this.socket.end(() => {
      if (this.socket.destroyed) return;
      this.#lingerTimer = this.#host.timers.arm(lingerMs, { onTimer: () => this.destroy() });
    });
    this.#becomeIdle();
  }

  #abortExchange(): void {
    const exchange = this.#exchange;
    if (exchange === undefined || exchange.response.isEnded) return;
    const { request, body, response } = exchange;
    body.fail("client disconnected");
    response.wake();
    if (request === undefined) return;
    this.#host.service.inFlight.delete(request);
    request.abort();
  }

  #onClose(): void {
    this.#isClosing = true;
    this.#lingerTimer?.cancel();
    this.#unsent.count();
    this.#abortExchange();
    this.#webSocket?.onSocketClosed();
    this.account.close();
    this.#host.onClosed(this);
  }
}
