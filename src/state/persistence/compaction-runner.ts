/**
 * Runs physical compaction. Once a compact revision is in the backend and no read needs an earlier revision,
 * the backend removes superseded versions in the background. A compaction interrupted by a crash resumes at
 * the next start.
 *
 * Slow readers may delay a compaction until it is urgent: a client waits for a physical compaction, or the
 * store is running out of space.
 */

import { errors } from "../../codec/errors/table.ts";
import { toError } from "../../lib/caught.ts";
import type { Clock, Timer } from "../../lib/clock.ts";
import { formatGoDuration } from "../../lib/go-duration.ts";
import type { Revision } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Backend, CompactionPace, Retry } from "../../storage/backend/backend.ts";
import { BackendCorruptError, isStoreFull } from "../../storage/backend/errors.ts";
import type { MvccStore } from "../mvcc/store.ts";

/**
 * How long a read at a compacted revision may continue before it fails with `compacted`: normally, and if the
 * compaction is urgent. etcd never fails such reads, and a list over a slow link takes minutes.
 */
const readGraceMs = { normal: 10 * 60_000, urgent: 30_000 };
/** Interval between checks for such reads. */
const pollIntervalMs = 20;
/** While a compaction is urgent, slow readers are preempted at this interval. */
const preemptIntervalMs = 1_000;
/**
 * The fraction of the free space that writes may use up during a delay. The rest must last until the
 * compaction ends.
 */
const delayFraction = 1 / 3;
/**
 * With less free space, a compaction is urgent even if the store does not grow, because writes may be failing
 * already.
 */
const freeBytesMin = 8 * 1024 * 1024;

/** A compaction that waits for readers. */
interface Delay {
  /** Later compactions do not raise it, or overlapping readers could extend the delay forever. */
  readonly revision: Revision;
  readonly startMs: number;
  /** The free space at `startMs`. */
  readonly freeBytes: number;
  /** The earliest time of the next preemption. */
  preemptMs: number;
}

interface Waiter {
  readonly revision: number;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
  readonly onDelayed: (() => void) | undefined;
}

export interface CompactionPaceSettings {
  /** Versions removed between two sleeps. */
  readonly batchRows: number;
  readonly sleepMs: number;
}

export interface CompactionRunnerOptions {
  readonly backend: Backend;
  readonly store: MvccStore;
  readonly clock: Clock;
  readonly logger: Logger;
  /** `--compaction-batch-limit` and `--compaction-sleep-interval`. Undefined disables throttling. */
  readonly pace?: CompactionPaceSettings | undefined;
  /**
   * Set in an offline tool: progress is not logged, and a full disk is fatal because no later run would
   * retry.
   */
  readonly isOffline?: boolean | undefined;
  /** Awaited before any version is removed for `revision`. */
  readonly before?: (revision: Revision, signal: { readonly aborted: boolean }) => Promise<void>;
  /** Requests that the callers of `hold` release it soon, because an urgent compaction is waiting. */
  readonly releaseHolds: () => void;
  /**
   * Returns by how much the store can grow before it reaches the quota or fills the disk. May be Infinity.
   */
  readonly freeBytes: () => number;
  /** Called when the disk is full. Resolves when to retry; rejects if the server stops. */
  readonly whenFull: (error: Error) => Promise<void>;
  /** Called when corruption has stopped a compaction. */
  readonly onCorruption?: ((error: BackendCorruptError, retry: Retry) => void) | undefined;
  readonly onFatal: (error: Error) => void;
  /** Reports the number of versions removed and the duration, for metrics. */
  readonly onFinished: (removed: number, tookMs: number) => void;
}

export class CompactionRunner {
  readonly #options: CompactionRunnerOptions;
  readonly #abort = { aborted: false };
  /** Interrupts the sleep between two batches. */
  #wakeUp: (() => void) | undefined;
  #running: Promise<void> | undefined;
  #startBytes = 0;
  #isDiskFull = false;
  /** The compaction that corruption has stopped. The next compaction tries again. */
  #failed: { readonly revision: Revision; readonly error: Error } | undefined;
  #delay: Delay | undefined;
  #pollTimer: Timer | undefined;
  /** Number of active holds, which keep the history unchanged. */
  #holds = 0;
  #waiters: Waiter[] = [];

  constructor(options: CompactionRunnerOptions) {
    this.#options = options;
  }

  /** By how much the database has grown since the running compaction started; 0 if none is running. */
  get growthBytes(): number {
    return this.#running ? this.#options.backend.sizes().totalBytes - this.#startBytes : 0;
  }

  /**
   * Resolves when the versions superseded at or before `revision` have been durably removed. Waiting makes
   * the compaction urgent, unless there is an `onDelayed`. That is called, repeatedly, once readers have
   * delayed the compaction for a second.
   */
  done(revision: number, onDelayed?: () => void): Promise<void> {
    const { backend } = this.#options;
    if (backend.durable.compactedRevision >= revision) return Promise.resolve();
    if (this.#abort.aborted) return Promise.reject(errors.stopped());
    return new Promise((resolve, reject) => {
      this.#waiters.push({ revision, resolve, reject, onDelayed });
      this.poke();
    });
  }

  /** Starts a compaction if one is due. Call at startup and after each memtable is written. */
  poke(): void {
    const { compactRevision, compactedRevision } = this.#options.backend.position;
    if (this.#running || this.#isDiskFull || this.#abort.aborted) return;
    if (compactRevision <= 0 || compactedRevision >= compactRevision) {
      this.#wake();
      return;
    }
    if (this.#failed?.revision === compactRevision) {
      for (const { reject } of this.#waiters.splice(0)) reject(this.#failed.error);
      return;
    }

    this.#pollTimer?.cancel();
    const revision = this.#delay?.revision ?? compactRevision;
    if (this.#holds > 0 || this.#options.store.oldestReadRevision < revision) {
      this.#waitForReaders(revision);
      return;
    }
    this.#delay = undefined;
    this.#running = this.#run(revision);
  }

  /** Waits for a running compaction, then blocks further ones until the returned function is called. */
  async hold(): Promise<() => void> {
    this.#holds++;
    while (this.#running) await this.#running;
    let released = false;
    return () => {
      if (released) return;
      released = true;
      this.#holds--;
      this.poke();
    };
  }

  async stop(): Promise<void> {
    this.#abort.aborted = true;
    this.#wakeUp?.();
    this.#pollTimer?.cancel();
    for (const { reject } of this.#waiters) reject(errors.stopped());
    this.#waiters = [];
    await this.#running;
  }

  /**
   * Preempts the readers that may no longer delay the compaction at `revision`, and schedules the next check.
   */
  #waitForReaders(revision: Revision): void {
    const { clock, store, freeBytes, releaseHolds } = this.#options;
    const nowMs = clock.monotonicMs();
    this.#delay ??= {
      revision,
      startMs: nowMs,
      freeBytes: freeBytes(),
      preemptMs: nowMs + preemptIntervalMs,
    };
    const delay = this.#delay;
    // The release of a hold calls `poke`, but the end of a read does not.
    this.#pollTimer = clock.after(this.#holds > 0 ? preemptIntervalMs : pollIntervalMs, () => this.poke());

    const hasUrgentWaiter = this.#waiters.some(({ onDelayed }) => onDelayed === undefined);
    const isUrgent = hasUrgentWaiter || this.#isShortOfSpace(delay);
    const graceMs = isUrgent ? readGraceMs.urgent : readGraceMs.normal;
    if (nowMs - delay.startMs >= graceMs) store.expireReads(revision);
    if (nowMs < delay.preemptMs) return;

    if (!isUrgent) {
      for (const { onDelayed } of this.#waiters) onDelayed?.();
      return;
    }

    delay.preemptMs = nowMs + preemptIntervalMs;
    store.expireSlowReads(revision);
    if (this.#holds > 0) releaseHolds();
  }

  #isShortOfSpace(delay: Delay): boolean {
    return this.#options.freeBytes() < Math.max(freeBytesMin, (1 - delayFraction) * delay.freeBytes);
  }

  /** Progress so far is kept, and the next run resumes from there. */
  #waitForDiskSpace(error: Error): void {
    this.#isDiskFull = true;
    this.#options.whenFull(error).then(
      () => {
        this.#isDiskFull = false;
        this.poke();
      },
      () => {},
    );
  }

  async #run(revision: Revision): Promise<void> {
    const { backend, clock, logger, onFinished, onFatal, isOffline } = this.#options;
    const startMs = clock.monotonicMs();
    this.#startBytes = backend.sizes().totalBytes;
    try {
      await this.#options.before?.(revision, this.#abort);
      const { removed } = await backend.compact(revision, this.#abort, this.#pace());
      const tookMs = clock.monotonicMs() - startMs;
      if (!this.#abort.aborted && !isOffline) {
        logger.info("finished scheduled compaction", {
          "compact-revision": revision,
          took: formatGoDuration(tookMs),
          "number-of-keys-compacted": removed,
        });
        onFinished(removed, tookMs);
      }
      if (this.#waiters.length > 0 && !this.#abort.aborted) await backend.sync();
    } catch (error) {
      if (isStoreFull(error) && !isOffline) {
        this.#waitForDiskSpace(error);
        return;
      }
      if (!(error instanceof BackendCorruptError)) {
        this.#abort.aborted = true;
        onFatal(toError(error));
        return;
      }
      logger.warn("failed to compact", { "compact-revision": revision, error: error.message });
      this.#failed = { revision, error };
      this.#options.onCorruption?.(error, () => {
        this.#failed = undefined;
        return this.done(revision);
      });
    } finally {
      this.#running = undefined;
    }
    this.#wake();
    this.poke();
  }

  #pace(): CompactionPace | undefined {
    const { pace } = this.#options;
    if (pace === undefined) return undefined;
    return { batchRows: pace.batchRows, pause: () => this.#sleep(pace.sleepMs) };
  }

  #sleep(sleepMs: number): Promise<void> {
    if (this.#abort.aborted) return Promise.resolve();
    return new Promise((resolve) => {
      const timer = this.#options.clock.after(sleepMs, () => this.#wakeUp?.());
      this.#wakeUp = () => {
        timer.cancel();
        this.#wakeUp = undefined;
        resolve();
      };
    });
  }

  #wake(): void {
    const { compactedRevision } = this.#options.backend.position;
    const ready = this.#waiters.filter((waiter) => waiter.revision <= compactedRevision);
    if (ready.length === 0) return;
    this.#waiters = this.#waiters.filter((waiter) => waiter.revision > compactedRevision);
    for (const { resolve } of ready) resolve();
  }
}
