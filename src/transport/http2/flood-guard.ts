import type { ConnectionLimits } from "./limits.ts";

/**
 * Rate-limits, per connection, the frames that cost a peer almost nothing to send. A peer over the limit is
 * slowed down, not disconnected: a client that cancels ten thousand calls or reads a large response in tiny
 * increments is legitimate, and at this rate a malicious one does not affect other clients. The limits are
 * defined in limits.ts.
 */
export class FloodGuard {
  readonly #limits: ConnectionLimits;
  readonly #frames: TokenBucket;
  readonly #resets: TokenBucket;
  #countedBytes = 0;
  /** Acknowledgements queued since the output up to `#checkedBytes` left the socket. */
  #pendingAcks = 0;
  #checkedBytes = 0;

  constructor(limits: ConnectionLimits, nowMs: number) {
    this.#limits = limits;
    this.#frames = new TokenBucket(limits.maxControlFrames, limits.controlRefillPerSecond, nowMs);
    this.#resets = new TokenBucket(limits.maxResets, limits.resetRefillPerSecond, nowMs);
  }

  /**
   * Charges `count` control frames, which are frames that neither start nor end a request. Other work of
   * equivalent cost is charged the same way.
   */
  onControlFrame(count = 1): void {
    this.#frames.tokens -= count;
  }

  /**
   * Charges a stream that the peer reset, or caused to be reset, before its response. `ageMs` is how long it
   * was open.
   */
  onReset(ageMs: number): void {
    if (ageMs < this.#limits.resetAgeMs) this.#resets.tokens--;
    else this.onControlFrame();
  }

  /** Credits a stream that completed normally. */
  onStreamDone(): void {
    this.#resets.credit(1);
  }

  /**
   * Returns how long to wait before processing the next frame. `sentBytes` is the total sent so far, which
   * earns credit because the peer must send window updates for it.
   */
  waitMs(nowMs: number, sentBytes: number): number {
    this.#frames.credit((sentBytes - this.#countedBytes) / this.#limits.sentBytesPerControlFrame);
    this.#countedBytes = sentBytes;
    return Math.max(this.#frames.waitMs(nowMs), this.#resets.waitMs(nowMs));
  }

  /** Counts a PING or SETTINGS acknowledgement that is about to be queued. */
  onAck(): void {
    this.#pendingAcks++;
  }

  /**
   * Called after each flush. Of the `sentBytes` written so far, the last `unsentBytes` have not reached the
   * kernel. Returns false if they include too many acknowledgements.
   */
  allowsOutput(sentBytes: number, unsentBytes: number): boolean {
    if (sentBytes - unsentBytes >= this.#checkedBytes) {
      this.#checkedBytes = sentBytes;
      this.#pendingAcks = 0;
    }
    return this.#pendingAcks <= this.#limits.maxPendingAcks;
  }
}

/** A token bucket that refills at a constant rate. */
class TokenBucket {
  /** Remaining tokens; negative when overdrawn. */
  tokens: number;
  readonly #max: number;
  readonly #perMs: number;
  #refilledAtMs: number;

  constructor(max: number, perSecond: number, nowMs: number) {
    this.tokens = max;
    this.#max = max;
    this.#perMs = perSecond / 1000;
    this.#refilledAtMs = nowMs;
  }

  credit(count: number): void {
    this.tokens = Math.min(this.#max, this.tokens + count);
  }

  waitMs(nowMs: number): number {
    this.credit((nowMs - this.#refilledAtMs) * this.#perMs);
    this.#refilledAtMs = nowMs;
    return this.tokens >= 0 ? 0 : -this.tokens / this.#perMs;
  }
}
