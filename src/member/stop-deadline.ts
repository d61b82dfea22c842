/** Ends the snapshot at a stop as soon as it is clear that it cannot be complete in time. */

import type { Clock, Timer } from "../lib/clock.ts";
import { formatGoDuration } from "../lib/go-duration.ts";

/** Over a shorter time, the JIT and one slow sync would dominate the rate. */
const sampleMsMin = 500;
/** How much the rate may still rise. */
const speedUpMax = 1.25;

export class StopDeadline {
  readonly #clock: Pick<Clock, "monotonicMs" | "after">;
  readonly #timeoutMs: number;
  readonly #endMs: number;
  readonly #missed = new AbortController();
  readonly signal: AbortSignal = this.#missed.signal;
  #timer: Timer;
  #writingSinceMs = 0;

  constructor(clock: Pick<Clock, "monotonicMs" | "after">, timeoutMs: number) {
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
    this.#endMs = clock.monotonicMs() + timeoutMs;

    // The first pass only measures the rows. The second reads them again, and also writes them.
    this.#timer = clock.after(timeoutMs / 2, () => this.#miss());
  }

  /** Call once the size of the file is known. */
  startWriting(): void {
    this.#writingSinceMs = this.#clock.monotonicMs();
    this.#timer.cancel();
    this.#timer = this.#clock.after(Math.max(0, this.#endMs - this.#writingSinceMs), () => this.#miss());
  }

  recordProgress(writtenBytes: number, totalBytes: number): void {
    const nowMs = this.#clock.monotonicMs();
    const elapsedMs = nowMs - this.#writingSinceMs;
    if (elapsedMs < sampleMsMin) return;

    const remainingMs = (elapsedMs * (totalBytes - writtenBytes)) / writtenBytes;
    if (nowMs + remainingMs / speedUpMax > this.#endMs) this.#miss();
  }

  cancel(): void {
    this.#timer.cancel();
  }

  #miss(): void {
    this.#missed.abort(new Error(`it takes more than ${formatGoDuration(this.#timeoutMs)}`));
  }
}
