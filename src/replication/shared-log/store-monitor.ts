/** Reports the outcome of a member's calls to the store, for metrics, health checks and Status. */

import type { Clock } from "../../lib/clock.ts";
import type { Dependency } from "../log.ts";
import type { StoreCall } from "./log-node.ts";
import type { SharedLogMetrics } from "./metrics.ts";

/** How health checks name the store. */
export const storeNames = { name: "shared log", healthService: "etclite.SharedLog" };

export class StoreMonitor implements Dependency {
  readonly name = storeNames.name;
  readonly healthService = storeNames.healthService;
  readonly #displayName: string;
  readonly #metrics: SharedLogMetrics;
  readonly #clock: Clock;
  readonly #watchers: (() => void)[] = [];
  #isAvailable = true;
  /** The error of the latest call, if it failed. */
  #error: string | undefined;

  constructor(displayName: string, metrics: SharedLogMetrics, clock: Clock) {
    this.#displayName = displayName;
    this.#metrics = metrics;
    this.#clock = clock;
  }

  get problem(): string | undefined {
    if (this.#isAvailable) return undefined;
    return `the shared log is unavailable: ${this.#error ?? `${this.#displayName}: no response`}`;
  }

  watch(listener: () => void): void {
    this.#watchers.push(listener);
  }

  setAvailable(isAvailable: boolean): void {
    if (isAvailable === this.#isAvailable) return;
    this.#isAvailable = isAvailable;
    this.#metrics.available.set(Number(isAvailable));
    for (const listener of this.#watchers) listener();
  }

  /** Records a call that has just started, and returns `result`. */
  measure<T>(call: StoreCall, result: Promise<T>): Promise<T> {
    const { seconds, failures } = this.#metrics.calls[call.kind];
    const startMs = this.#clock.monotonicMs();
    result.then(
      (value) => {
        this.#error = undefined;
        seconds.observe((this.#clock.monotonicMs() - startMs) / 1000);
        if (call.kind === "repair" && value === true)
          this.#metrics.repairedEntries.inc(call.record.lastIndex - call.record.firstIndex + 1);
      },
      (error: Error) => {
        this.#error = error.message;
        failures.inc();
      },
    );
    return result;
  }
}
