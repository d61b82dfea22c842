/** An idle timeout: fires when there has been no activity for `timeoutMs`. */
import type { Clock, Timer } from "../../lib/clock.ts";
import { alignedDelayMs } from "./aligned-delay.ts";

/**
 * Checks for activity at multiples of this part of the timeout. A peer stream sends its link heartbeats at
 * the same times.
 */
const checkFraction = 1 / 3;

export class IdleTimer {
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  readonly #onTimeout: () => void;
  #lastActivityMs = 0;
  #timer: Timer | undefined;

  constructor(clock: Clock, timeoutMs: number, onTimeout: () => void) {
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
    this.#onTimeout = onTimeout;
  }

  /** Starts or restarts the timer. */
  start(): void {
    this.stop();
    this.touch();
    this.#arm(this.#timeoutMs);
  }

  /** Records activity. `graceMs` extends the timeout until the next call. */
  touch(graceMs = 0): void {
    this.#lastActivityMs = this.#clock.monotonicMs() + graceMs;
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  get #leftMs(): number {
    return this.#lastActivityMs + this.#timeoutMs - this.#clock.monotonicMs();
  }

  #arm(delayMs: number): void {
    const checkMs = alignedDelayMs(this.#clock.monotonicMs(), delayMs, checkFraction * this.#timeoutMs);
    const timer = this.#clock.after(Math.min(Math.ceil(checkMs), delayMs), () => {
      const leftMs = this.#leftMs;
      if (leftMs > 0) {
        this.#arm(Math.min(leftMs, this.#timeoutMs));
        return;
      }
      // If this process was paused, unread data may be pending. Wait one event-loop iteration, so that it can
      // reset the timer.
      this.#clock.nextIteration(() => {
        if (this.#timer !== timer) return;
        if (this.#leftMs > 0) this.#arm(this.#leftMs);
        else {
          this.#timer = undefined;
          this.#onTimeout();
        }
      });
    });
    this.#timer = timer;
  }
}
