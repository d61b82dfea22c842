/** Helpers that process many items without blocking the event loop. */
import type { Clock } from "./clock.ts";
import { isPause, type Pause } from "./steps.ts";

export type YieldClock = Pick<Clock, "monotonicMs" | "nextIteration" | "iterationBudget">;

/** Number of items processed between two checks of the time budget. */
const itemsPerClockCheck = 32;

/**
 * FIFO queue that runs a callback for each item. Processing starts synchronously in `add` and yields to the
 * event loop whenever the time budget of the current iteration is used up.
 */
export class YieldingQueue<T> {
  readonly #clock: YieldClock;
  readonly #run: (item: T) => void;
  #items: T[] = [];
  #next = 0;
  /** True while a batch is running or scheduled. */
  #isRunning = false;

  constructor(clock: YieldClock, run: (item: T) => void) {
    this.#clock = clock;
    this.#run = run;
  }

  /** True if no item is waiting. */
  get isEmpty(): boolean {
    return this.#next === this.#items.length;
  }

  add(items: readonly T[]): void {
    if (items.length === 0) return;
    this.#items = this.takeRemaining().concat(items);
    if (this.#isRunning) return;
    this.#isRunning = true;
    this.#runBatch();
  }

  /** Removes and returns the unprocessed items. */
  takeRemaining(): T[] {
    const rest = this.#items.slice(this.#next);
    this.#items = [];
    this.#next = 0;
    return rest;
  }

  #runBatch(): void {
    const clock = this.#clock;
    const { slowCalls } = clock.iterationBudget;
    let done = 0;
    try {
      while (!this.isEmpty) {
        const isCheckDue = done % itemsPerClockCheck === 0 || clock.iterationBudget.slowCalls !== slowCalls;
        if (done > 0 && isCheckDue && clock.iterationBudget.isOver()) return;
        done++;
        this.#run(this.#items[this.#next++]!);
      }
      this.takeRemaining();
    } finally {
      // An exception propagates to the caller, and the remaining items are still processed.
      if (this.isEmpty) this.#isRunning = false;
      else clock.nextIteration(() => this.#runBatch());
    }
  }
}

/** Calls `run` for each item in order, starting synchronously and yielding to the event loop as needed. */
export function forEachYielding<T>(items: readonly T[], clock: YieldClock, run: (item: T) => void): void {
  new YieldingQueue(clock, run).add(items);
}

/**
 * Adapts `steps` to an async generator. It yields to the event loop after each `Pause` and whenever the time
 * budget is used up, so a consumer that never waits cannot block the loop.
 */
export async function* iterateYielding<T extends object>(
  steps: Iterable<T | Pause>,
  clock: YieldClock,
): AsyncGenerator<T, void, undefined> {
  for (const item of steps) {
    if (isPause(item)) {
      await item;
    } else {
      yield item;
      if (!clock.iterationBudget.isOver()) continue;
    }
    await new Promise<void>((resolve) => clock.nextIteration(resolve));
  }
}
