/**
 * Decides from the process's real memory whether clients may keep more long-lived state: connections, open
 * streams, watchers, lock waiters and logins. Estimates set a minimum, and bridge the time between two
 * measurements. docs/internals/admission.md states the rules.
 */

import { type ByteLimit, currentBytes } from "../../lib/byte-limit.ts";
import type { Clock } from "../../lib/clock.ts";
import { KiB } from "../../lib/scales.ts";

/**
 * What heavy load takes besides the quarter of the limit for caches and queues: garbage, copies and the
 * backend's thread.
 */
const loadBytes = 32 * KiB * KiB;

/** The thresholds for a limit, in bytes. */
const levelsOf = (limitBytes: number) => ({
  limitBytes,
  /** Measured use up to which long-lived state is admitted. The rest is needed for short calls. */
  full: Math.max(
    (limitBytes * 3) / 4 - loadBytes,
    Math.min((limitBytes * 7) / 8 - loadBytes, limitBytes / 2),
  ),
  /** Measured use above which short calls stay within their budget. */
  short: (limitBytes * 3) / 4 - loadBytes,
  /** Measured use that only live data reaches, because it triggers a full collection. */
  high: (limitBytes * 3) / 4,
  critical: (limitBytes * 7) / 8,
  /**
   * Estimated state that is admitted unless memory is critical. etcd needs more than the limit minus 32 MiB
   * for as much.
   */
  promised: ((limitBytes - loadBytes) * 3) / 7,
  /** Estimated state that is admitted whatever else has filled the memory. */
  guaranteed: limitBytes / 8,
});

/** A measurement is repeated after this time, or after requests of this size. */
const sample = { ms: 10, bytes: 256 * KiB };
/**
 * How long a request for memory waits for a garbage collection or for a burst to pass. Shorter than the
 * timeout of etcdctl.
 */
export const requestWaitMs = 2_000;
const retryMs = 50;
const requestsPerRetry = 128;

export interface MemoryLimit {
  readonly limitBytes: ByteLimit;
  /** Returns the process's anonymous memory. Without it, estimates decide. */
  readonly measure?: (() => number) | undefined;
}

/** A request for memory that has to wait. */
export interface MemoryRequest {
  readonly bytes: number;
  /** Takes the memory if it is available. */
  tryTake(): boolean;
  done(isTaken: boolean): void;
}

export class ClientMemory {
  /** The estimated size of all long-lived state. */
  keptBytes = 0;
  readonly #limit: ByteLimit;
  #levels: ReturnType<typeof levelsOf>;
  readonly #measure: MemoryLimit["measure"];
  readonly #clock: Pick<Clock, "monotonicMs" | "after">;
  /**
   * The `keptBytes` at which memory would be short. It stays while memory is short, so that released state
   * can be replaced.
   */
  #capacityBytes = 0;
  #usedBytes = 0;
  #sampledMs = Number.NEGATIVE_INFINITY;
  #unsampledBytes = 0;
  /** Waiting requests and their deadlines, oldest first. */
  readonly #requests = new Map<MemoryRequest, number>();
  #requestedBytes = 0;
  #isRetryScheduled = false;

  constructor(limit: MemoryLimit, clock: Pick<Clock, "monotonicMs" | "after">) {
    this.#limit = limit.limitBytes;
    this.#levels = levelsOf(currentBytes(this.#limit));
    this.#measure = limit.measure;
    this.#clock = clock;
  }

  /** Additional state for connections that keep little. It also limits the waiting requests. */
  get reserveBytes(): number {
    return currentBytes(this.#limit) / 32;
  }

  get isCritical(): boolean {
    return this.#sample(0) > this.#currentLevels().critical;
  }

  /** Whether a measurement is below `level` and no request is waiting. `bytes` are about to be used. */
  isBelow(level: "short" | "high", bytes = 0): boolean {
    if (this.#measure === undefined || this.#requests.size > 0) return false;
    return this.#sample(bytes) < this.#currentLevels()[level];
  }

  /** Whether `bytes` more state may be kept, if the total may exceed the capacity by `extraBytes`. */
  fits(bytes: number, extraBytes: number): boolean {
    const { guaranteed, promised, critical } = this.#currentLevels();
    const wantedBytes = this.keptBytes + bytes - extraBytes;
    if (wantedBytes <= guaranteed) return true;

    // The measurement comes first, because it updates the capacity.
    const usedBytes = this.#sample(bytes);
    const allowedBytes = Math.max(promised, this.#capacityBytes);
    return usedBytes <= critical && wantedBytes <= allowedBytes;
  }

  /** After a change of the limit, also discards the capacity that was measured against the old one. */
  #currentLevels(): ReturnType<typeof levelsOf> {
    const limitBytes = currentBytes(this.#limit);
    if (limitBytes !== this.#levels.limitBytes) {
      this.#levels = levelsOf(limitBytes);
      this.#capacityBytes = 0;
    }
    return this.#levels;
  }

  /** Returns a recent measurement, or 0 if there is none. */
  #sample(requestedBytes: number): number {
    const measure = this.#measure;
    if (measure === undefined) return 0;

    this.#unsampledBytes += requestedBytes;
    const isRecent =
      this.#unsampledBytes < sample.bytes && this.#clock.monotonicMs() - this.#sampledMs < sample.ms;
    if (isRecent) return this.#usedBytes;

    this.#usedBytes = measure();
    this.#sampledMs = this.#clock.monotonicMs();
    this.#unsampledBytes = 0;

    const freeBytes = this.#currentLevels().full - this.#usedBytes;
    if (freeBytes > 0) this.#capacityBytes = this.keptBytes + freeBytes;
    return this.#usedBytes;
  }

  /** Retries `request` for `requestWaitMs`. Returns false instead if too many are waiting. */
  enqueue(request: MemoryRequest): boolean {
    if (this.#requestedBytes > this.reserveBytes) return false;
    this.#requests.set(request, this.#clock.monotonicMs() + requestWaitMs);
    this.#requestedBytes += request.bytes;
    this.#retryLater();
    return true;
  }

  withdraw(request: MemoryRequest): void {
    if (this.#requests.delete(request)) this.#requestedBytes -= request.bytes;
  }

  #retryLater(): void {
    if (this.#isRetryScheduled || this.#requests.size === 0) return;
    this.#isRetryScheduled = true;
    this.#clock.after(retryMs, () => {
      this.#isRetryScheduled = false;
      this.#retryLater();
      this.#retryRequests();
    });
  }

  /** Ends those of the oldest requests that succeed now or have timed out. */
  #retryRequests(): void {
    let count = 0;
    for (const [request, deadlineMs] of this.#requests) {
      if (count === requestsPerRetry) return;
      count++;

      const isTaken = request.tryTake();
      if (!isTaken && this.#clock.monotonicMs() < deadlineMs) continue;

      this.withdraw(request);
      request.done(isTaken);
    }
  }
}
