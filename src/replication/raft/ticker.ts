/**
 * Times Raft's ticks. A wake-up costs far more CPU than a tick, so an idle member lets several ticks
 * accumulate and runs them together: before its next input, or at a deadline. Raft still sees every tick, in
 * the same order with its inputs.
 */

import type { Clock, Timer } from "../../lib/clock.ts";

export class Ticker {
  readonly #clock: Pick<Clock, "monotonicMs" | "after">;
  readonly #tickMs: number;
  readonly #onDeadline: () => void;
  /** When the last tick that was taken was due. */
  #tickedMs = 0;
  /** The number of ticks from `#tickedMs` to the deadline. */
  #plannedTicks = 1;
  #isOverdue = false;
  #timer: Timer | undefined;

  /** `onDeadline` must call `takeDue`, and then `plan`. */
  constructor(clock: Pick<Clock, "monotonicMs" | "after">, tickMs: number, onDeadline: () => void) {
    this.#clock = clock;
    this.#tickMs = tickMs;
    this.#onDeadline = onDeadline;
  }

  /** For how long the deadline has passed. */
  get lateMs(): number {
    return Math.max(0, this.#clock.monotonicMs() - this.#deadlineMs);
  }

  get #deadlineMs(): number {
    return this.#tickedMs + this.#plannedTicks * this.#tickMs;
  }

  start(): void {
    this.#tickedMs = this.#clock.monotonicMs();
    this.plan(1);
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** Sets the deadline to `ticks` after the last tick that was taken. */
  plan(ticks: number): void {
    this.#timer?.cancel();
    this.#plannedTicks = ticks;
    this.#timer = this.#clock.after(Math.max(0, this.#deadlineMs - this.#clock.monotonicMs()), () => {
      this.#isOverdue = true;
      this.#onDeadline();
    });
  }

  /**
   * Returns the number of ticks to run now. Call `plan` afterwards, unless it is 0.
   *
   * The tick of the deadline is left to the timer, which runs after pending input. The time after the
   * deadline is dropped: a member that was paused must not blame its peers for it.
   */
  takeDue(): number {
    if (this.#isOverdue) {
      this.#isOverdue = false;
      this.#tickedMs = this.#clock.monotonicMs();
      return this.#plannedTicks;
    }
    if (this.#plannedTicks === 1) return 0;

    const passedTicks = Math.floor((this.#clock.monotonicMs() - this.#tickedMs) / this.#tickMs);
    const ticks = Math.min(passedTicks, this.#plannedTicks - 1);
    this.#tickedMs += ticks * this.#tickMs;
    this.#plannedTicks -= ticks;
    return ticks;
  }
}
