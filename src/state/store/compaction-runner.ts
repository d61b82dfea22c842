/**
 * Runs physical compaction. Once a compact revision is in the backend and no read needs an earlier revision,
 * the backend removes superseded versions in the background. A compaction interrupted by a crash resumes at
 * the next start.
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
 * How long a read at a compacted revision may continue before it fails with `compacted`. etcd never fails
 * such reads, so the limit is meant to affect only stalled readers.
 */
const readGraceMs = 30_000;
/** Interval between checks for such reads. */
const pollIntervalMs = 20;
/** While a caller waits for a physical compaction, slow readers are preempted at this interval. */
const preemptIntervalMs = 1_000;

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
  /** Set in an offline tool: progress is not logged, and a full disk is fatal because no later run would retry. */
  readonly isOffline?: boolean | undefined;
  /** Awaited before any version is removed for `revision`. */
  readonly before?: (revision: Revision, signal: { readonly aborted: boolean }) => Promise<void>;
  /** Requests that the callers of `hold` release it soon, because a physical compaction is waiting. */
  readonly releaseHolds: () => void;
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
  #waiting = false;
  /** The compaction that corruption has stopped. The next compaction tries again. */
  #failed: { readonly revision: Revision; readonly error: Error } | undefined;
  #preemptTimer: Timer | undefined;
  /** Number of active holds, which keep the history unchanged. */
  #holds = 0;
  #waiters: { revision: number; resolve: () => void; reject: (error: Error) => void }[] = [];

  constructor(options: CompactionRunnerOptions) {
    this.#options = options;
  }

  /** By how much the database has grown since the running compaction started; 0 if none is running. */
  get growthBytes(): number {
    return this.#running ? this.#options.backend.sizes().totalBytes - this.#startBytes : 0;
  }

  /** Resolves when the versions superseded at or before `revision` have been durably removed. */
  done(revision: number): Promise<void> {
    const { backend } = this.#options;
    if (backend.durable.compactedRevision >= revision) return Promise.resolve();
    if (this.#abort.aborted) return Promise.reject(errors.stopped());
    return new Promise((resolve, reject) => {
      this.#waiters.push({ revision, resolve, reject });
      this.poke();
      this.#preemptLater();
    });
  }

  #preemptLater(): void {
    if (this.#preemptTimer !== undefined || this.#waiters.length === 0 || this.#abort.aborted) return;
    const { backend, store, clock, releaseHolds } = this.#options;
    this.#preemptTimer = clock.after(preemptIntervalMs, () => {
      this.#preemptTimer = undefined;
      if (this.#waiters.length === 0) return;
      // Do not preempt while a compaction is running: it waits for no reader, and its own hash computation is
      // a read that must not expire.
      if (!this.#running) {
        store.expireSlowReads(backend.position.compactRevision);
        if (this.#holds > 0) releaseHolds();
      }
      this.#preemptLater();
    });
  }

  /** Starts a compaction if one is due. Call at startup and after each memtable is written. */
  poke(): void {
    const { compactRevision, compactedRevision } = this.#options.backend.position;
    if (this.#running || this.#waiting || this.#abort.aborted) return;
    if (compactRevision <= 0 || compactedRevision >= compactRevision) {
      this.#wake();
      return;
    }
    if (this.#failed?.revision === compactRevision) {
      for (const { reject } of this.#waiters.splice(0)) reject(this.#failed.error);
      return;
    }
    if (this.#holds > 0) return;
    if (this.#options.store.oldestReadRevision < compactRevision) this.#waitForReads(compactRevision);
    else this.#running = this.#run(compactRevision);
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
    this.#preemptTimer?.cancel();
    for (const { reject } of this.#waiters) reject(errors.stopped());
    this.#waiters = [];
    await this.#running;
  }

  #waitForReads(revision: Revision): void {
    const { clock, store } = this.#options;
    const deadlineMs = clock.monotonicMs() + readGraceMs;
    const poll = () => {
      const isLate = clock.monotonicMs() >= deadlineMs;
      if (store.oldestReadRevision < revision && !isLate && !this.#abort.aborted) {
        clock.after(pollIntervalMs, poll);
        return;
      }
      this.#waiting = false;
      if (isLate) store.expireReads(revision);
      this.poke();
    };
    this.#waiting = true;
    poll();
  }

  /** Progress so far is kept, and the next run resumes from there. */
  #waitForDiskSpace(error: Error): void {
    this.#waiting = true;
    this.#options.whenFull(error).then(
      () => {
        this.#waiting = false;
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
