import type { CoarseTimers, TimerEntry, TimerTarget } from "../timers/coarse-timers.ts";
import type { FrameWriter } from "./frame-writer.ts";
import { ErrorCode, Http2ConnectionError } from "./protocol.ts";

interface KeepaliveConnection {
  readonly frames: FrameWriter;
  readonly input: { readonly lastReadMs: number };
  readonly streams: { readonly size: number };
  abandon(reason: string): void;
}

export interface KeepaliveLimits {
  /** `--grpc-keepalive-min-time`: minimum interval between client pings. */
  readonly keepaliveMinTimeMs: number;
  /** `--grpc-keepalive-interval`: idle time after which the server pings the client; 0 disables pings. */
  readonly keepaliveIntervalMs: number;
  /** `--grpc-keepalive-timeout`: how long to wait for the acknowledgement of that ping. */
  readonly keepaliveTimeoutMs: number;
}

/** As in grpc-go, the connection is closed when the number of strikes exceeds this. */
const maxPingStrikes = 2;
/** grpc-go's minimum ping interval on a connection without streams, where etcd does not permit keepalive. */
const minTimeWithoutStreamMs = 2 * 3_600_000;
/**
 * Delay before a timed-out ping is checked again. After the process has been paused, timers fire before
 * pending input is read, so the acknowledgement may already be in the socket.
 */
const recheckDelayMs = 50;
const pingPayload = Buffer.from("etclite\0", "latin1");

/**
 * gRPC keepalive in both directions (gRFC A8 and A9): enforces the limit on client pings and sends server
 * pings.
 */
export class Keepalive implements TimerTarget {
  /** Set whenever HEADERS or DATA is sent. The next ping is then allowed and resets the strike count. */
  hasSent = false;
  readonly #connection: KeepaliveConnection;
  readonly #limits: KeepaliveLimits | undefined;
  readonly #timers: CoarseTimers;
  #strikes = 0;
  #lastPingMs = Number.NEGATIVE_INFINITY;
  #timer: TimerEntry | undefined = undefined;
  #pingedAtMs: number | undefined = undefined;
  #isRechecking = false;

  constructor(connection: KeepaliveConnection, limits: KeepaliveLimits | undefined, timers: CoarseTimers) {
    this.#connection = connection;
    this.#limits = limits;
    this.#timers = timers;
    const { keepaliveIntervalMs = 0, keepaliveTimeoutMs = 0 } = limits ?? {};
    // As in etcd, setting either value to zero disables server pings.
    if (keepaliveIntervalMs > 0 && keepaliveTimeoutMs > 0)
      this.#timer = timers.arm(keepaliveIntervalMs, this);
  }

  /**
   * Records a client PING that is not an acknowledgement.
   * @throws Http2ConnectionError if the client pings too often.
   */
  onPing(nowMs: number): void {
    if (this.#limits === undefined) return;
    const last = this.#lastPingMs;
    this.#lastPingMs = nowMs;
    if (this.hasSent) {
      this.hasSent = false;
      this.#strikes = 0;
      return;
    }
    const minMs =
      this.#connection.streams.size > 0 ? this.#limits.keepaliveMinTimeMs : minTimeWithoutStreamMs;
    if (nowMs - last < minMs) this.#strikes++;
    if (this.#strikes > maxPingStrikes)
      throw new Http2ConnectionError(ErrorCode.enhanceYourCalm, "too_many_pings");
  }

  onTimer(): void {
    const { keepaliveIntervalMs, keepaliveTimeoutMs } = this.#limits!;
    const silentMs = this.#timers.now() - this.#connection.input.lastReadMs;
    if (this.#pingedAtMs !== undefined && this.#connection.input.lastReadMs < this.#pingedAtMs) {
      if (this.#isRechecking) {
        this.#connection.abandon("keepalive ping timed out");
      } else {
        this.#isRechecking = true;
        this.#timer = this.#timers.arm(recheckDelayMs, this);
      }
      return;
    }
    this.#pingedAtMs = undefined;
    this.#isRechecking = false;
    if (silentMs < keepaliveIntervalMs) {
      this.#timer = this.#timers.arm(keepaliveIntervalMs - silentMs, this);
      return;
    }
    this.#pingedAtMs = this.#timers.now();
    this.#connection.frames.ping(pingPayload, 0, false);
    this.#timer = this.#timers.arm(keepaliveTimeoutMs, this);
  }

  stop(): void {
    this.#timer?.cancel();
  }
}
