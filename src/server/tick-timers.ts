/**
 * Timers that cost no wake-up, for periodic checks that need not be punctual. A callback runs at the first
 * tick of the log after its delay: within a heartbeat interval on a busy member, and up to 5 s late on an
 * idle one. None runs once the log has stopped.
 */

import type { Clock, Timer } from "../lib/clock.ts";

interface Entry {
  readonly dueMs: number;
  readonly callback: () => void;
}

export class TickTimers implements Pick<Clock, "monotonicMs" | "after"> {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #entries = new Set<Entry>();

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  monotonicMs(): number {
    return this.#clock.monotonicMs();
  }

  after(delayMs: number, callback: () => void): Timer {
    const entry = { dueMs: this.monotonicMs() + delayMs, callback };
    this.#entries.add(entry);
    return { cancel: () => void this.#entries.delete(entry) };
  }

  /** Runs the callbacks that were due before `nowMs`. That excludes any that they add. */
  tick(nowMs: number): void {
    for (const entry of this.#entries) {
      if (entry.dueMs >= nowMs) continue;

      this.#entries.delete(entry);
      entry.callback();
    }
  }
}
