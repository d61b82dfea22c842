/** An idle timeout: fires when there has been no activity for `timeoutMs`. */
import type { Clock, Timer } from "../../lib/clock.ts";

export class SilenceTimer {
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  readonly #onSilence: () => void;
  #heardMs = 0;
  #timer: Timer | undefined;

  constructor(clock: Clock, timeoutMs: number, onSilence: () => void) {
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
    this.#onSilence = onSilence;
  }

  /** Starts or restarts the timer. */
  start(): void {
    this.stop();
    this.heard();
    this.#arm(this.#timeoutMs);
  }

  heard(): void {
    this.#heardMs = this.#clock.monotonicMs();
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  get #leftMs(): number {
    return this.#heardMs + this.#timeoutMs - this.#clock.monotonicMs();
  }

  #arm(delayMs: number): void {
    const timer = this.#clock.after(delayMs, () => {
      const leftMs = this.#leftMs;
      if (leftMs > 0) {
        this.#arm(leftMs);
        return;
      }
      // If this process was paused, data may be waiting to be read. It is delivered first in the next
      // event-loop iteration.
      this.#clock.nextTurn(() => {
        if (this.#timer !== timer) return;
        if (this.#leftMs > 0) this.#arm(this.#leftMs);
        else {
          this.#timer = undefined;
          this.#onSilence();
        }
      });
    });
    this.#timer = timer;
  }
}
