/** Measures elapsed time, excluding periods in which the host was stalled. */

const tickMs = 10;
/** A late tick counts as at most this long, because the host was paused or overloaded. */
const tickMsMax = 20;

export class Stopwatch {
  #countedMs = 0;
  #lastMs = performance.now();
  readonly #timer = setInterval(() => this.#count(), tickMs);

  #count(): void {
    const nowMs = performance.now();
    this.#countedMs += Math.min(nowMs - this.#lastMs, tickMsMax);
    this.#lastMs = nowMs;
  }

  /** Stops the stopwatch and returns the milliseconds counted since construction. */
  stop(): number {
    clearInterval(this.#timer);
    this.#count();
    return this.#countedMs;
  }
}
