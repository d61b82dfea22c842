/** A manual clock. The test advances time and runs event-loop iterations explicitly. */
import type { Clock, Timer } from "../clock.ts";
import { TurnBudget } from "../turn-budget.ts";

export class FakeClock implements Clock {
  #nowMs = 0;
  #turns: (() => void)[] = [];
  #timers: { atMs: number; callback: () => void }[] = [];
  /** Added to the time on each read, to simulate work that takes time. */
  readCostMs = 0;
  #endTurn = (): void => {};
  /** The budget's reset callback is not counted in `pendingTurns`. */
  readonly turnBudget = new TurnBudget({
    monotonicMs: () => this.monotonicMs(),
    nextTurn: (end) => {
      this.#endTurn = end;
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

  nextTurn(callback: () => void): void {
    this.#turns.push(callback);
  }

  get pendingTurns(): number {
    return this.#turns.length;
  }

  get pendingTimers(): number {
    return this.#timers.length;
  }

  /** Runs one event-loop iteration. */
  turn(): void {
    const turns = this.#turns;
    this.#turns = [];
    this.#endTurn();
    for (const callback of turns) callback();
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
