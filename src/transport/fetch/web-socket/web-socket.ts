/**
 * A WebSocket that carries one POST request: incoming messages are lines of the request body, and lines of
 * the response body are outgoing messages. etcd's gateway does the same, for browsers that cannot stream a
 * request body.
 */
import type { Duplex } from "node:stream";
import type { Peer } from "../../grpc.ts";
import { CompleteResponse, type HttpRequestHead, type HttpResponse } from "../../http.ts";
import type { UnsentBytes } from "../../http2/unsent-bytes.ts";
import type { CoarseTimers, TimerEntry } from "../../timers/coarse-timers.ts";
import { BodyQueue, type BodySource } from "../body-queue.ts";
import { IncomingRequest } from "../incoming-request.ts";
import type { FetchService } from "../respond.ts";
import { ClientFrameReader, FrameError, type FrameSink } from "./frame-reader.ts";
import { CloseCode, encodeClose, encodeFrame, Opcode } from "./frames.ts";
import { handshakeResponse, requestHeaders } from "./handshake.ts";
import { LineFrames } from "./line-frames.ts";

/** How long to wait for the client's reply to a close frame. */
const closeWaitMs = 5_000;
const newline = Buffer.from("\n");

export interface WebSocketOptions extends FetchService {
  /** The upgrade request, which must be valid. */
  readonly handshake: HttpRequestHead;
  readonly socket: Duplex;
  readonly peer: Peer;
  readonly timers: CoarseTimers;
  /** Tracks the bytes buffered in `socket`. */
  readonly unsent: UnsentBytes;
  /** Called when `heldBytes` or `isFull` has changed. */
  readonly onBuffered: () => void;
}

/** The HTTP/1.1 connection that was upgraded passes on the events of its socket. */
export class WebSocketConnection implements FrameSink, BodySource {
  readonly #socket: Duplex;
  readonly #options: WebSocketOptions;
  readonly #request: IncomingRequest;
  readonly #reader: ClientFrameReader;
  readonly #body: BodyQueue;
  #isClosing = false;
  #closeTimer: TimerEntry | undefined;
  /** Payload of a pong that is deferred until the socket drains. */
  #pendingPong: Buffer | undefined;
  #wake: (() => void) | undefined;

  /** Completes the handshake and starts the request. */
  constructor(options: WebSocketOptions) {
    this.#options = options;
    const { socket, limits, inFlight, handshake } = options;
    this.#socket = socket;
    this.#reader = new ClientFrameReader(this, limits.maxBodyBytes);
    this.#body = new BodyQueue(this);
    const { url, path } = handshake;
    const acceptsCookie = options.handler.webSockets!.acceptsCookie(handshake, options.peer);
    const head = { method: "POST", url, path, headers: requestHeaders(handshake, acceptsCookie) };
    this.#request = new IncomingRequest(head, this.#body);
    inFlight.add(this.#request);
    socket.write(Buffer.from(handshakeResponse(handshake)));
    void this.#serve();
  }

  onSocketClosed(): void {
    this.#closeTimer?.cancel();
    this.#options.inFlight.delete(this.#request);
    this.#request.abort();
    this.#body.fail("client disconnected");
    this.onDrain();
  }

  /** Sends a close frame and gives the client `closeWaitMs` to reply. */
  close(code: CloseCode, reason?: string): void {
    this.#sendClose(encodeClose(code, reason));
  }

  #sendClose(frame: Buffer): void {
    if (this.#isClosing || this.#socket.destroyed) return;
    this.#isClosing = true;
    this.#socket.write(frame);
    this.#body.end();
    this.#options.onBuffered();
    this.#closeTimer = this.#options.timers.arm(closeWaitMs, { onTimer: () => this.#socket.destroy() });
  }

  // ---- from the client ----

  onData(chunk: Buffer): void {
    try {
      this.#reader.read(chunk);
    } catch (error) {
      const { code, message } =
        error instanceof FrameError ? error : { code: CloseCode.internalError, message: "" };
      this.close(code, message);
      this.#request.abort();
      // The next frame boundary is unknown, so parsing cannot continue.
      this.#socket.end();
    }
    this.#options.onBuffered();
  }

  onPayload(bytes: Uint8Array): void {
    if (this.#isClosing || !this.#body.isOpen) return;
    this.#body.push(bytes);
  }

  onBodyRemoved(): void {
    this.#options.onBuffered();
  }

  /** The memory of the client's messages that the handler has not read. */
  get heldBytes(): number {
    return this.#body.heldBytes;
  }

  /** Whether the socket must not be read. A closing one is read, to receive the client's close frame. */
  get isFull(): boolean {
    return !this.#isClosing && this.heldBytes >= this.#options.limits.bodyHighWaterBytes;
  }

  onMessageEnd(): void {
    this.onPayload(newline);
  }

  onPing(payload: Buffer): void {
    if (this.#isClosing) return;
    if (this.#isBackedUp) this.#pendingPong = payload;
    else this.#socket.write(encodeFrame(Opcode.pong, [payload]));
    this.#options.unsent.count();
  }

  onClose(code: number | undefined): void {
    if (!this.#isClosing) this.#sendClose(encodeClose(code));
    this.#request.abort();
    this.#socket.end();
  }

  // ---- to the client ----

  get #isBackedUp(): boolean {
    return this.#socket.writableLength >= this.#options.limits.bodyHighWaterBytes;
  }

  onDrain(): void {
    if (this.#pendingPong !== undefined && !this.#isClosing) {
      this.#socket.write(encodeFrame(Opcode.pong, [this.#pendingPong]));
    }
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
      this.close(request.isAborted ? CloseCode.goingAway : CloseCode.normal);
    } catch (cause) {
      if (!request.isAborted) onError(cause);
      this.close(CloseCode.internalError);
    }
  }

  async #sendResponse(response: HttpResponse): Promise<void> {
    const { body } =
      response instanceof CompleteResponse ? new Response(Buffer.concat(response.parts)) : response;
    const lines = new LineFrames();
    const reader = body?.getReader();
    for (;;) {
      const read = await reader?.read();
      const frames = read?.value === undefined ? lines.end() : lines.push(read.value);
      for (const frame of frames) if (!this.#isClosing) this.#socket.write(frame);
      this.#options.unsent.count();
      if (read === undefined || read.done) return;
      if (this.#isBackedUp && !this.#socket.destroyed) {
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
      }
      if (this.#isClosing || this.#socket.destroyed) {
        await reader?.cancel().catch(() => {});
        return;
      }
    }
  }
}
