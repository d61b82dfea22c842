import { overheadBytes } from "../admission/account.ts";
import type { ConnectionSendBudget } from "../admission/connection-send-budget.ts";
import type { FrameWriter } from "./frame-writer.ts";
import { type ErrorCode, maxWindow } from "./protocol.ts";
import type { RequestHead } from "./request-head.ts";
import { type BlockEncoder, SendBuffer } from "./send-buffer.ts";

interface StreamConnection {
  readonly frames: FrameWriter;
  readonly input: { readonly lastReadMs: number };
  readonly receiving: { readonly streamBytes: number };
  readonly sendBudget: ConnectionSendBudget;
  readonly peerInitialWindow: number;
  addPending(bytes: number): void;
  schedule(stream: Http2Stream): void;
  resetStream(stream: Http2Stream, code: ErrorCode): void;
  complete(stream: Http2Stream): void;
  linger(stream: Http2Stream): void;
}

/**
 * One HTTP/2 stream: its state (RFC 9113, 5.1), both flow-control windows, and its queued output. The
 * application subclasses it, so that each call needs only one object. Streams are numerous, so rarely needed
 * state is kept in separate objects.
 *
 * A stream is created by a request's HEADERS frame and is therefore never idle. It is open, half-closed
 * (`remoteClosed` or `localClosed`), or closed (both, or reset). Closed streams are removed from the
 * connection.
 */
export abstract class Http2Stream<Connection extends StreamConnection = StreamConnection> {
  readonly id: number;
  readonly connection: Connection;
  readonly head: RequestHead;
  /** When the HEADERS frame arrived, on the timers' clock. */
  readonly openedMs: number;
  /** Bytes that the server may send. Can be negative after the peer lowers its initial window. */
  sendWindow: number;
  /** Bytes that the peer may send. Can be negative after the server lowers its initial window. */
  receiveWindow: number;
  /** Body bytes received so far, for checking against content-length. */
  receivedBytes = 0;
  /** The peer sent END_STREAM or RST_STREAM. */
  remoteClosed = false;
  /** The server sent END_STREAM or RST_STREAM. */
  localClosed = false;
  /** Output queued for sending. */
  outgoing: SendBuffer | undefined = undefined;

  constructor(connection: Connection, id: number, head: RequestHead) {
    this.connection = connection;
    this.id = id;
    this.head = head;
    this.openedMs = connection.input.lastReadMs;
    this.sendWindow = connection.peerInitialWindow;
    this.receiveWindow = connection.receiving.streamBytes;
  }

  /** The memory of the stream's objects. It must not change. */
  get overheadBytes(): number {
    return overheadBytes.stream;
  }

  /** Whether the stream is opened even if its connection has used up its share of memory. */
  get isUrgent(): boolean {
    return false;
  }

  /** Called once the connection has registered the stream. Responses may be sent from now on. */
  abstract onOpen(): void;
  /** Receives request body data in `bytes[start, end)`. The bytes may be retained. */
  abstract onData(bytes: Buffer, start: number, end: number): void;
  /** Called when the request is complete, after the last `onData`. */
  abstract onRequestEnd(): void;
  /** Called when the stream ends prematurely: either side reset it, or the connection closed. */
  abstract onAborted(code: ErrorCode): void;
  /** Receives the request's trailers. */
  onTrailers(_fields: readonly string[]): void {}
  /** Called after queued bytes have been sent. */
  onSent(): void {}
  /** Frees queued output that can be produced again. */
  discardRereadable(): void {}

  /** Returns the desired receive window. `baseBytes` is the window of a stream that buffers nothing. */
  protected wantedWindow(baseBytes: number): number {
    return baseBytes;
  }

  /**
   * Sends a WINDOW_UPDATE if the window is well below `wantedWindow`. Called after each DATA frame, and by
   * subclasses.
   */
  refillWindow(): void {
    if (this.remoteClosed) return;
    const { streamBytes } = this.connection.receiving;
    const increment = Math.min(this.wantedWindow(streamBytes), maxWindow >> 1) - this.receiveWindow;
    if (increment <= 0 || (increment < streamBytes / 2 && this.receiveWindow >= streamBytes / 2)) return;
    this.connection.frames.windowUpdate(this.id, increment);
    this.receiveWindow += increment;
  }

  /**
   * Whether the client has left this stream unread, and such streams have used up the connection's allowance.
   */
  get isBacklogged(): boolean {
    return (
      this.outgoing !== undefined && this.outgoing.unreadBytes > 0 && this.connection.sendBudget.isBacklogged
    );
  }

  /** Body bytes queued for sending. */
  get pendingBytes(): number {
    return this.outgoing === undefined ? 0 : this.outgoing.pendingBytes;
  }

  /** Sends an encoded header block immediately. Header blocks are not subject to flow control. */
  sendHeaderBlock(block: Uint8Array, isEnd: boolean): void {
    if (this.localClosed) return;
    this.connection.frames.headers(this.id, block, isEnd);
    if (isEnd) this.closeLocal();
  }

  /**
   * Queues one message, the concatenation of `chunks`, to start a new DATA frame. The bytes must not change
   * until they are sent. `isStreaming` means that the producer waits while the stream is unread.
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

  /** Ends the stream after the queued data, with trailers or a bare END_STREAM. */
  finish(trailers: BlockEncoder | undefined): void {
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

  /** Sends RST_STREAM and discards queued output. */
  reset(code: ErrorCode): void {
    this.connection.resetStream(this, code);
  }

  /** Called after the server has sent END_STREAM. */
  closeLocal(): void {
    this.localClosed = true;
    if (this.remoteClosed) this.connection.complete(this);
    else this.connection.linger(this);
  }
}
