/**
 * A WebSocket that carries one POST request: incoming messages are lines of the request body, and lines of
 * the response body are outgoing messages. etcd's gateway does the same, for browsers that cannot stream a
 * request body.
 */
import type { Duplex } from "node:stream";
import type { WebSocket } from "ws-library";
import { type Account, overheadBytes } from "../../admission/account.ts";
import { MessageCharge, unreservedBytesMax } from "../../admission/request-budget.ts";
import type { Peer } from "../../grpc.ts";
import { BodyQueue, type BodySource } from "../../http/body-queue.ts";
import { IncomingRequest } from "../../http/incoming-request.ts";
import type { FetchService } from "../../http/respond.ts";
import { CompleteResponse, type HttpRequestHead, type HttpResponse } from "../../http.ts";
import type { UnsentBytes } from "../../http2/unsent-bytes.ts";
import { requestHeaders } from "./handshake.ts";
import { LineFrames } from "./line-frames.ts";

/** Status codes of close frames (RFC 6455, 7.4.1). */
const CloseCode = { normal: 1000, goingAway: 1001, policyViolation: 1008, internalError: 1011 } as const;
const closeReasonBytesMax = 123;
const newline = Buffer.from("\n");

/**
 * The private fields in which `ws` buffers an incomplete message. It has no public way to report their size.
 */
interface Receiver {
  readonly _buffers: readonly Buffer[];
  readonly _bufferedBytes: number;
  readonly _fragments: readonly Buffer[];
  readonly _messageLength: number;
  readonly _mask: Buffer | undefined;
}

export interface WebSocketOptions extends FetchService {
  readonly webSocket: WebSocket;
  /** The upgrade request. */
  readonly handshake: HttpRequestHead;
  readonly socket: Duplex;
  readonly peer: Peer;
  readonly account: Account;
  /** Tracks the bytes buffered in `socket`. */
  readonly unsent: UnsentBytes;
  /** Called when `heldBytes` or `isFull` has changed. */
  readonly onBuffered: () => void;
}

/**
 * `ws` reads the socket. The HTTP/1.1 connection that was upgraded still pauses it, and passes on its other
 * events.
 */
export class WebSocketConnection implements BodySource {
  readonly #socket: Duplex;
  readonly #webSocket: WebSocket;
  readonly #options: WebSocketOptions;
  readonly #request: IncomingRequest;
  readonly #body: BodyQueue;
  /** The incomplete message. */
  #charge: MessageCharge;
  /**
   * The reservation of a complete message. It lasts until the handler has processed the message, so that
   * other senders wait.
   */
  #delivered: MessageCharge | undefined;
  /** Set while the sender of a large message is being identified, and once a message has been denied. */
  #isBlocked = false;
  /** Payload of a pong that is deferred until the socket drains. */
  #pendingPong: Buffer | undefined;
  #wake: (() => void) | undefined;

  /** Starts the request. */
  constructor(options: WebSocketOptions) {
    this.#options = options;
    const { socket, webSocket, inFlight, handshake } = options;
    this.#socket = socket;
    this.#webSocket = webSocket;
    this.#body = new BodyQueue(this);
    this.#charge = new MessageCharge(options.account, options.onBuffered);
    const { url, path } = handshake;
    const acceptsCookie = options.handler.webSockets!.acceptsCookie(handshake, options.peer);
    const head = { method: "POST", url, path, headers: requestHeaders(handshake, acceptsCookie) };
    this.#request = new IncomingRequest(head, this.#body);
    inFlight.add(this.#request);
    void options.account.identify({ path, metadata: head.headers, peer: options.peer });
    webSocket.on("message", (message: Buffer) => this.#onMessage(message));
    webSocket.on("ping", (payload) => this.#onPing(payload));
    webSocket.on("error", () => this.#request.abort());
    // This listener runs after the library's.
    socket.on("data", () => this.#chargeIncomplete());
    void this.#serve();
  }

  onSocketClosed(): void {
    this.#options.inFlight.delete(this.#request);
    this.#request.abort();
    this.#body.fail("client disconnected");
    this.#charge.release();
    this.onDrain();
  }

  get #isOpen(): boolean {
    return this.#webSocket.readyState === this.#webSocket.OPEN && !this.#socket.destroyed;
  }

  #close(code: number): void {
    this.#webSocket.close(code);
    this.#body.end();
    this.#options.onBuffered();
  }

  // ---- from the client ----

  #onMessage(message: Buffer): void {
    const isRead = this.#isOpen && this.#body.isOpen;
    if (isRead && this.#charge.isGranted) {
      this.#delivered?.release();
      this.#delivered = this.#charge;
      this.#delivered.set(0);
      this.#charge = new MessageCharge(this.#options.account, this.#options.onBuffered);
    } else this.#charge.release();
    if (!isRead) return;
    this.#body.push(message);
    this.#body.push(newline);
  }

  /** Applies the admission policy to a message that the handler cannot see yet. */
  #chargeIncomplete(): void {
    if (this.#socket.destroyed) return;
    const { account, limits, onBuffered } = this.#options;
    const receiver = (this.#webSocket as unknown as { _receiver: Receiver })._receiver;
    const charge = this.#charge;
    charge.receivedBytes = receiver._bufferedBytes + receiver._messageLength;
    const parts = receiver._buffers.length + receiver._fragments.length;
    // The first view keeps the earlier part of its socket chunk alive.
    const retainedBytes = (receiver._mask ?? receiver._buffers[0])?.byteOffset ?? 0;
    if (charge.receivedBytes > unreservedBytesMax && charge.reservedBytes === 0 && !this.#isBlocked) {
      if (account.isAnonymous) void this.#requireIdentity();
      else charge.reserve(limits.maxMessageBytes);
    }
    charge.set(charge.receivedBytes + retainedBytes + parts * overheadBytes.chunk);
    if (charge.exceedsShare && !this.#isBlocked) this.#deny(account.reject());
    onBuffered();
  }

  async #requireIdentity(): Promise<void> {
    const { account, peer } = this.#options;
    const { path, headers: metadata } = this.#request;
    this.#isBlocked = true;
    const denial = await account.require({ path, metadata, peer });
    if (denial !== undefined) return this.#deny(denial);
    this.#isBlocked = false;
    this.#chargeIncomplete();
  }

  /** Stops reading for good, because the client's close frame would follow the rest of its message. */
  #deny({ message }: Error): void {
    this.#isBlocked = true;
    this.#webSocket.close(CloseCode.policyViolation, Buffer.from(message).subarray(0, closeReasonBytesMax));
    this.#request.abort();
  }

  onBodyStarved(): void {
    this.#delivered?.release();
  }

  onBodyRemoved(): void {
    if (!this.#body.isOpen) this.#delivered?.release();
    this.#options.onBuffered();
  }

  /** The memory of the client's complete messages that the handler has not read. */
  get heldBytes(): number {
    return this.#body.heldBytes;
  }

  /** Whether the socket must not be read. A closing one is read, to receive the client's close frame. */
  get isFull(): boolean {
    if (this.#isBlocked || (this.#charge.reservedBytes > 0 && !this.#charge.isGranted)) return true;
    return this.#isOpen && this.heldBytes >= this.#options.limits.bodyHighWaterBytes;
  }

  /** Unless the library knows of a pause, it resumes the socket after a large chunk. */
  setPaused(isPaused: boolean): void {
    if (isPaused) this.#webSocket.pause();
    else this.#webSocket.resume();
  }

  #onPing(payload: Buffer): void {
    if (!this.#isOpen) return;
    if (this.#isBackedUp) this.#pendingPong = Buffer.from(payload);
    else this.#webSocket.pong(Buffer.from(payload));
    this.#options.unsent.count();
  }

  // ---- to the client ----

  get #isBackedUp(): boolean {
    return this.#socket.writableLength >= this.#options.limits.bodyHighWaterBytes;
  }

  onDrain(): void {
    if (this.#pendingPong !== undefined && this.#isOpen) this.#webSocket.pong(this.#pendingPong);
    this.#pendingPong = undefined;
    const wake = this.#wake;
    this.#wake = undefined;
    wake?.();
  }

  async #serve(): Promise<void> {
    const { handler, peer, onError } = this.#options;
    const request = this.#request;
    try {
      await this.#sendResponse(await handler(request, peer));
      // If the request was aborted while the client is still connected, the server is shutting down.
      this.#close(request.isAborted ? CloseCode.goingAway : CloseCode.normal);
    } catch (cause) {
      if (!request.isAborted) onError(cause);
      this.#close(CloseCode.internalError);
    }
  }

  async #sendResponse(response: HttpResponse): Promise<void> {
    const { body } =
      response instanceof CompleteResponse ? new Response(Buffer.concat(response.parts)) : response;
    const lines = new LineFrames(this.#webSocket);
    const reader = body?.getReader();
    for (;;) {
      const read = await reader?.read();
      if (read?.value === undefined) lines.end();
      else lines.push(read.value);
      this.#options.unsent.count();
      if (read === undefined || read.done) return;
      if (this.#isBackedUp && !this.#socket.destroyed) {
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
      }
      if (!this.#isOpen) {
        await reader?.cancel().catch(() => {});
        return;
      }
    }
  }
}
