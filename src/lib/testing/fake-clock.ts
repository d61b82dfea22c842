/** A manual clock. The test advances time and runs event-loop iterations explicitly. */
import type { Clock, Timer } from "../clock.ts";
import { IterationBudget } from "../iteration-budget.ts";

export class FakeClock implements Clock {
  #nowMs = 0;
  #callbacks: (() => void)[] = [];
  #timers: { atMs: number; callback: () => void }[] = [];
  /** Added to the time on each read, to simulate work that takes time. */
  readCostMs = 0;
  #endIteration = (): void => {};
  /** The budget's reset callback is not counted in `pendingCallbacks`. */
  readonly iterationBudget = new IterationBudget({
    monotonicMs: () => this.monotonicMs(),
    nextIteration: (end) => {
      this.#endIteration = end;
    },
  });

  monotonicMs(): number {
    this.#nowMs += this.readCostMs;
    return this.#nowMs;
  }

  wallMs(): number {
    return 1_800_000_000_000 + this.#nowMs;
  }

  after(delayMs: number, callback: () => void): Timer {
    const timer = { atMs: this.#nowMs + delayMs, callback };
    this.#timers.push(timer);
    return {
      cancel: () => {
        this.#timers = this.#timers.filter((other) => other !== timer);
      },
    };
  }

  nextIteration(callback: () => void): void {
    this.#callbacks.push(callback);
  }

  get pendingCallbacks(): number {
    return this.#callbacks.length;
  }

  get pendingTimers(): number {
    return this.#timers.length;
  }

  /** Infinite without a timer. */
  get untilNextTimerMs(): number {
    return Math.min(...this.#timers.map(({ atMs }) => atMs - this.#nowMs));
  }

  /** Runs one event-loop iteration. */
  runIteration(): void {
    const callbacks = this.#callbacks;
    this.#callbacks = [];
    this.#endIteration();
    for (const callback of callbacks) callback();
  }

  /** Simulates a process pause. Timers that become due fire on the next `advance`. */
  pause(ms: number): void {
    this.#nowMs += ms;
  }

  /** Advances the time and fires due timers in order, letting promises settle after each. */
  async advance(ms: number): Promise<void> {
    const endMs = this.#nowMs + ms;
    for (;;) {
      const due = this.#timers.filter((timer) => timer.atMs <= endMs).sort((a, b) => a.atMs - b.atMs)[0];
      if (!due) break;
      this.#timers = this.#timers.filter((timer) => timer !== due);
      this.#nowMs = Math.max(this.#nowMs, due.atMs);
      due.callback();
      await settle();
    }
    this.#nowMs = Math.max(this.#nowMs, endMs);
    await settle();
  }
}

/** Runs pending promise callbacks, including those that they schedule. */
export async function settle(): Promise<void> {
  for (let i = 0; i < 20; i++) await Promise.resolve();
}
