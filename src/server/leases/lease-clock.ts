/**
 * The time that leases live by. It stands still while nobody could renew one: while the whole process did nothing (a
 * suspended machine, a stopped process, a long collection of garbage), and while the log could not be written.
 *
 * In a cluster that has found another leader meanwhile this clock means nothing: that one counts.
 */
import type { Clock } from "../../lib/clock.ts";
import type { WalStallMonitor } from "../members/wal-stall-monitor.ts";

/** A process that missed more ticks than this did nothing for a while. */
const ticksMissedMax = 3;

export interface LeaseClockOptions {
  readonly clock: Pick<Clock, "monotonicMs">;
  /** `--heartbeat-interval`: how often `tick` is called, in milliseconds. */
  readonly tickMs: number;
  readonly stalledLog: Pick<WalStallMonitor, "isStalled">;
}

export class LeaseClock {
  readonly #options: LeaseClockOptions;
  #readMs: number;
  /** The time for which this clock has stood still, in milliseconds. */
  #skippedMs = 0;
  #isLogStalled = false;

  constructor(options: LeaseClockOptions) {
    this.#options = options;
    this.#readMs = options.clock.monotonicMs();
  }

  /** Milliseconds; never goes back, and never runs faster than time. */
  nowMs(): number {
    const { clock, tickMs } = this.#options;
    const readMs = clock.monotonicMs();
    const passedMs = readMs - this.#readMs;
    this.#readMs = readMs;
    if (this.#isLogStalled) this.#skippedMs += passedMs;
    // `nowMs` is called in each tick, so the process did nothing for all of `passedMs` but one tick at most.
    else if (passedMs > ticksMissedMax * tickMs) this.#skippedMs += passedMs - tickMs;
    return readMs - this.#skippedMs;
  }

  tick(): void {
    this.nowMs();
    this.#isLogStalled = this.#options.stalledLog.isStalled(this.#readMs);
  }
}
