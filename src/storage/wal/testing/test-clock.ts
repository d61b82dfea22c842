/** A test clock. `nextIteration` callbacks run as microtasks, and timers run only when `fire` is called. */
import type { Clock, Timer } from "../../../lib/clock.ts";
import { IterationBudget } from "../../../lib/iteration-budget.ts";

export class TestClock implements Clock {
  nowMs = 0;
  readonly iterationBudget = new IterationBudget(this);
  readonly timers = new Set<{ readonly delayMs: number; readonly callback: () => void }>();

  monotonicMs(): number {
    return this.nowMs;
  }

  wallMs(): number {
    return this.nowMs;
  }

  after(delayMs: number, callback: () => void): Timer {
    const timer = { delayMs, callback };
    this.timers.add(timer);
    return { cancel: () => void this.timers.delete(timer) };
  }

  nextIteration(callback: () => void): void {
    queueMicrotask(callback);
  }

  /** Runs all pending timers, regardless of their delay. */
  fire(): void {
    const due = [...this.timers];
    this.timers.clear();
    for (const { callback } of due) callback();
  }
}
