/**
 * The clock of one simulated member. It drifts slightly, advances on each read, and stops firing timers when
 * the process dies.
 */
import type { Clock, Timer } from "../../../src/lib/clock.ts";
import { IterationBudget } from "../../../src/lib/iteration-budget.ts";
import type { Events } from "./events.ts";

export interface MemberClockOptions {
  readonly events: Events;
  /** Clock seconds per simulated second; close to 1. */
  readonly rate: number;
  /** Offset of the wall clock. */
  readonly wallOffsetMs: number;
  /** How far each read advances the clock, so that time-sliced work yields. */
  readonly readCostMs: number;
  readonly isAlive: () => boolean;
}

/** Wall-clock time at the start of a simulation: January 2027. */
const epochMs = 1_800_000_000_000;
/** Reads advance the clock at most this far ahead of simulated time. */
const aheadMsMax = 15;
/** Duration of one event-loop iteration. */
const iterationMs = 0.05;

export class MemberClock implements Clock {
  readonly iterationBudget = new IterationBudget(this);
  readonly #options: MemberClockOptions;
  readonly #startMs: number;
  #lastMs = 0;
  /** Callbacks deferred while the process is paused. */
  #frozen: (() => void)[] | undefined;

  constructor(options: MemberClockOptions) {
    this.#options = options;
    this.#startMs = options.events.nowMs;
  }

  monotonicMs(): number {
    const { events, rate, readCostMs } = this.#options;
    const trueMs = (events.nowMs - this.#startMs) * rate;
    const nextMs = Math.min(this.#lastMs + readCostMs, trueMs + aheadMsMax);
    this.#lastMs = Math.max(this.#lastMs, nextMs, trueMs);
    return this.#lastMs;
  }

  /** This clock's reading at simulated time `worldMs`. */
  monotonicAt(worldMs: number): number {
    return (worldMs - this.#startMs) * this.#options.rate;
  }

  wallMs(): number {
    const { events, wallOffsetMs } = this.#options;
    return epochMs + wallOffsetMs + events.nowMs;
  }

  after(delayMs: number, callback: () => void): Timer {
    const { events, rate } = this.#options;
    return events.after(delayMs / rate, () => this.run(callback));
  }

  nextIteration(callback: () => void): void {
    this.#options.events.after(iterationMs, () => this.run(callback));
  }

  /** Runs `callback` if the process is alive, deferring it while the process is paused. */
  run(callback: () => void): void {
    if (!this.#options.isAlive()) return;
    if (this.#frozen === undefined) callback();
    else this.#frozen.push(callback);
  }

  /**
   * Starts `work` if the process is alive. The result stays pending if the process has died before its end.
   */
  whileAlive<T>(work: () => Promise<T>): Promise<T> {
    const { isAlive } = this.#options;

    return new Promise((resolve, reject) => {
      if (!isAlive()) return;
      work().then(
        (value) => isAlive() && resolve(value),
        (error: unknown) => isAlive() && reject(error),
      );
    });
  }

  get isFrozen(): boolean {
    return this.#frozen !== undefined;
  }

  /** Like SIGSTOP. */
  freeze(): void {
    this.#frozen ??= [];
  }

  /** Like SIGCONT: deferred callbacks run in order. */
  thaw(): void {
    const waiting = this.#frozen ?? [];
    this.#frozen = undefined;
    for (const callback of waiting) this.nextIteration(callback);
  }
}
