/**
 * Paces proposals while the backend lags. The overlay's remaining capacity is spread over the expected
 * duration of the memtable being written. Otherwise the overlay would fill at once and every put would
 * stall until that write finished, which takes seconds for random keys in a large store and a minute on an SD
 * card.
 */
import type { Entry } from "../../codec/raftpb/entry.ts";
import { versionOverheadBytes } from "../mvcc/overlay/memtable.ts";

/**
 * Lower bound of the estimated remaining write time. If a write overruns its estimate, the remaining capacity
 * is handed out in ever smaller amounts.
 */
const remainingMsMin = 100;
/** Smaller memtables are not used to estimate write throughput. */
const measuredBytesMin = 64 * 1024;
/** Credit accumulates for at most this long, so that an idle period is not followed by a burst. */
const creditMsMax = 20;

export class WritePace {
  /** Write throughput of the last sufficiently large memtable. */
  #bytesPerMs = Number.POSITIVE_INFINITY;
  #bytes = 0;
  #startMs = 0;
  #lastAdmitMs = 0;
  /** Bytes that may be admitted now; negative after a large entry. */
  #credit = 0;

  /** Call before a memtable is written. */
  start(bytes: number, nowMs: number): void {
    this.#bytes = bytes;
    this.#startMs = nowMs;
  }

  end(nowMs: number): void {
    if (this.#bytes < measuredBytesMin) return;
    this.#bytesPerMs = this.#bytes / Math.max(1, nowMs - this.#startMs);
  }

  /** Returns how many leading entries may be proposed now, given the overlay's remaining capacity. */
  admit(entries: readonly Entry[], capacityBytes: number, nowMs: number): number {
    const remainingMs = Math.max(remainingMsMin, this.#startMs + this.#bytes / this.#bytesPerMs - nowMs);
    const sinceMs = Math.min(creditMsMax, nowMs - this.#lastAdmitMs);
    this.#lastAdmitMs = nowMs;
    const bytesPerMs = capacityBytes / remainingMs;
    this.#credit = Math.min(this.#credit + bytesPerMs * sinceMs, bytesPerMs * creditMsMax);
    let count = 0;
    while (count < entries.length && this.#credit > 0) {
      this.#credit -= entries[count++]!.data.length + versionOverheadBytes;
    }
    return count;
  }
}
