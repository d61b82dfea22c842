import type { RequestAccount } from "../admission/request-budget.ts";
import { throttledBytesMax } from "../admission/request-budget.ts";
import type { FrameWriter } from "./frame-writer.ts";
import type { ConnectionLimits } from "./limits.ts";
import {
  defaultInitialWindow,
  ErrorCode,
  Http2ConnectionError,
  settingInitialWindowSize,
  settingMaxConcurrentStreams,
} from "./protocol.ts";
import type { StreamTable } from "./stream-table.ts";

interface ReceiveConnection {
  readonly frames: FrameWriter;
  readonly limits: ConnectionLimits;
  readonly account: RequestAccount;
  readonly streams: StreamTable;
}

/**
 * Inbound flow control of a connection. A client that buffers too much is throttled by lowering
 * SETTINGS_INITIAL_WINDOW_SIZE, after which only the streams that hold a reservation get a larger window.
 * Withholding the connection window instead would stop all its streams, and could leave every message
 * incomplete.
 */
export class ReceiveWindow {
  /** The current SETTINGS_INITIAL_WINDOW_SIZE. */
  streamBytes: number;
  /** The current SETTINGS_MAX_CONCURRENT_STREAMS. */
  streamsMax: number;
  readonly #connection: ReceiveConnection;
  #sizeBytes = defaultInitialWindow;
  #availableBytes = defaultInitialWindow;
  #isThrottled = false;
  /** The sum of all reductions of `streamBytes`. */
  #withdrawnBytes = 0;
  /** Starts at 1 for the SETTINGS frame of the server preface. */
  #unacknowledgedSettings = 1;

  constructor(connection: ReceiveConnection) {
    this.#connection = connection;
    this.streamBytes = connection.limits.streamWindowBytes;
    this.streamsMax = Math.min(connection.limits.maxShortStreams, connection.limits.maxConcurrentStreams);
  }

  /**
   * Raises `streamsMax` so that `longLived` streams, such as watches, leave `maxShortStreams` for short
   * calls. Each change costs a SETTINGS frame, so it waits until fewer than three quarters of those are left.
   */
  allowStreamsBeside(longLived: number): void {
    const { maxShortStreams, maxConcurrentStreams } = this.#connection.limits;
    const neededStreams = Math.min(longLived + (maxShortStreams * 3) / 4, maxConcurrentStreams);
    if (this.streamsMax >= neededStreams) return;

    this.streamsMax = Math.min(longLived + maxShortStreams, maxConcurrentStreams);
    this.#unacknowledgedSettings++;
    this.#connection.frames.settings([[settingMaxConcurrentStreams, this.streamsMax]]);
  }

  /**
   * Opens the connection window only as far as one stream's, because HTTP/2 cannot withdraw a connection
   * window once it is granted. `update` grants the full size when the client has used half of this, which
   * most clients never do.
   */
  start(): void {
    this.#refill(this.streamBytes);
  }

  /**
   * Bytes by which a stream may overrun its window because the client has not yet seen it shrink (RFC 9113,
   * section 6.9.3). Bun's client acknowledges a smaller window without applying it to its open streams, so
   * withdrawn bytes are also accepted later. The connection's share of the request budget still limits them.
   */
  get toleranceBytes(): number {
    return this.#withdrawnBytes;
  }

  /**
   * Accounts for a DATA frame of `bytes`.
   * @throws Http2ConnectionError if a client that is being throttled overruns the connection window.
   */
  onData(bytes: number): void {
    this.#availableBytes -= bytes;
    this.update();

    // `update` has refilled an exhausted window, unless it is waiting for the client to acknowledge the
    // throttling.
    if (this.#availableBytes < 0) {
      throw new Http2ConnectionError(ErrorCode.flowControlError, "DATA exceeds the connection window");
    }
  }

  onSettingsAck(): void {
    if (this.#unacknowledgedSettings > 0) this.#unacknowledgedSettings--;
    this.update();
  }

  /** Applies the account's throttle state and refills the connection window. */
  update(): void {
    const { account, limits } = this.#connection;
    const { isThrottled } = account;
    if (isThrottled !== this.#isThrottled && !this.#isShrinking) this.#setThrottled(isThrottled);
    // Until the client acknowledges the smaller stream windows, only the connection window bounds what it
    // sends.
    if (this.#availableBytes <= this.#sizeBytes / 2 && !this.#isShrinking)
      this.#refill(limits.connectionWindowBytes);
  }

  get #isShrinking(): boolean {
    return this.#isThrottled && this.#unacknowledgedSettings > 0;
  }

  #refill(maxBytes: number): void {
    const { account, limits, frames } = this.#connection;
    this.#sizeBytes = Math.min(maxBytes, limits.connectionWindowBytes, account.budget.connectionWindowBytes);
    if (this.#sizeBytes <= this.#availableBytes) return;
    frames.windowUpdate(0, this.#sizeBytes - this.#availableBytes);
    this.#availableBytes = this.#sizeBytes;
  }

  #setThrottled(isThrottled: boolean): void {
    const { limits, frames, streams } = this.#connection;
    const change = (isThrottled ? throttledBytesMax : limits.streamWindowBytes) - this.streamBytes;
    this.#isThrottled = isThrottled;
    this.streamBytes += change;
    if (change < 0) this.#withdrawnBytes -= change;
    this.#unacknowledgedSettings++;
    frames.settings([[settingInitialWindowSize, this.streamBytes]]);
    for (const stream of streams.values()) {
      stream.receiveWindow += change;
      stream.refillWindow();
    }
  }
}
