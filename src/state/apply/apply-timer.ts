/**
 * Measures apply durations and logs those that exceed `--warning-apply-duration`. Short applies are timed in
 * groups, and each is recorded with the group's mean. An apply that spans several event-loop iterations is
 * timed individually.
 */
import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import { formatGoDuration } from "../../lib/go-duration.ts";
import type { Logger } from "../../lib/logger.ts";
import type { ServerMetrics } from "../metrics/server-metrics.ts";
import { textOf } from "../requests/describe.ts";
import type { ProposedRequest } from "../requests/request-kind.ts";

/** Number of applies that are timed as one group. */
const entriesPerClockCheck = 32;
const exactBelowMs = 20;

export interface Applied {
  readonly proposed: ProposedRequest;
  readonly error: EtcdError | undefined;
}

export interface ApplyTimerOptions {
  readonly metrics: Pick<ServerMetrics, "applySeconds" | "slowApplies">;
  readonly logger: Logger;
  /** `--warning-apply-duration`, in milliseconds. */
  readonly warnAfterMs: number;
}

export class ApplyTimer {
  readonly #options: ApplyTimerOptions;
  #sinceMs = 0;
  #applied: Applied[] = [];

  constructor(options: ApplyTimerOptions) {
    this.#options = options;
  }

  /** Returns 1 if the warning threshold is low, because a group's mean would hide individual slow applies. */
  get entriesPerClockCheck(): number {
    return this.#options.warnAfterMs < exactBelowMs ? 1 : entriesPerClockCheck;
  }

  /** Starts timing an apply or a group of applies. */
  start(nowMs: number): void {
    this.#sinceMs = nowMs;
  }

  /** Adds a completed apply to the current group. */
  add(proposed: ProposedRequest, error: EtcdError | undefined): void {
    this.#applied.push({ proposed, error });
  }

  /** Records the duration of the applies added since the last call. */
  record(nowMs: number): void {
    const count = this.#applied.length;
    if (count === 0) return;
    const tookMs = nowMs - this.#sinceMs;
    this.#sinceMs = nowMs;
    const { metrics, warnAfterMs } = this.#options;
    const seconds = tookMs / count / 1000;
    for (const { proposed, error } of this.#applied) {
      // etcd does not count ErrCompacted as a failure: API servers race to compact the same revision.
      const success = error === undefined || error.reason === "compacted";
      metrics.applySeconds.of(proposed.kind, success).observe(seconds);
    }
    if (tookMs > warnAfterMs) for (const applied of this.#applied) this.#warn(applied, tookMs);
    this.#applied = [];
  }

  #warn({ proposed, error }: Applied, tookMs: number): void {
    const { metrics, logger, warnAfterMs } = this.#options;
    metrics.slowApplies.inc();
    // An overloaded member must not describe every request for a log that discards it.
    if (!logger.enabled("warn")) return;

    logger.warn("apply request took too long", {
      took: formatGoDuration(tookMs),
      "expected-duration": formatGoDuration(warnAfterMs),
      prefix: "",
      request: textOf(proposed.kind, proposed.request),
      response: "",
      ...(error ? { error: error.message } : {}),
    });
  }
}
