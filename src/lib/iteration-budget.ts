/**
 * The time budget of one event-loop iteration for work that can be split into batches. Decoding
 * requests, applying entries, reading and sending responses all share one budget per process, so each yields
 * earlier when the others have used most of it.
 */

/** The part of `Clock` that a budget uses. */
interface BudgetClock {
  monotonicMs(): number;
  nextIteration(callback: () => void): void;
}

/**
 * The budget per iteration. Up to two budgets can elapse between socket polls: one for I/O callbacks and one
 * for `nextIteration` callbacks.
 */
const budgetMs = 5;

export class IterationBudget {
  readonly #clock: BudgetClock;
  /** Undefined until the budget is first checked in this iteration. */
  #endMs: number | undefined;
  #slowCalls = 0;
  #onBatch: ((nowMs: number) => void) | undefined = undefined;
  #requestedPauseMs = 0;
  readonly #end = (): void => {
    this.#endMs = undefined;
  };

  constructor(clock: BudgetClock) {
    this.#clock = clock;
  }

  /**
   * The number of calls so far that took far longer than usual, such as reads from a slow disk. A loop that
   * checks the budget only every few items must also check it when this number has changed.
   */
  get slowCalls(): number {
    return this.#slowCalls;
  }

  /** Counts such a call. If the budget has not started yet, it starts with the call, at `startMs`. */
  recordSlowCall(startMs: number): void {
    this.#slowCalls++;
    this.leftMs(startMs);
  }

  /**
   * The total of all calls to `requestPause`. Work that can wait pauses for the amount by which it has raised
   * this.
   */
  get requestedPauseMs(): number {
    return this.#requestedPauseMs;
  }

  /** Requests a pause of the running work, because it has blocked the event loop and the disk. */
  requestPause(pauseMs: number): void {
    this.#requestedPauseMs += pauseMs;
  }

  /**
   * Calls `listener` between the batches of all work, until the returned function is called. No timer can run
   * that often. It replaces any earlier listener.
   */
  betweenBatches(listener: (nowMs: number) => void): () => void {
    this.#onBatch = listener;
    return () => {
      this.#onBatch = undefined;
    };
  }

  /** Ends a batch of work that continues without asking how much time is left. */
  endBatch(nowMs: number): void {
    this.#onBatch?.(nowMs);
  }

  /**
   * Whether work must yield until the next iteration. Call it between batches, not before the first, so that
   * work scheduled late in an iteration still makes progress and single-batch work has no overhead.
   */
  isOver(nowMs = this.#clock.monotonicMs()): boolean {
    return this.leftMs(nowMs) <= 0;
  }

  /**
   * Milliseconds left in this iteration; negative once the budget is exceeded. The first call in an iteration
   * starts the budget.
   */
  leftMs(nowMs = this.#clock.monotonicMs()): number {
    this.endBatch(nowMs);
    if (this.#endMs === undefined) {
      this.#endMs = nowMs + budgetMs;
      this.#clock.nextIteration(this.#end);
    }
    return this.#endMs - nowMs;
  }
}
