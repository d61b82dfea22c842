/** Sends messages to one peer on a stream that the peer has opened. */
import { Buffer } from "node:buffer";
import type { Message } from "../../codec/raftpb/message.ts";
import { assert } from "../../lib/assert.ts";
import type { Timer } from "../../lib/clock.ts";
import type { MemberId } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import { formatId } from "../../state/membership/member.ts";
import { untilNextMultipleMs } from "../../transport/timers/aligned-delay.ts";
import { IdleTimer } from "../../transport/timers/idle-timer.ts";
import { chunkHeadBytes, chunkTailBytes, type OutgoingStream, sealChunk } from "../exchange.ts";
import { AppendEncoder } from "../frames/append-frames.ts";
import { type FrameEncoder, linkHeartbeat } from "../frames/frame.ts";
import { MessageEncoder } from "../frames/message-frames.ts";
import type { PeerContext } from "../peer-context.ts";
import { PeerSendQueue } from "./send-queue.ts";
import { type StreamType, streamTypes } from "./stream-type.ts";

export interface StreamWriterOptions
  extends Omit<PeerContext, "local" | "picker" | "client" | "onLocalRemoved"> {
  readonly type: StreamType;
  readonly localId: MemberId;
}

/**
 * The largest buffer that a completed write has returned, shared by all writers. Encoding into newly
 * allocated memory takes a page fault per 4 KiB, which costs several times as much as the copy.
 */
let spareBuffer: Buffer | undefined;
/** Fits a full batch that ends with an append of the default maximum size. */
const spareBytesMax = 1280 * 1024;

function takeBuffer(bytes: number): Buffer {
  const spare = spareBuffer;
  if (spare === undefined || spare.length < bytes) return Buffer.allocUnsafe(bytes);
  spareBuffer = undefined;
  return spare;
}

function releaseBuffer(buffer: Buffer): void {
  if (buffer.length <= spareBytesMax && buffer.length > (spareBuffer?.length ?? 0)) spareBuffer = buffer;
}

/** A stream that was written to within this part of the interval needs no link heartbeat. */
const quietFraction = 2 / 3;

/** An encoded HTTP chunk: the first `length` bytes of `buffer`, of which `writtenBytes` have been written. */
interface Batch {
  readonly buffer: Buffer;
  readonly length: number;
  writtenBytes: number;
}

export class StreamWriter {
  readonly #options: StreamWriterOptions;
  readonly #logger: Logger;
  readonly #queue: PeerSendQueue;
  #stream: OutgoingStream | undefined;
  #encoder: FrameEncoder = new MessageEncoder();
  /** The batch being written. */
  #batch: Batch | undefined;
  #isBlocked = false;
  /** Set by `endStream` until the queue is empty. */
  #isEnding = false;
  #heartbeatTimer: Timer | undefined;
  #writtenMs = Number.NEGATIVE_INFINITY;
  /** Write timeout, active while the socket is blocked. */
  readonly #stall: IdleTimer;

  constructor(options: StreamWriterOptions) {
    this.#options = options;
    this.#logger = options.logger;
    this.#queue = new PeerSendQueue(options.limits);
    this.#stall = new IdleTimer(options.clock, options.limits.streamStallTimeoutMs, () => {
      const stream = this.#stream;
      this.#lose("write", "i/o timeout");
      stream?.destroy();
    });
    this.#log("info", "started stream writer with remote peer");
  }

  get isWorking(): boolean {
    return this.#stream !== undefined;
  }

  /** Switches to `stream` and closes the previous one. */
  attach(stream: OutgoingStream): void {
    const { type, status } = this.#options;
    this.abandonStream();
    this.#stream = stream;
    // The peer's decoder is reset for each stream, so the encoder must be too.
    this.#encoder = type === "append" ? new AppendEncoder() : new MessageEncoder();
    stream.onDrain(() => {
      if (stream === this.#stream) this.#onDrain();
    });
    stream.onClose(() => {
      if (stream === this.#stream) this.#lose("write", "connection closed by the remote");
    });
    status.activate();
    this.#log("info", "established TCP streaming connection with remote peer");
    this.#scheduleHeartbeat();
  }

  /**
   * Extends the write timeout. On a slow link, the socket stays blocked for much longer while the kernel
   * sends its buffer, and a peer that is alive replaces a stream on which it receives nothing.
   */
  peerIsAlive(): void {
    if (this.#isBlocked) this.#stall.touch();
  }

  /** Queues a message until `flush`. Call only while `isWorking`. Returns false if the queue is full. */
  send(message: Message): boolean {
    return this.#queue.push(message);
  }

  /** Closes the stream once the queued messages are written, so that none is lost. */
  endStream(): void {
    this.#isEnding = this.isWorking;
    this.flush();
  }

  /** Closes the stream at once, and discards the queued messages. */
  abandonStream(): void {
    const hadOne = this.#detach((stream) => stream.end());
    if (hadOne) this.#log("warn", "closed TCP streaming connection with remote peer");
  }

  stop(): void {
    this.abandonStream();
    this.#log("info", "stopped TCP streaming connection with remote peer");
  }

  /** Writes the queued messages, as far as the socket accepts them. The rest follow when it drains. */
  flush(): void {
    while (this.#stream !== undefined && !this.#isBlocked) {
      const stream = this.#stream;
      const batch = this.#batch ?? this.#nextBatch();
      if (batch === undefined && this.#isEnding) this.#detach((ended) => ended.end());
      if (batch === undefined) return;
      this.#writtenMs = this.#options.clock.monotonicMs();
      const start = batch.writtenBytes;
      batch.writtenBytes = Math.min(start + this.#options.limits.writeBytes, batch.length);
      const isLastPart = batch.writtenBytes === batch.length;
      this.#batch = isLastPart ? undefined : batch;
      if (!stream.write(batch.buffer.subarray(start, batch.writtenBytes))) this.#block();
      else if (isLastPart && stream.waitingBytes === 0) releaseBuffer(batch.buffer);
    }
  }

  /** Encodes the next batch of messages as one HTTP chunk. */
  #nextBatch(): Batch | undefined {
    let bytes = 0;
    while (bytes < this.#options.limits.batchBytes) {
      const message = this.#queue.shift();
      if (message === undefined) break;
      bytes += this.#encoder.add(message);
    }
    return bytes === 0 ? undefined : this.#encode(bytes);
  }

  #encode(bytes: number): Batch {
    const length = chunkHeadBytes + bytes + chunkTailBytes;
    const buffer = takeBuffer(length);
    const end = this.#encoder.write(buffer, chunkHeadBytes);
    assert(end === chunkHeadBytes + bytes, "peer: encoded frame size differs from the computed size");
    sealChunk(buffer, length);
    this.#options.series.sentBytes.inc(bytes);
    return { buffer, length, writtenBytes: 0 };
  }

  #block(): void {
    this.#isBlocked = true;
    this.#stall.start();
  }

  #onDrain(): void {
    this.#stall.stop();
    this.#isBlocked = false;
    this.flush();
  }

  /** All streams of this process send their link heartbeats together, so that each side wakes up once. */
  #scheduleHeartbeat(): void {
    const { clock, limits } = this.#options;
    const delayMs = untilNextMultipleMs(clock.monotonicMs(), limits.linkHeartbeatMs);
    this.#heartbeatTimer = clock.after(delayMs, () => {
      this.#scheduleHeartbeat();
      const quietMs = clock.monotonicMs() - this.#writtenMs;
      if (quietMs >= quietFraction * limits.linkHeartbeatMs) this.#sendHeartbeat();
    });
  }

  #sendHeartbeat(): void {
    // Pending messages already keep the stream alive.
    if (this.#isBlocked || this.#batch !== undefined || this.#queue.length > 0) return;
    this.#batch = this.#encode(this.#encoder.add(linkHeartbeat));
    this.flush();
  }

  #lose(action: string, reason: string): void {
    const { status, series, type } = this.#options;
    this.#detach(() => {});
    status.deactivate({ source: streamTypes[type].name, action }, reason);
    series.sentFailures.inc();
    this.#log("warn", "lost TCP streaming connection with remote peer");
  }

  /** Detaches the current stream and discards its queue. Returns false if there was none. */
  #detach(end: (stream: OutgoingStream) => void): boolean {
    const stream = this.#stream;
    if (stream === undefined) return false;
    this.#stream = undefined;
    this.#isEnding = false;
    this.#heartbeatTimer?.cancel();
    this.#stall.stop();
    const losesSome = this.#queue.length > 0 || this.#batch !== undefined || this.#isBlocked;
    this.#queue.clear();
    this.#batch = undefined;
    this.#isBlocked = false;
    end(stream);
    if (losesSome) this.#options.onLost();
    return true;
  }

  #log(level: "info" | "warn", text: string): void {
    const { type, localId, peerId } = this.#options;
    this.#logger[level](text, {
      "stream-writer-type": streamTypes[type].name,
      "local-member-id": formatId(localId),
      "remote-peer-id": formatId(peerId),
    });
  }
}
