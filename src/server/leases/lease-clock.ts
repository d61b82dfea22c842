/**
 * The clock for lease expiry. It pauses while no client could renew a lease: while the process is not running
 * (host suspended, process stopped, long garbage collection) and while the WAL is stalled.
 *
 * If the cluster elects another leader in the meantime, that leader's clock applies and this one is
 * irrelevant.
 */
import type { Clock } from "../../lib/clock.ts";

/** A process that misses more ticks than this is considered to have been paused. */
const ticksMissedMax = 3;

export interface LeaseClockOptions {
  readonly clock: Pick<Clock, "monotonicMs">;
  /** `--heartbeat-interval`: how often `tick` is called while a lease can expire, in milliseconds. */
  readonly tickMs: number;
  /** Whether this member's log has been unable to write for longer than an election timeout. */
  readonly isLogStalled: () => boolean;
}

export class LeaseClock {
  readonly #options: LeaseClockOptions;
  #readMs: number;
  /** Total time for which this clock has been paused. */
  #skippedMs = 0;
  #isWalStalled = false;

  constructor(options: LeaseClockOptions) {
    this.#options = options;
    this.#readMs = options.clock.monotonicMs();
  }

  /** Returns the time in milliseconds. It is monotonic and never runs faster than real time. */
  nowMs(): number {
    const { clock, tickMs } = this.#options;
    const readMs = clock.monotonicMs();
    const passedMs = readMs - this.#readMs;
    this.#readMs = readMs;
    if (this.#isWalStalled) this.#skippedMs += passedMs;
    // `nowMs` is called on every tick, so the process was running for at most one tick of `passedMs`.
    else if (passedMs > ticksMissedMax * tickMs) this.#skippedMs += passedMs - tickMs;
    return readMs - this.#skippedMs;
  }

  tick(): void {
    this.nowMs();
    this.#isWalStalled = this.#options.isLogStalled();
  }
}
