/**
 * A cached clock for timing events that occur hundreds of thousands of times per second. Reading the system
 * clock costs about 1% of a request, so within one event-loop callback only the first few calls read it, and
 * then every 64th. Times are exact under light load and up to tens of microseconds stale under heavy load. (A
 * get calls it five times and takes two microseconds.)
 */
import type { Clock } from "../lib/clock.ts";

const exactCalls = 4;
const callsPerRead = 64;

export class IterationClock {
  readonly #clock: Pick<Clock, "monotonicMs">;
  #nowMs = 0;
  #calls = 0;
  readonly #endIteration = () => {
    this.#calls = 0;
  };

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** Monotonic time in milliseconds. */
  now(): number {
    const call = this.#calls++;
    if (call >= exactCalls && call % callsPerRead !== 0) return this.#nowMs;
    if (call === 0) queueMicrotask(this.#endIteration);
    this.#nowMs = this.#clock.monotonicMs();
    return this.#nowMs;
  }
}
