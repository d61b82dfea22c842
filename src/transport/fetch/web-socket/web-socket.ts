/**
 * A WebSocket that carries one POST request: incoming messages are lines of the request body, and lines of
 * the response body are outgoing messages. etcd's gateway does the same, for browsers that cannot stream a
 * request body.
 */
import type { IncomingMessage } from "node:http";
import type { Duplex } from "node:stream";
import type { Peer } from "../../grpc.ts";
import type { UnsentBytes } from "../../http2/unsent-bytes.ts";
import type { CoarseTimers } from "../../timers/coarse-timers.ts";
import { BodyQueue } from "../body-queue.ts";
import type { FetchService } from "../http2-exchange.ts";
import { ClientFrameReader, FrameError, type FrameSink } from "./frame-reader.ts";
import { CloseCode, encodeClose, encodeFrame, Opcode } from "./frames.ts";
import { handshakeResponse, requestHeaders } from "./handshake.ts";
import { LineFrames } from "./line-frames.ts";

/** How long to wait for the client's reply to a close frame. */
const closeWaitMs = 5_000;
const newline = Buffer.from("\n");

export interface WebSocketOptions extends FetchService {
  readonly incoming: IncomingMessage;
  readonly socket: Duplex;
  readonly url: URL;
  readonly peer: Peer;
  readonly timers: CoarseTimers;
  /** Tracks the bytes buffered in `socket`. */
  readonly unsent: UnsentBytes;
}

export class WebSocketConnection implements FrameSink {
  readonly #socket: Duplex;
  readonly #options: WebSocketOptions;
  readonly #controller = new AbortController();
  readonly #reader: ClientFrameReader;
  readonly #body: BodyQueue;
  #heldBytes = 0;
  #isClosing = false;
  /** Payload of a pong that is deferred until the socket drains. */
  #pendingPong: Buffer | undefined;
  #wake: (() => void) | undefined;

  /** Completes the handshake and starts the request. */
  constructor(options: WebSocketOptions) {
    this.#options = options;
    const { socket, limits, inFlight } = options;
    this.#socket = socket;
    this.#reader = new ClientFrameReader(this, limits.maxBodyBytes);
    this.#body = new BodyQueue((bytes) => {
      this.#heldBytes -= bytes;
      if (this.#heldBytes < limits.bodyHighWaterBytes) socket.resume();
    });
    socket.on("data", (chunk: Buffer) => this.#read(chunk));
    socket.on("drain", () => this.#onDrain());
    socket.on("error", () => {});
    socket.on("end", () => this.#socket.destroy());
    inFlight.add(this.#controller);
    socket.on("close", () => {
      inFlight.delete(this.#controller);
      this.#controller.abort();
      this.#body.fail(new Error("client disconnected"));
      this.#onDrain();
    });
    socket.write(handshakeResponse(options.incoming));
    socket.resume();
    void this.#serve();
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
    // Keep reading, but only to receive the client's close frame.
    this.#socket.resume();
    const timer = this.#options.timers.arm(closeWaitMs, { onTimer: () => this.#socket.destroy() });
    this.#socket.on("close", () => timer.cancel());
  }

  // ---- from the client ----

  #read(chunk: Buffer): void {
    try {
      this.#reader.read(chunk);
    } catch (error) {
      const { code, message } =
        error instanceof FrameError ? error : { code: CloseCode.internalError, message: "" };
      this.close(code, message);
      this.#controller.abort();
      // The next frame boundary is unknown, so parsing cannot continue.
      this.#socket.end();
    }
  }

  onPayload(bytes: Uint8Array): void {
    if (this.#isClosing || !this.#body.isOpen) return;
    this.#heldBytes += bytes.length;
    this.#body.push(bytes);
    if (this.#heldBytes >= this.#options.limits.bodyHighWaterBytes) this.#socket.pause();
  }

  onMessageEnd(): void {
    this.onPayload(newline);
  }

  onPing(payload: Buffer): void {
    if (this.#isClosing) return;
    if (this.#isFull) this.#pendingPong = payload;
    else this.#socket.write(encodeFrame(Opcode.pong, [payload]));
  }

  onClose(code: number | undefined): void {
    if (!this.#isClosing) this.#sendClose(encodeClose(code));
    this.#controller.abort();
    this.#socket.end();
  }

  // ---- to the client ----

  get #isFull(): boolean {
    return this.#socket.writableLength >= this.#options.limits.bodyHighWaterBytes;
  }

  #onDrain(): void {
    if (this.#pendingPong !== undefined && !this.#isClosing) {
      this.#socket.write(encodeFrame(Opcode.pong, [this.#pendingPong]));
    }
    this.#pendingPong = undefined;
    const wake = this.#wake;
    this.#wake = undefined;
    wake?.();
  }

  async #serve(): Promise<void> {
    const { handler, peer, url, incoming, onError } = this.#options;
    const { signal } = this.#controller;
    try {
      const headers = requestHeaders(incoming);
      const body = this.#body.stream;
      const request = new Request(url, {
        method: "POST",
        headers,
        body,
        signal,
        duplex: "half",
      } as RequestInit);
      const response = await handler(request, peer);
      await this.#sendResponse(response);
      // If the request was aborted while the client is still connected, the server is shutting down.
      this.close(signal.aborted ? CloseCode.goingAway : CloseCode.normal);
    } catch (cause) {
      if (!signal.aborted) onError(cause);
      this.close(CloseCode.internalError);
    }
  }

  async #sendResponse({ body }: Response): Promise<void> {
    const lines = new LineFrames();
    const reader = body?.getReader();
    for (;;) {
      const read = await reader?.read();
      const frames = read?.value === undefined ? lines.end() : lines.push(read.value);
      for (const frame of frames) if (!this.#isClosing) this.#socket.write(frame);
      this.#options.unsent.count();
      if (read === undefined || read.done) return;
      if (this.#isFull && !this.#socket.destroyed) {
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
