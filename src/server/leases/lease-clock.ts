/**
 * The clock for lease expiry. It pauses while no client could renew a lease: while the process does not run
 * for seconds (host suspended, process stopped), and while a shared log does not respond. A slow disk or a
 * starved CPU only delays renewals, so that time counts.
 *
 * If the cluster elects another leader in the meantime, that leader's clock applies and this one is
 * irrelevant.
 */
import type { Clock } from "../../lib/clock.ts";

/**
 * A process is considered to have been paused if it has not run for this long, and has missed more than
 * `ticksMissedMax` ticks.
 */
const pauseMsMin = 2000;
const ticksMissedMax = 3;

export interface LeaseClockOptions {
  readonly clock: Pick<Clock, "monotonicMs">;
  /** `--heartbeat-interval`: how often `tick` is called while a lease can expire, in milliseconds. */
  readonly tickMs: number;
  /** Whether the log has been unable to confirm any renewal for longer than an election timeout. */
  readonly isLogStalled: () => boolean;
}

export class LeaseClock {
  readonly #options: LeaseClockOptions;
  #readMs: number;
  /** Total time for which this clock has been paused. */
  #skippedMs = 0;
  #isLogStalled = false;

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

    const wasPaused = passedMs >= pauseMsMin && passedMs > ticksMissedMax * tickMs;
    if (this.#isLogStalled) this.#skippedMs += passedMs;
    // `nowMs` is called on every tick, so the process was running for at most one tick of `passedMs`.
    else if (wasPaused) this.#skippedMs += passedMs - tickMs;
    return readMs - this.#skippedMs;
  }

  tick(): void {
    this.nowMs();
    this.#isLogStalled = this.#options.isLogStalled();
  }
}
