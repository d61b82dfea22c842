/** Helpers that process many items without blocking the event loop. */
import type { Clock } from "./clock.ts";
import { isPause, type Pause } from "./steps.ts";

export type PortionClock = Pick<Clock, "monotonicMs" | "nextTurn" | "turnBudget">;

/** Number of items processed between two checks of the time budget. */
const perLook = 32;

/**
 * FIFO queue that runs a callback for each item. Processing starts synchronously in `add` and yields to the
 * event loop whenever the time budget of the current iteration is used up.
 */
export class Portions<T> {
  readonly #clock: PortionClock;
  readonly #run: (item: T) => void;
  #items: T[] = [];
  #next = 0;
  /** True while a batch is running or scheduled. */
  #isUnderWay = false;

  constructor(clock: PortionClock, run: (item: T) => void) {
    this.#clock = clock;
    this.#run = run;
  }

  /** True if no item is waiting. */
  get isEmpty(): boolean {
    return this.#next === this.#items.length;
  }

  add(items: readonly T[]): void {
    if (items.length === 0) return;
    this.#items = this.takeRest().concat(items);
    if (this.#isUnderWay) return;
    this.#isUnderWay = true;
    this.#portion();
  }

  /** Removes and returns the unprocessed items. */
  takeRest(): T[] {
    const rest = this.#items.slice(this.#next);
    this.#items = [];
    this.#next = 0;
    return rest;
  }

  #portion(): void {
    const clock = this.#clock;
    let done = 0;
    try {
      while (!this.isEmpty) {
        if (done > 0 && done % perLook === 0 && clock.turnBudget.isOver()) return;
        done++;
        this.#run(this.#items[this.#next++]!);
      }
      this.takeRest();
    } finally {
      // An exception propagates to the caller, and the remaining items are still processed.
      if (this.isEmpty) this.#isUnderWay = false;
      else clock.nextTurn(() => this.#portion());
    }
  }
}

/** Calls `run` for each item in order, starting synchronously and yielding to the event loop as needed. */
export function inPortions<T>(items: readonly T[], clock: PortionClock, run: (item: T) => void): void {
  new Portions(clock, run).add(items);
}

/**
 * Adapts `steps` to an async generator. It yields to the event loop after each `Pause` and whenever the time
 * budget is used up, so a consumer that never waits cannot block the loop.
 */
export async function* overTurns<T extends object>(
  steps: Iterable<T | Pause>,
  clock: PortionClock,
): AsyncGenerator<T, void, undefined> {
  for (const item of steps) {
    if (isPause(item)) {
      await item;
    } else {
      yield item;
      if (!clock.turnBudget.isOver()) continue;
    }
    await new Promise<void>((resolve) => clock.nextTurn(resolve));
  }
}
