/**
 * Records the latency of reads that bypass the Raft log, in metrics and, for slow reads, in the server log.
 */

import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import type { RangeRequest, TxnRequest, TxnResponse } from "../../codec/kv.ts";
import { formatGoDuration } from "../../lib/go-duration.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Counter, Histogram } from "../../lib/metrics.ts";
import type { ServerMetrics } from "../../state/metrics/server-metrics.ts";
import { range, rangeText } from "../../state/requests/kv/range.ts";
import { countTxn, txnText } from "../../state/requests/kv/txn.ts";
import type { IterationClock } from "../iteration-clock.ts";
import { type SlowTraces, traceAfterMs } from "./slow-traces.ts";

export interface ReadTimesOptions {
  readonly iterationClock: IterationClock;
  readonly metrics: ServerMetrics;
  readonly logger: Logger;
  /** `--warning-apply-duration`, in milliseconds. */
  readonly warnAfterMs: number;
  readonly slowTraces: Pick<SlowTraces, "range" | "readTxn">;
}

/** The size of a range result, for the server log. */
export interface RangeSize {
  readonly rows: number;
  readonly bytes: number;
}

export class ReadTimes {
  readonly #options: ReadTimesOptions;
  readonly #ok: Histogram;
  readonly #failed: Histogram;
  readonly #ranges: Counter;
  readonly #rangesOk: Histogram;
  /** Slower reads are logged, as a warning or as a trace. */
  readonly #logAfterMs: number;

  constructor(options: ReadTimesOptions) {
    this.#options = options;
    const { requestSeconds, ranges, rangeSeconds } = options.metrics;
    this.#ranges = ranges;
    this.#rangesOk = rangeSeconds.ok;
    this.#logAfterMs = Math.min(options.warnAfterMs, traceAfterMs);
    this.#ok = requestSeconds.of(range, true);
    this.#failed = requestSeconds.of(range, false);
  }

  now(): number {
    return this.#options.iterationClock.now();
  }

  /** Fast path of `range` for a single-key get that arrived at `startMs` and started reading at `readMs`. */
  get(request: RangeRequest, startMs: number, readMs: number, rows: number, bytes: number): void {
    const nowMs = this.now();
    if (nowMs - startMs > this.#logAfterMs) {
      this.range(request, startMs, readMs, { rows, bytes });
      return;
    }
    this.#ok.observe((nowMs - startMs) / 1000);
    this.#ranges.inc();
    this.#rangesOk.observe((nowMs - readMs) / 1000);
  }

  /**
   * Records a range that arrived at `startMs` and started reading at `readMs` (undefined if it failed before
   * that).
   */
  range(
    request: RangeRequest,
    startMs: number,
    readMs: number | undefined,
    outcome: RangeSize | EtcdError,
  ): void {
    const { metrics } = this.#options;
    const nowMs = this.now();
    const ok = "rows" in outcome;
    (ok ? this.#ok : this.#failed).observe((nowMs - startMs) / 1000);
    if (readMs !== undefined) {
      metrics.ranges.inc();
      const { rangeSeconds } = metrics;
      (ok ? rangeSeconds.ok : rangeSeconds.failed).observe((nowMs - readMs) / 1000);
    }
    if (ok && readMs !== undefined && nowMs - startMs > traceAfterMs) {
      this.#options.slowTraces.range(request, { startMs, readMs, endMs: nowMs }, outcome.rows);
    }
    if (!this.#countIfSlow(nowMs - startMs)) return;
    const response = ok ? `range_response_count:${outcome.rows} size:${outcome.bytes}` : "";
    this.#warn("read-only range ", rangeText(request), nowMs - startMs, response, ok ? undefined : outcome);
  }

  /** Records a RangeStream call that started reading at `readMs` and has sent its last chunk. */
  rangeStream(readMs: number): void {
    this.#ranges.inc();
    this.#rangesOk.observe((this.now() - readMs) / 1000);
  }

  /** Records a read-only transaction that arrived at `startMs`. */
  txn(request: TxnRequest, startMs: number, outcome: TxnResponse | EtcdError): void {
    const { metrics } = this.#options;
    const nowMs = this.now();
    const tookMs = nowMs - startMs;
    const ok = "succeeded" in outcome;
    const { readOnlyTxnSeconds } = metrics;
    (ok ? readOnlyTxnSeconds.ok : readOnlyTxnSeconds.failed).observe(tookMs / 1000);
    if (ok) countTxn(metrics, request, outcome);
    if (ok && tookMs > traceAfterMs) this.#options.slowTraces.readTxn(outcome, startMs, nowMs);
    if (!this.#countIfSlow(tookMs)) return;
    const whole = ok && outcome.encoded === undefined ? outcome.responses : [];
    const counts = whole.map((op) => (op.kind === "range" ? `range_response_count:${op.range.rows}` : ""));
    const response = ok ? `responses:<${counts.join(" ")}>` : "";
    this.#warn("read-only txn ", txnText(request), tookMs, response, ok ? undefined : outcome);
  }

  /**
   * Returns whether a warning is due. An overloaded member must not describe every request for a log that
   * discards it.
   */
  #countIfSlow(tookMs: number): boolean {
    const { metrics, logger, warnAfterMs } = this.#options;
    if (tookMs <= warnAfterMs) return false;
    metrics.slowApplies.inc();
    return logger.enabled("warn");
  }

  #warn(
    prefix: string,
    request: string,
    tookMs: number,
    response: string,
    error: EtcdError | undefined,
  ): void {
    const { logger, warnAfterMs } = this.#options;
    logger.warn("apply request took too long", {
      took: formatGoDuration(tookMs),
      "expected-duration": formatGoDuration(warnAfterMs),
      prefix,
      request,
      response,
      ...(error ? { error: error.message } : {}),
    });
  }
}
