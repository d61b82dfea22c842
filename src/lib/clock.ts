/**
 * Injectable time and event-loop scheduling. The server uses the system clock, and the simulation uses a
 * virtual one.
 */

import type { IterationBudget } from "./iteration-budget.ts";

/** A timer handle. `cancel` is safe to call at any time, even after the timer has fired. */
export interface Timer {
  cancel(): void;
}

export interface Clock {
  /** Monotonic milliseconds since an arbitrary origin. Use it for durations and deadlines. */
  monotonicMs(): number;
  /** Unix time in milliseconds. It can step, so use it only for times that outlast the process. */
  wallMs(): number;
  /**
   * Runs `callback` once, after at least `delayMs` and after pending input has been read. Does not keep the
   * process alive.
   */
  after(delayMs: number, callback: () => void): Timer;
  /** Runs `callback` in the next event-loop iteration, after pending input. */
  nextIteration(callback: () => void): void;
  /** Time left for long-running work in the current event-loop iteration. */
  readonly iterationBudget: IterationBudget;
}
