import assert from "node:assert/strict";
import type { TimerHost } from "../timers/coarse-timers.ts";

/** A manually advanced clock. */
export class FakeTimerHost implements TimerHost {
  nowMs = 1000;
  #wakeAtMs: number | undefined = undefined;
  #wake: () => void = () => {};
  sleeps = 0;

  now(): number {
    return this.nowMs;
  }

  sleep(delayMs: number, wake: () => void): () => void {
    assert.equal(this.#wakeAtMs, undefined, "one timer at a time");
    this.sleeps++;
    this.#wakeAtMs = this.nowMs + delayMs;
    this.#wake = wake;
    return () => {
      this.#wakeAtMs = undefined;
    };
  }

  get isArmed(): boolean {
    return this.#wakeAtMs !== undefined;
  }

  advanceTo(timeMs: number): void {
    while (this.#wakeAtMs !== undefined && this.#wakeAtMs <= timeMs) {
      this.nowMs = Math.max(this.nowMs, this.#wakeAtMs);
      this.#wakeAtMs = undefined;
      this.#wake();
    }
    this.nowMs = timeMs;
  }
}
