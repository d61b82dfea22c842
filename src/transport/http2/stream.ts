import type { Http2Connection } from "./connection.ts";
import { type ErrorCode, maxWindow } from "./protocol.ts";
import type { RequestHead } from "./request-head.ts";
import { type BlockMaker, SendBuffer } from "./send-buffer.ts";

/**
 * One exchange on a connection: the state of RFC 9113, 5.1, both flow-control windows, and what waits to be sent.
 * The application derives from it: one object a call. There are very many of them, so what only some need is in
 * objects of its own.
 *
 * A stream is made by a request's HEADERS, so it is never idle: it is open, half closed (`remoteClosed` or
 * `localClosed`), or closed (both, or reset), and a closed one is no longer known to its connection.
 */
export abstract class Http2Stream {
  readonly id: number;
  readonly connection: Http2Connection;
  readonly head: RequestHead;
  /** When its HEADERS came, on the timers' clock. */
  readonly openedMs: number;
  /** What the peer lets us send. Negative after it lowered its initial window. */
  sendWindow: number;
  /** What the peer may still send. Negative after we lowered our initial window. */
  receiveWindow: number;
  /** Octets of DATA so far, to be compared with content-length. */
  receivedBytes = 0;
  /** The peer sent END_STREAM or RST_STREAM. */
  remoteClosed = false;
  /** We sent END_STREAM or RST_STREAM. */
  localClosed = false;
  /** What waits to be sent. */
  outgoing: SendBuffer | undefined = undefined;

  constructor(connection: Http2Connection, id: number, head: RequestHead) {
    this.connection = connection;
    this.id = id;
    this.head = head;
    this.openedMs = connection.input.lastReadMs;
    this.sendWindow = connection.peerInitialWindow;
    this.receiveWindow = connection.receiving.streamBytes;
  }

  /** The connection knows the stream now: answers may be sent. */
  abstract onOpen(): void;
  /** The request's body: `bytes[start, end)`. The bytes may be kept. */
  abstract onData(bytes: Buffer, start: number, end: number): void;
  /** The request is whole. Comes after its last `onData`. */
  abstract onRequestEnd(): void;
  /** The exchange is over before its time: the peer reset it, the connection is gone, or we had to reset it. */
  abstract onAborted(code: ErrorCode): void;
  /** Fields after the body. */
  onTrailers(_fields: readonly string[]): void {}
  /** Called when waiting bytes went out. */
  onSent(): void {}

  /** The receive window that this stream should have now, where a stream that buffers nothing has `baseBytes`. */
  protected wantedWindow(baseBytes: number): number {
    return baseBytes;
  }

  /** Sends a WINDOW_UPDATE if the window is well below `wantedWindow`. Called after each DATA frame, and by subclasses. */
  refillWindow(): void {
    if (this.remoteClosed) return;
    const { streamBytes } = this.connection.receiving;
    const increment = Math.min(this.wantedWindow(streamBytes), maxWindow >> 1) - this.receiveWindow;
    if (increment <= 0 || (increment < streamBytes / 2 && this.receiveWindow >= streamBytes / 2)) return;
    this.connection.frames.windowUpdate(this.id, increment);
    this.receiveWindow += increment;
  }

  /** Whether the client has left this stream unread, and such streams have used up the connection's allowance. */
  get isBacklogged(): boolean {
    return this.outgoing !== undefined && this.outgoing.unreadBytes > 0 && this.connection.room.isBacklogged;
  }

  /** Body bytes that wait to be sent. */
  get pendingBytes(): number {
    return this.outgoing === undefined ? 0 : this.outgoing.pendingBytes;
  }

  /** Sends an encoded header block at once: header blocks are not subject to flow control. */
  sendHeaderBlock(block: Uint8Array, isEnd: boolean): void {
    if (this.localClosed) return;
    this.connection.frames.headers(this.id, block, isEnd);
    if (isEnd) this.closeLocal();
  }

  /**
   * Queues one message, the concatenation of `chunks`, to start a DATA frame. The bytes must not change until they are sent.
   * `isStreaming`: the producer waits while the stream is unread.
   */
  queueMessage(chunks: readonly Uint8Array[], isStreaming: boolean): void {
    let length = 0;
    for (const chunk of chunks) length += chunk.length;
    if (this.localClosed || length === 0) return;
    this.outgoing ??= new SendBuffer();
    if (this.outgoing.isFinishing) return;
    this.outgoing.isStreaming ||= isStreaming;
    this.outgoing.push(chunks, length);
    this.connection.addPending(length);
    this.connection.schedule(this);
  }

  /** After what is queued: trailers, or a bare END_STREAM. */
  finish(trailers: BlockMaker | undefined): void {
    if (this.localClosed) return;
    if (this.pendingBytes === 0 && trailers !== undefined) {
      this.sendHeaderBlock(trailers(), true);
      return;
    }
    this.outgoing ??= new SendBuffer();
    if (this.outgoing.isFinishing) return;
    this.outgoing.isFinishing = true;
    this.outgoing.trailers = trailers;
    this.connection.schedule(this);
  }

  /** Ends the exchange with RST_STREAM. What waits is dropped. */
  reset(code: ErrorCode): void {
    this.connection.resetStream(this, code);
  }

  /** We have sent END_STREAM. */
  closeLocal(): void {
    this.localClosed = true;
    if (this.remoteClosed) this.connection.complete(this);
    else this.connection.linger(this);
  }
}
