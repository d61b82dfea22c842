/** Advances a simulation until the first violation. */
import { Violation } from "./check/violation.ts";
import type { Events } from "./world/events.ts";

export class Runner {
  readonly #events: Events;
  readonly #calmMsMax: number;
  #failure: unknown;

  /** `calmMsMax` is the time limit of the calm phase. */
  constructor(events: Events, calmMsMax = 90_000) {
    this.#events = events;
    this.#calmMsMax = calmMsMax;
  }

  /**
   * Records an error of `check` before it passes it on, because the server that receives it may swallow it.
   */
  check(check: () => void): void {
    try {
      check();
    } catch (error) {
      this.fail(error);
      throw error;
    }
  }

  fail(error: unknown): void {
    this.#failure ??= error;
  }

  throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure;
  }

  async runUntil(endMs: number): Promise<void> {
    const events = this.#events;
    while (events.nowMs < endMs) {
      await events.runUntil(Math.min(endMs, events.nowMs + 20));
      this.throwIfFailed();
    }
  }

  /**
   * Advances the calm phase, which started at `sinceMs`, by one step. Throws if it has run out of time.
   */
  async wait(sinceMs: number, forWhat: string): Promise<void> {
    const { nowMs } = this.#events;
    if (nowMs - sinceMs > this.#calmMsMax)
      throw new Violation("liveness", `timed out waiting for ${forWhat}`);
    await this.runUntil(nowMs + 200);
  }
}
