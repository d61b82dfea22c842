import type { Socket } from "node:net";
import { forEachYielding } from "../../lib/yielding-queue.ts";
import { type Account, type AccountOwner, isReleasing } from "../admission/account.ts";
import type { ConnectionSendBudget } from "../admission/connection-send-budget.ts";
import { notReadingReason } from "../admission/send-budget.ts";
import { HpackDecoder } from "../hpack/decoder.ts";
import { BdpPing } from "./bdp-ping.ts";
import { BlockCache } from "./block-cache.ts";
import { Drain } from "./drain.ts";
import type { Http2Environment } from "./environment.ts";
import { FloodGuard } from "./flood-guard.ts";
import { FrameWriter } from "./frame-writer.ts";
import { dispatchFrame } from "./frames/dispatch.ts";
import type { HeaderAssembly } from "./frames/frame-connection.ts";
import { HeadMemo } from "./head-memo.ts";
import { Input } from "./input.ts";
import { Keepalive } from "./keepalive.ts";
import type { ConnectionLimits } from "./limits.ts";
import { LingeringStreams } from "./lingering-streams.ts";
import { Output } from "./output.ts";
import {
  defaultHeaderTableBytes,
  defaultInitialWindow,
  defaultMaxFrameBytes,
  ErrorCode,
  Http2ConnectionError,
  StreamError,
  settingInitialWindowSize,
  settingMaxConcurrentStreams,
  settingMaxHeaderListSize,
} from "./protocol.ts";
import { ReceiveWindow } from "./receive-window.ts";
import type { RequestHead } from "./request-head.ts";
import type { SendBuffer } from "./send-buffer.ts";
import { SendQueue } from "./send-queue.ts";
import type { Http2Stream } from "./stream.ts";
import { StreamTable } from "./stream-table.ts";
import { UnsentBytes } from "./unsent-bytes.ts";

/** How long a connection closed by the server stays half-open, so that the peer can read the GOAWAY. */
const lingerAfterErrorMs = 1_000;
/**
 * Limits the heads that a connection over its share makes the server decode and discard to 1.6 MB per second.
 */
const rejectedBytesPerControlFrame = 16;

/**
 * The server side of one HTTP/2 connection. It owns the socket, the streams and their flow-control windows.
 * Frames are handled by the functions in frames/ (one file per frame type), which operate on the public
 * fields of this class.
 */
export class Http2Connection implements AccountOwner {
  readonly environment: Http2Environment<Http2Connection>;
  readonly limits: ConnectionLimits;
  readonly socket: Socket;
  /** Opaque information about the peer, for the application. */
  readonly peer: unknown;
  /** Budget for this connection's unread responses. */
  readonly sendBudget: ConnectionSendBudget;
  readonly account: Account;
  readonly receiving: ReceiveWindow;
  readonly output: Output;
  readonly frames: FrameWriter;
  readonly sending: SendQueue;
  readonly hpack: HpackDecoder;
  readonly cache: BlockCache;
  readonly heads = new HeadMemo();
  readonly guard: FloodGuard;
  readonly keepalive: Keepalive;
  readonly bdpPing: BdpPing = new BdpPing(this);
  /** Open and half-closed streams. */
  readonly streams = new StreamTable();
  /** Opaque per-connection state of the application's response encoder. */
  encoding: unknown = undefined;

  lastStreamId = 0;
  peerInitialWindow = defaultInitialWindow;
  peerHeaderTableBytes = defaultHeaderTableBytes;
  assembly: HeaderAssembly | undefined = undefined;
  readonly input: Input;
  readonly #drainState: Drain;
  readonly #reset: IdRing;
  readonly #ended: IdRing;
  readonly #lingering: LingeringStreams;
  #flushRequested = false;
  readonly #unsent: UnsentBytes;
  /** Once set, no more frames are processed. */
  isClosing = false;
  /** Set once the socket has closed. */
  isClosed = false;

  constructor(
    environment: Http2Environment<Http2Connection>,
    socket: Socket,
    openPeer: (owner: AccountOwner) => { readonly account: Account },
  ) {
    const peer = openPeer(this);
    const { account } = peer;
    const { sendBudget } = account;
    this.environment = environment;
    this.limits = environment.limits;
    this.socket = socket;
    this.peer = peer;
    this.sendBudget = sendBudget;
    this.account = account;
    this.receiving = new ReceiveWindow(this);
    const { limits, timers } = environment;
    this.input = new Input(this);
    this.output = new Output({
      socket,
      pool: environment.pool,
      highWaterBytes: limits.socketHighWaterBytes,
      onFirstByte: () => this.requestFlush(),
    });
    this.frames = new FrameWriter(this.output, defaultMaxFrameBytes);
    this.sending = new SendQueue(this);
    this.hpack = new HpackDecoder({
      tableBytes: defaultHeaderTableBytes,
      maxListBytes: limits.maxHeaderListBytes,
    });
    this.cache = new BlockCache({ slots: limits.blockCacheSlots, maxBlockBytes: limits.blockCacheBytes });
    this.guard = new FloodGuard(limits, timers.now());
    this.keepalive = new Keepalive(this, environment.keepalive, timers);
    this.#reset = new IdRing(limits.maxRememberedResets);
    this.#ended = new IdRing(limits.maxRememberedResets);
    this.#drainState = new Drain(this);
    this.#unsent = new UnsentBytes(socket, sendBudget);
    this.#lingering = new LingeringStreams(this);
  }

  /**
   * Sends the server preface, then processes `first`, the bytes that the listener read to detect the
   * protocol.
   */
  start(first: Buffer): void {
    const { socket, limits } = this;
    socket.on("data", (chunk: Buffer) => this.input.receive(chunk));
    socket.on("drain", () => this.#onSocketDrain());
    socket.on("error", () => {});
    socket.on("end", () => this.#onSocketClosed());
    socket.on("close", () => this.#onSocketClosed());
    this.frames.settings([
      [settingMaxConcurrentStreams, this.receiving.streamsMax],
      [settingInitialWindowSize, this.receiving.streamBytes],
      [settingMaxHeaderListSize, limits.maxHeaderListBytes],
    ]);
    this.receiving.start();
    socket.resume();
    this.input.receive(first);
  }

  // ---- input ----

  onFrame(type: number, flags: number, streamId: number, bytes: Buffer, start: number, end: number): void {
    try {
      dispatchFrame(this, type, flags, streamId, bytes, start, end);
    } catch (cause) {
      if (!(cause instanceof StreamError)) throw cause;
      const stream = this.streams.get(cause.streamId);
      this.guard.onReset(stream === undefined ? 0 : this.#ageMs(stream));
      if (stream !== undefined) {
        this.resetStream(stream, cause.code);
        stream.onAborted(cause.code);
      } else {
        this.#reset.add(cause.streamId);
        this.frames.rstStream(cause.streamId, cause.code);
      }
    }
  }

  /** Handles the peer's SETTINGS_HEADER_TABLE_SIZE. */
  onPeerHeaderTable(bytes: number): void {
    this.peerHeaderTableBytes = bytes;
    this.environment.application.onPeerHeaderTable(this);
  }

  /**
   * Handles a frame on a stream that is not open. This is an error unless the server recently reset the
   * stream, in which case the frame may have been in flight.
   */
  onLateFrame(streamId: number, what: string): void {
    this.checkNotIdle(streamId, what);
    if (this.#reset.has(streamId)) return;
    if (what === "DATA") throw new StreamError(streamId, ErrorCode.streamClosed, "DATA on a closed stream");
    const code = this.#ended.has(streamId) ? ErrorCode.streamClosed : ErrorCode.protocolError;
    throw new Http2ConnectionError(code, `${what} on a closed stream`);
  }

  /**
   * RFC 9113, 5.1: only HEADERS and PRIORITY are allowed on an idle stream. Even IDs belong to the server,
   * which never opens streams.
   */
  checkNotIdle(streamId: number, what: string): void {
    if (streamId > this.lastStreamId || (streamId & 1) === 0) {
      throw new Http2ConnectionError(ErrorCode.protocolError, `${what} on an idle stream`);
    }
  }

  // ---- streams ----

  /** Opens a stream for a request whose headers are complete. */
  openStream(id: number, head: RequestHead, isEnd: boolean): void {
    if (this.#drainState.rejectsNewStreams || this.streams.size >= this.receiving.streamsMax) {
      this.environment.counters.streamsRefused++;
      throw new StreamError(id, ErrorCode.refusedStream, "too many streams");
    }
    const { application, counters } = this.environment;
    const stream = application.createStream(this, id, head);
    if (this.isClosing) return;
    const bytes = head.sizeBytes + stream.overheadBytes;
    this.account.spend(1, head.sizeBytes);
    if (!this.account.mayHold(bytes) && !stream.isUrgent && !isReleasing(head.path)) {
      counters.streamsRefused++;
      this.guard.onControlFrame(head.sizeBytes / rejectedBytesPerControlFrame);
      this.frames.headers(id, application.overShareResponse(head, this.account.reject()), true);
      throw new StreamError(id, ErrorCode.refusedStream, "the connection has used up its share of memory");
    }
    counters.streamsOpened++;
    this.account.charge(bytes);
    this.streams.add(stream);
    stream.remoteClosed = isEnd;
    stream.onOpen();
    if (isEnd) this.onRemoteEnd(stream);
  }

  /** Called after the peer's last frame on a stream has been handled. */
  onRemoteEnd(stream: Http2Stream): void {
    stream.onRequestEnd();
    if (stream.localClosed) this.complete(stream);
  }

  onPeerReset(stream: Http2Stream, code: ErrorCode): void {
    this.environment.counters.streamsReset++;
    const isEarly = !stream.localClosed;
    stream.remoteClosed = true;
    stream.localClosed = true;
    this.#removeStream(stream);
    stream.onAborted(code);
    if (isEarly) this.guard.onReset(this.#ageMs(stream));
  }

  #ageMs(stream: Http2Stream): number {
    return this.input.lastReadMs - stream.openedMs;
  }

  resetStream(stream: Http2Stream, code: ErrorCode): void {
    if (stream.localClosed && stream.remoteClosed) return;
    stream.localClosed = true;
    stream.remoteClosed = true;
    this.#reset.add(stream.id);
    if (!this.isClosed) this.frames.rstStream(stream.id, code);
    this.#removeStream(stream);
  }

  /** Resets a stream whose request had no effect, so that the client can repeat it. */
  refuseStream(stream: Http2Stream): void {
    this.#drainState.exclude(stream.id);
    this.resetStream(stream, ErrorCode.refusedStream);
  }

  /** Removes a stream that both sides have closed normally. */
  complete(stream: Http2Stream): void {
    if (!this.streams.has(stream)) return;
    this.guard.onStreamDone();
    this.#removeStream(stream);
  }

  #removeStream(stream: Http2Stream): void {
    if (!this.streams.delete(stream)) return;
    this.account.charge(-stream.head.sizeBytes - stream.overheadBytes);
    this.#ended.add(stream.id);
    this.#lingering.delete(stream);
    if (stream.outgoing !== undefined) this.dropOutput(stream.outgoing);
    if (this.streams.size === 0) this.#drainState.onIdle();
  }

  /** Tracks a stream that the server has finished while the peer is still sending. */
  linger(stream: Http2Stream): void {
    this.#lingering.add(stream);
  }

  // ---- output ----

  addPending(bytes: number): void {
    this.account.spend(0, bytes);
    this.sendBudget.changePending(bytes);
  }

  /** Discards what a stream has queued. */
  dropOutput(outgoing: SendBuffer): void {
    this.#setUnread(outgoing, 0);
    const dropped = outgoing.drop();
    if (dropped > 0) this.sendBudget.changePending(-dropped);
  }

  #setUnread(outgoing: SendBuffer, bytes: number): void {
    this.sendBudget.unreadBytes += bytes - outgoing.unreadBytes;
    outgoing.unreadBytes = bytes;
  }

  /** Must be called whenever a stream's queued output grows or its send window is changed by the peer. */
  schedule(stream: Http2Stream): void {
    const { outgoing, sendWindow } = stream;
    if (outgoing?.isStreaming === true) {
      this.#setUnread(outgoing, Math.max(0, outgoing.pendingBytes - Math.max(0, sendWindow)));
    }
    if (this.sending.add(stream)) this.requestFlush();
  }

  /** See `FlushQueue.add` for `isPriority`. */
  requestFlush(isPriority = false): void {
    if (this.#flushRequested) return;
    this.#flushRequested = true;
    this.environment.flushQueue.add(this, isPriority);
  }

  /** Writes all output from this event-loop iteration to the socket. */
  flush(): void {
    this.#flushRequested = false;
    if (this.isClosed) return;
    if (!this.isClosing) this.receiving.update();
    const isUnfinished = this.sending.canPump && this.#pump();
    this.bdpPing.update();
    this.output.send();
    this.#unsent.count();
    if (!this.guard.allowsOutput(this.output.sentBytes, this.socket.writableLength)) {
      this.fail(
        new Http2ConnectionError(
          ErrorCode.enhanceYourCalm,
          "too many unread PING and SETTINGS acknowledgements",
        ),
      );
    }
    if (isUnfinished) setImmediate(() => this.requestFlush());
  }

  /**
   * Sending runs application callbacks. An exception in one of them closes this connection instead of
   * crashing the server.
   */
  #pump(): boolean {
    try {
      return this.sending.pump();
    } catch (cause) {
      this.fail(cause);
      return false;
    }
  }

  #onSocketDrain(): void {
    this.output.onDrain();
    this.#unsent.count();
    if (this.sending.canPump) this.requestFlush();
  }

  // ---- AccountOwner ----

  onCallKept(): void {
    this.receiving.allowStreamsBeside(this.account.keptCalls);
  }

  discardRereadable(): void {
    for (const stream of this.streams.values()) stream.discardRereadable();
  }

  /**
   * Frees memory for other connections by resetting streams with a large unread backlog. If there are none,
   * the unread bytes are in the socket or spread over many streams, and the connection is closed.
   */
  abortUnread(): void {
    this.#unsent.count();
    if (this.sendBudget.pendingBytes === 0) return;
    const minBytes = this.limits.socketHighWaterBytes / 4;
    const unread = [...this.streams.values()].filter(({ pendingBytes }) => pendingBytes >= minBytes);
    for (const stream of unread) {
      this.resetStream(stream, ErrorCode.enhanceYourCalm);
      stream.onAborted(ErrorCode.enhanceYourCalm);
    }
    if (unread.length === 0) this.abandon(notReadingReason);
  }

  // ---- shutdown ----

  /** Starts a graceful shutdown: sends GOAWAY, and closes once the open calls have completed. */
  drain(): void {
    this.#drainState.start();
  }

  onPingAck(bytes: Buffer, start: number): void {
    this.#drainState.onPingAck(bytes, start);
  }

  /** Closes the connection after an error, sending GOAWAY first. */
  fail(cause: unknown): void {
    if (this.isClosing) return;
    const isProtocol = cause instanceof Http2ConnectionError;
    this.environment.counters.connectionErrors++;
    this.environment.onError(cause, this);
    const code = isProtocol ? cause.code : ErrorCode.internalError;
    this.frames.goaway(this.lastStreamId, code, isProtocol ? cause.message : "internal error");
    this.#finish();
    // After ENHANCE_YOUR_CALM, delay the close so that an abusive client cannot reconnect immediately.
    if (code !== ErrorCode.enhanceYourCalm) this.socket.end();
  }

  /** Aborts open streams, flushes encoded output, and closes the connection. */
  close(): void {
    if (this.isClosing) return;
    this.#finish();
    this.socket.end();
  }

  #finish(): void {
    this.isClosing = true;
    this.bdpPing.stop();
    this.#abortStreams();
    this.flush();
    // Closing a socket with unread input makes the kernel discard undelivered output, including the GOAWAY,
    // so keep reading briefly.
    this.socket.resume();
    this.environment.timers.arm(lingerAfterErrorMs, { onTimer: () => this.socket.destroy() });
  }

  /** Closes without GOAWAY, because the peer is unresponsive. */
  abandon(reason: string): void {
    this.environment.onError(new Http2ConnectionError(ErrorCode.noError, reason), this);
    this.#onSocketClosed();
  }

  #onSocketClosed(): void {
    if (this.isClosed) return;
    this.isClosing = true;
    this.isClosed = true;
    this.output.close();
    this.keepalive.stop();
    this.bdpPing.stop();
    this.#lingering.stop();
    this.input.stop();
    this.#drainState.stop();
    this.#abortStreams();
    this.account.close();
    this.socket.destroy();
    this.#unsent.count();
    this.environment.onClosed(this);
  }

  /** Closes immediately. */
  destroy(): void {
    this.#onSocketClosed();
  }

  /**
   * Immediately closes a connection that has no streams. The GOAWAY lets the client retry on another
   * connection.
   */
  closeIdle(): void {
    this.#closeNow(ErrorCode.noError, "too many connections");
  }

  evict(reason: string): void {
    this.environment.onError(new Http2ConnectionError(ErrorCode.enhanceYourCalm, reason), this);
    this.#closeNow(ErrorCode.enhanceYourCalm, reason);
  }

  #closeNow(code: ErrorCode, reason: string): void {
    if (!this.isClosing) this.frames.goaway(this.lastStreamId, code, reason);
    this.output.send();
    this.destroy();
  }

  #abortStreams(): void {
    const open = [...this.streams.values()];
    this.streams.clear();
    for (const stream of open) {
      stream.remoteClosed = true;
      stream.localClosed = true;
      if (stream.outgoing !== undefined) this.dropOutput(stream.outgoing);
    }
    // There may be very many streams to notify, so yield to the event loop in between.
    forEachYielding(open, this.environment.clock, (stream) => stream.onAborted(ErrorCode.cancel));
  }
}

/** A ring buffer of recent stream IDs, used to distinguish late frames from invalid ones. */
class IdRing {
  readonly #ids: Int32Array;
  #at = 0;

  constructor(length: number) {
    this.#ids = new Int32Array(length);
  }

  add(id: number): void {
    this.#ids[this.#at] = id;
    this.#at = this.#at + 1 === this.#ids.length ? 0 : this.#at + 1;
  }

  has(id: number): boolean {
    return this.#ids.includes(id);
  }
}
