import type { CoarseTimers, TimerEntry } from "../timers/coarse-timers.ts";
import type { FrameWriter } from "./frame-writer.ts";
import { ErrorCode, maxStreamId } from "./protocol.ts";

interface DrainConnection {
  readonly environment: { readonly timers: CoarseTimers };
  readonly frames: FrameWriter;
  readonly streams: { readonly size: number };
  readonly isClosing: boolean;
  readonly lastStreamId: number;
  close(): void;
}

/** How long to wait for the acknowledgement of the ping between the two GOAWAY frames. */
const drainPingTimeoutMs = 1_000;
const drainPing = Buffer.from("draining", "latin1");

/**
 * Graceful shutdown (RFC 9113, 6.8). The first GOAWAY tells the client to stop sending requests, without
 * rejecting those in flight. The acknowledgement of a ping sent after it proves that the client has seen it.
 * A second GOAWAY then names the last stream that will be served, and the connection closes once all streams
 * have completed.
 */
export class Drain {
  readonly #connection: DrainConnection;
  #state: "open" | "announced" | "final" = "open";
  /** The stream that the latest GOAWAY has named as the last one. */
  #namedStreamId = maxStreamId;
  #timer: TimerEntry | undefined = undefined;

  constructor(connection: DrainConnection) {
    this.#connection = connection;
  }

  /** Whether new streams must be rejected. */
  get rejectsNewStreams(): boolean {
    return this.#state === "final";
  }

  start(): void {
    const connection = this.#connection;
    if (this.#state !== "open" || connection.isClosing) return;
    this.#state = "announced";
    connection.frames.goaway(maxStreamId, ErrorCode.noError, "graceful_stop");
    connection.frames.ping(drainPing, 0, false);
    this.#timer = connection.environment.timers.arm(drainPingTimeoutMs, { onTimer: () => this.#finish() });
  }

  onPingAck(bytes: Buffer, start: number): void {
    if (this.#state === "announced" && drainPing.equals(bytes.subarray(start, start + 8))) this.#finish();
  }

  #finish(): void {
    if (this.#state !== "announced") return;
    this.#endWith(this.#connection.lastStreamId);
    if (this.#connection.streams.size === 0) this.#connection.close();
  }

  /**
   * Call before a stream that had no effect is reset. If no later one was accepted, a GOAWAY excludes it,
   * because gRPC's C core repeats such a call, but not one that only gets REFUSED_STREAM.
   */
  exclude(streamId: number): void {
    const isLast = streamId === Math.min(this.#namedStreamId, this.#connection.lastStreamId);
    if (this.#state !== "open" && isLast) this.#endWith(Math.max(0, streamId - 2));
  }

  #endWith(lastStreamId: number): void {
    this.#state = "final";
    this.#namedStreamId = lastStreamId;
    this.#timer?.cancel();
    this.#connection.frames.goaway(lastStreamId, ErrorCode.noError, "graceful_stop");
  }

  /** Called when the last open stream has closed. */
  onIdle(): void {
    if (this.#state === "final") this.#connection.close();
  }

  stop(): void {
    this.#timer?.cancel();
  }
}
