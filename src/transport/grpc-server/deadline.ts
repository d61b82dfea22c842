import type { CoarseTimers, TimerEntry, TimerTarget } from "../timers/coarse-timers.ts";

/** The deadline of a call with a `grpc-timeout`. */
export class Deadline {
  readonly #timers: CoarseTimers;
  readonly #atMs: number;
  readonly #timer: TimerEntry;

  constructor(timers: CoarseTimers, timeoutMs: number, target: TimerTarget) {
    this.#timers = timers;
    this.#atMs = timers.now() + timeoutMs;
    this.#timer = timers.arm(timeoutMs, target);
  }

  get remainingMs(): number {
    return Math.max(0, this.#atMs - this.#timers.now());
  }

  cancel(): void {
    this.#timer.cancel();
  }
}
