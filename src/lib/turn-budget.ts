/**
 * The time budget of one event-loop iteration (a "turn") for work that can be split into batches. Decoding
 * requests, applying entries, reading and sending responses all share one budget per process, so each yields
 * earlier when the others have used most of it.
 */

/** The part of `Clock` that a budget uses. */
interface TurnClock {
  monotonicMs(): number;
  nextTurn(callback: () => void): void;
}

/**
 * The budget per iteration. Up to two budgets can elapse between socket polls: one for I/O callbacks and one
 * for `nextTurn` callbacks.
 */
const turnMs = 5;

export class TurnBudget {
  readonly #clock: TurnClock;
  /** Undefined until the budget is first checked in this iteration. */
  #endMs: number | undefined;
  readonly #end = (): void => {
    this.#endMs = undefined;
  };

  constructor(clock: TurnClock) {
    this.#clock = clock;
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
    if (this.#endMs === undefined) {
      this.#endMs = nowMs + turnMs;
      this.#clock.nextTurn(this.#end);
    }
    return this.#endMs - nowMs;
  }
}
