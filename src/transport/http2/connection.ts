import type { Socket } from "node:net";
import type { ConnectionSendBudget } from "../../lib/connection-send-budget.ts";
import { forEachYielding } from "../../lib/yielding-queue.ts";
import { HpackDecoder } from "../hpack/decoder.ts";
import type { RequestAccount } from "../request-budget.ts";
import { BlockCache } from "./block-cache.ts";
import { Drain } from "./drain.ts";
import type { Http2Environment } from "./environment.ts";
import { FloodGuard } from "./flood-guard.ts";
import { FrameWriter } from "./frame-writer.ts";
import { dispatchFrame } from "./frames/dispatch.ts";
import type { HeaderAssembly } from "./frames/headers.ts";
import { HeadMemo } from "./head-memo.ts";
import { IdRing } from "./id-ring.ts";
import { Input } from "./input.ts";
import { Keepalive } from "./keepalive.ts";
import type { ConnectionLimits } from "./limits.ts";
import { Lingering } from "./lingering.ts";
import { Output } from "./output.ts";
import {
  ConnectionError,
  defaultHeaderTableBytes,
  defaultInitialWindow,
  defaultMaxFrameBytes,
  ErrorCode,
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
import { Unsent } from "./unsent.ts";

/** How long a connection that we ended stays half open, so that the peer can read our GOAWAY. */
const lingerAfterErrorMs = 1_000;

/**
 * One HTTP/2 connection, server side: it owns the socket's bytes, the streams and their windows. Frames are handled
 * by the functions in frames/, one file a type; they work on the public fields here.
 */
export class Http2Connection {
  readonly environment: Http2Environment;
  readonly limits: ConnectionLimits;
  readonly socket: Socket;
  /** What the application wants to know of the peer. */
  readonly peer: unknown;
  /** What answers take up here. */
  readonly room: ConnectionSendBudget;
  readonly requests: RequestAccount;
  readonly receiving: ReceiveWindow;
  readonly output: Output;
  readonly frames: FrameWriter;
  readonly sending: SendQueue;
  readonly hpack: HpackDecoder;
  readonly cache: BlockCache;
  readonly heads = new HeadMemo();
  readonly guard: FloodGuard;
  readonly keepalive: Keepalive;
  /** The streams that are not closed. */
  readonly streams = new StreamTable();
  /** Kept for the application: how it encodes answers on this connection. */
  encoding: unknown = undefined;

  lastStreamId = 0;
  peerInitialWindow = defaultInitialWindow;
  peerHeaderTableBytes = defaultHeaderTableBytes;
  assembly: HeaderAssembly | undefined = undefined;
  readonly input: Input;
  readonly #drainState: Drain;
  readonly #reset: IdRing;
  readonly #ended: IdRing;
  readonly #lingering: Lingering;
  #flushRequested = false;
  readonly #unsent: Unsent;
  /** No more frames are read. */
  isClosing = false;
  /** The socket is gone. */
  isClosed = false;

  constructor(
    environment: Http2Environment,
    socket: Socket,
    peer: { room: ConnectionSendBudget; requests: RequestAccount },
  ) {
    const { room, requests } = peer;
    this.environment = environment;
    this.limits = environment.limits;
    this.socket = socket;
    this.peer = peer;
    this.room = room;
    this.requests = requests;
    this.receiving = new ReceiveWindow(this);
    room.shed = () => this.#shed();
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
    this.#unsent = new Unsent(socket, room);
    this.#lingering = new Lingering(this);
  }

  /** Sends our half of the preface, then handles what the listener read while it looked what this is. */
  start(first: Buffer): void {
    const { socket, limits } = this;
    socket.on("data", (chunk: Buffer) => this.input.receive(chunk));
    socket.on("drain", () => this.#onSocketDrain());
    socket.on("error", () => {});
    socket.on("end", () => this.#onSocketGone());
    socket.on("close", () => this.#onSocketGone());
    this.frames.settings([
      [settingMaxConcurrentStreams, limits.maxConcurrentStreams],
      [settingInitialWindowSize, limits.streamWindowBytes],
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

  /** The peer's decoder may keep another amount of fields than before. */
  onPeerHeaderTable(bytes: number): void {
    this.peerHeaderTableBytes = bytes;
    this.environment.application.onPeerHeaderTable(this);
  }

  /** A frame on a stream that is not open: an error, unless it was under way when we reset the stream. */
  onLateFrame(streamId: number, what: string): void {
    this.checkNotIdle(streamId, what);
    if (this.#reset.has(streamId)) return;
    if (what === "DATA") throw new StreamError(streamId, ErrorCode.streamClosed, "DATA on a closed stream");
    const code = this.#ended.has(streamId) ? ErrorCode.streamClosed : ErrorCode.protocolError;
    throw new ConnectionError(code, `${what} on a closed stream`);
  }

  /** 5.1: on an idle stream nothing but HEADERS and PRIORITY may come; even numbers are ours, and we use none. */
  checkNotIdle(streamId: number, what: string): void {
    if (streamId > this.lastStreamId || (streamId & 1) === 0) {
      throw new ConnectionError(ErrorCode.protocolError, `${what} on an idle stream`);
    }
  }

  // ---- streams ----

  /** A request's headers are in. */
  openStream(id: number, head: RequestHead, isEnd: boolean): void {
    if (this.#drainState.refuses || this.streams.size >= this.limits.maxConcurrentStreams) {
      this.environment.counters.streamsRefused++;
      throw new StreamError(id, ErrorCode.refusedStream, "too many streams");
    }
    this.environment.counters.streamsOpened++;
    const stream = this.environment.application.makeStream(this, id, head);
    this.streams.add(stream);
    stream.remoteClosed = isEnd;
    stream.onOpen();
    if (isEnd) this.onRemoteEnd(stream);
  }

  /** The peer's last frame on a stream was handled. */
  onRemoteEnd(stream: Http2Stream): void {
    stream.onRequestEnd();
    if (stream.localClosed) this.complete(stream);
  }

  onPeerReset(stream: Http2Stream, code: ErrorCode): void {
    this.environment.counters.streamsReset++;
    const isEarly = !stream.localClosed;
    stream.remoteClosed = true;
    stream.localClosed = true;
    this.#forget(stream);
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
    this.#forget(stream);
  }

  /** A stream came to its regular end on both sides. */
  complete(stream: Http2Stream): void {
    if (!this.streams.has(stream)) return;
    this.guard.onStreamDone();
    this.#forget(stream);
  }

  #forget(stream: Http2Stream): void {
    if (!this.streams.delete(stream)) return;
    this.#ended.add(stream.id);
    this.#lingering.delete(stream);
    if (stream.outgoing !== undefined) this.#dropOutput(stream.outgoing);
    if (this.streams.size === 0) this.#drainState.onIdle();
  }

  /** We are done with a stream and the peer is not. */
  linger(stream: Http2Stream): void {
    this.#lingering.add(stream);
  }

  // ---- output ----

  addPending(bytes: number): void {
    this.room.changePending(bytes);
  }

  #dropOutput(outgoing: SendBuffer): void {
    this.#setUnread(outgoing, 0);
    const dropped = outgoing.drop();
    if (dropped > 0) this.room.changePending(-dropped);
  }

  #setUnread(outgoing: SendBuffer, bytes: number): void {
    this.room.unreadBytes += bytes - outgoing.unreadBytes;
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

  /** `isNews` as in `FlushQueue.add`. */
  requestFlush(isNews = false): void {
    if (this.#flushRequested) return;
    this.#flushRequested = true;
    this.environment.flushQueue.add(this, isNews);
  }

  /** The end of a turn: everything that was said in it goes to the socket. */
  flush(): void {
    this.#flushRequested = false;
    if (this.isClosed) return;
    if (!this.isClosing) this.receiving.update();
    const isUnfinished = this.sending.canPump && this.#pump();
    this.output.send();
    this.#unsent.count();
    if (!this.guard.allowsOutput(this.output.sentBytes, this.socket.writableLength)) {
      this.fail(new ConnectionError(ErrorCode.enhanceYourCalm, "answers to PING and SETTINGS are not read"));
    }
    if (isUnfinished) setImmediate(() => this.requestFlush());
  }

  /**
   * A stream runs code of the application when its bytes are sent. A fault there ends this connection, not the
   * server.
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

  /** Whether new requests must wait because too much output is pending. Unread streams and one large response do not count. */
  get isOverloaded(): boolean {
    return this.room.exceeds(this.limits.maxPendingOutputBytes);
  }

  /**
   * Resets the streams whose answers are not read, because other connections need the memory; streams with little
   * waiting stay. If there is no such stream, the unread bytes are in the socket or in very many streams, and the
   * connection ends.
   */
  #shed(): void {
    this.#unsent.count();
    if (this.room.pendingBytes === 0) return;
    const leastBytes = this.limits.socketHighWaterBytes / 4;
    const unread = [...this.streams.values()].filter(({ pendingBytes }) => pendingBytes >= leastBytes);
    for (const stream of unread) {
      this.resetStream(stream, ErrorCode.enhanceYourCalm);
      stream.onAborted(ErrorCode.enhanceYourCalm);
    }
    if (unread.length === 0) this.abandon("the peer reads nothing, and others need the memory");
  }

  // ---- the end ----

  /** Asks the client to go elsewhere, and closes once its calls are done. */
  drain(): void {
    this.#drainState.begin();
  }

  onPingAnswer(bytes: Buffer, start: number): void {
    this.#drainState.onPingAnswer(bytes, start);
  }

  /** Ends the connection because of an error: GOAWAY, then the socket closes. */
  fail(cause: unknown): void {
    if (this.isClosing) return;
    const isProtocol = cause instanceof ConnectionError;
    this.environment.counters.connectionErrors++;
    this.environment.onError(cause, this);
    const code = isProtocol ? cause.code : ErrorCode.internalError;
    this.frames.goaway(this.lastStreamId, code, isProtocol ? cause.message : "internal error");
    this.#finish();
    // After ENHANCE_YOUR_CALM the end comes later, because the client may only wait for it to come back with more.
    if (code !== ErrorCode.enhanceYourCalm) this.socket.end();
  }

  /** Sends what is encoded, then closes. Open streams are aborted. */
  close(): void {
    if (this.isClosing) return;
    this.#finish();
    this.socket.end();
  }

  #finish(): void {
    this.isClosing = true;
    this.#abortStreams();
    this.flush();
    // Bytes that are still unread when a socket closes make the kernel drop what it has not delivered, GOAWAY
    // included: so the socket stays open for reading for a moment.
    this.socket.resume();
    this.environment.timers.arm(lingerAfterErrorMs, { onTimer: () => this.socket.destroy() });
  }

  /** Closes without a word: the peer is not there to hear it. */
  abandon(reason: string): void {
    this.environment.onError(new ConnectionError(ErrorCode.noError, reason), this);
    this.#onSocketGone();
  }

  #onSocketGone(): void {
    if (this.isClosed) return;
    this.isClosing = true;
    this.isClosed = true;
    this.output.close();
    this.keepalive.stop();
    this.#lingering.stop();
    this.input.stop();
    this.#drainState.stop();
    this.#abortStreams();
    this.requests.close();
    this.socket.destroy();
    this.#unsent.count();
    this.environment.onClosed(this);
  }

  /** Closes at once. */
  destroy(): void {
    this.#onSocketGone();
  }

  /** Closes at once a connection without streams. Its client may call again, on another one. */
  dismiss(): void {
    this.frames.goaway(this.lastStreamId, ErrorCode.noError, "too many connections");
    this.flush();
    this.destroy();
  }

  #abortStreams(): void {
    const open = [...this.streams.values()];
    this.streams.clear();
    for (const stream of open) {
      stream.remoteClosed = true;
      stream.localClosed = true;
      if (stream.outgoing !== undefined) this.#dropOutput(stream.outgoing);
    }
    // The connection is over, but there may be very many streams to tell.
    forEachYielding(open, this.environment.clock, (stream) => stream.onAborted(ErrorCode.cancel));
  }
}
