import type { Socket } from "node:net";
import type { YieldClock } from "../../lib/yielding-queue.ts";
import type { Peer } from "../grpc.ts";
import { CompleteResponse } from "../http.ts";
import { HttpError, parseRequestHead, type RequestHead, reasonOf, writeHead } from "../http1/head.ts";
import { HttpParser, type HttpSink } from "../http1/parser.ts";
import { UnsentBytes } from "../http2/unsent-bytes.ts";
import type { CoarseTimers, TimerEntry } from "../timers/coarse-timers.ts";
import { BodyQueue, type BodySource } from "./body-queue.ts";
import { type Http1Plan, planHttp1 } from "./http1-plan.ts";
import { Http1Response, type ResponseConnection } from "./http1-response.ts";
import { IncomingRequest } from "./incoming-request.ts";
import { type FetchService, plainText, runHandler, sendResponse } from "./respond.ts";
import type { WebSocketConnection } from "./web-socket/web-socket.ts";

/** Beyond this many bytes of a request body or of pipelined requests, the socket is read only on demand. */
const readAheadBytes = 16 * 1024;
/** How long input is discarded after the last response is sent. Closing at once could reset it in transit. */
const lingerMs = 2_000;
const continueResponse = Buffer.from("HTTP/1.1 100 Continue\r\n\r\n");

/** Only Bun's handle has `pause`; `Socket.resume` undoes it. */
type BunSocket = Socket & { readonly _handle?: { pause?(): void } };

/** The server that owns a connection. */
export interface Http1Host {
  readonly service: FetchService;
  readonly timers: CoarseTimers;
  readonly clock: YieldClock;
  readonly isStopping: boolean;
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
  /** Whether the entire request has been parsed. */
  isRead: boolean;
}

/**
 * The server side of an HTTP/1.1 connection on a client port. It serves one request at a time: a pipelined
 * request is parsed only after the previous response has been sent.
 */
export class Http1Connection implements HttpSink<RequestHead>, ResponseConnection, BodySource {
  readonly socket: Socket;
  /** Whether a response is in progress. An open WebSocket counts as one. */
  isBusy = false;
  readonly #host: Http1Host;
  readonly #peer: Peer;
  readonly #parser: HttpParser<RequestHead>;
  readonly #unsent: UnsentBytes;
  #plan: Http1Plan | undefined = undefined;
  #exchange: Exchange | undefined = undefined;
  #webSocket: WebSocketConnection | undefined = undefined;
  #isAdvancing = false;
  /** Whether reading waits until the handler requests more of the body. */
  #isBodyHeld = false;
  #isPaused = false;
  #isClosing = false;
  #lingerTimer: TimerEntry | undefined = undefined;

  constructor(host: Http1Host, socket: Socket, peer: Peer) {
    this.#host = host;
    this.socket = socket;
    this.#peer = peer;
    const limits = { headBytes: host.service.limits.maxHeadBytes, headers: 2000, chunkLineBytes: 4096 };
    this.#parser = new HttpParser(parseRequestHead, limits, this);
    const { sendBudget } = peer;
    this.#unsent = new UnsentBytes(socket, sendBudget);
    if (sendBudget !== undefined) {
      // Close the connection when other connections need the memory held by its unread responses.
      sendBudget.shed = () => {
        this.#unsent.count();
        if (sendBudget.pendingBytes > 0) socket.destroy();
      };
    }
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
    this.socket.destroy();
  }

  // ---- input ----

  #onData(bytes: Buffer): void {
    if (this.#webSocket !== undefined) this.#webSocket.onData(bytes);
    else if (this.#isClosing) this.#host.onDiscarded(bytes.length);
    else this.#advance(bytes);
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
      isRead: false,
    };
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

  onEnd(): void {
    const exchange = this.#exchange!;
    exchange.isRead = true;
    exchange.body.end();
    this.#isBodyHeld = false;
    this.#parser.stop();
  }

  onBodyRemoved(): void {
    if (this.#exchange?.body.isOpen === false) this.onBodyStarved();
  }

  onBodyStarved(): void {
    if (!this.#isBodyHeld) return;
    this.#isBodyHeld = false;
    this.#updateReading();
  }

  /** The socket stays readable while a response is pending, because that is how a disconnect is detected. */
  #updateReading(): void {
    const mustPause = !this.#isClosing && (this.#isBodyHeld || this.#parser.holdsMoreThan(readAheadBytes));
    if (mustPause === this.#isPaused) return;
    this.#isPaused = mustPause;
    if (!mustPause) {
      this.socket.resume();
      return;
    }
    this.socket.pause();
    // Bun keeps reading a paused socket until its buffer is full, so pause its handle too.
    setImmediate(() => this.#isPaused && (this.socket as BunSocket)._handle?.pause?.());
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
    if (!this.#parser.holdsMoreThan(0) || !clock.turnBudget.isOver()) return true;
    clock.nextTurn(() => this.#advance());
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
    if (plan.expectsContinue && !exchange.isRead) this.send(continueResponse);
    exchange.request = request;
    service.inFlight.add(request);
    void runHandler(service.handler, request, this.#peer, response, service.onError);
  }

  async #upgrade(request: IncomingRequest, { plan, response }: Exchange): Promise<void> {
    const { service, timers, isStopping } = this.#host;
    if (isStopping) return this.destroy();
    const { rejectHandshake } = await import("./web-socket/handshake.ts");
    const { WebSocketConnection } = await import("./web-socket/web-socket.ts");
    const peer = this.#peer;
    const rejection = service.handler.webSockets!.check(request, peer) ?? rejectHandshake(request);
    if (rejection !== undefined) return sendResponse(rejection, request.method, response, service.onError);
    // As in etcd, close the connection if the client sent frames before the handshake response.
    if (this.isClosed || plan.head.body !== 0 || this.#parser.holdsMoreThan(0)) return this.destroy();
    const { socket } = this;
    const unsent = this.#unsent;
    this.#webSocket = new WebSocketConnection({
      ...service,
      handshake: request,
      socket,
      peer,
      timers,
      unsent,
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

  get isStopping(): boolean {
    return this.#host.isStopping;
  }

  send(bytes: Uint8Array): void {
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
    if (this.#webSocket !== undefined) this.destroy();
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
    this.#peer.requests?.close();
    this.#abortExchange();
    this.#webSocket?.onSocketClosed();
    this.#host.onClosed(this);
  }
}
