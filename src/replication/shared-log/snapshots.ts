/**
 * The snapshots of a shared log. The leader uploads them and trims the log, and a member without data starts
 * from the newest.
 */

import { AlarmType } from "../../codec/gen/services.ts";
import { noBytes } from "../../lib/bytes.ts";
import type { Clock } from "../../lib/clock.ts";
import { formatGoDuration } from "../../lib/go-duration.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import type { LogFields, Logger } from "../../lib/logger.ts";
import { dayMs } from "../../lib/scales.ts";
import type { CooperativeScheduler } from "../../state/cooperative-scheduler.ts";
import { fillNextStore, type NextStoreOptions } from "../../state/snapshot/next-store.ts";
import { nextBlock, type SnapshotChunks } from "../../state/snapshot/snapshot-spool.ts";
import type { StateMachine } from "../../state/state-machine.ts";
import { BboltCorruptError } from "../../storage/bbolt/format.ts";
import { receiveDatabase, type TemporaryDatabase } from "../../storage/bbolt/receive-database.ts";
import type { LogStore, StoredSnapshot } from "./log-store.ts";
import type { SharedLogMetrics } from "./metrics.ts";
import { addChecksum, checksumBytes, corrupt, verifyChecksum } from "./record.ts";
import { type RetryOptions, retrying } from "./retry.ts";

/** The delay after a failure starts at the first value, and doubles up to the second. */
const [retryMsMin, retryMsMax] = [10_000, 600_000];
/** The leader asks at this interval whether a starting member has found corruption. */
const corruptionPollMs = 30_000;
const progressIntervalMs = 1000;
/** Approximate storage that a record takes besides its data. */
const recordOverheadBytes = 64;

/** Splits a database file into the parts of a stored snapshot. */
export async function* partsOf(
  chunks: SnapshotChunks,
  scheduler: Pick<CooperativeScheduler, "toPromise">,
): AsyncGenerator<Uint8Array> {
  for (;;) {
    const part = await scheduler.toPromise(nextBlock(chunks, checksumBytes));
    if (part.length === checksumBytes) return;
    yield addChecksum(part);
  }
}

export interface SnapshotPublisherOptions {
  readonly store: LogStore;
  readonly machine: Pick<StateMachine, "snapshot" | "scheduler" | "alarms">;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Pick<SharedLogMetrics, "leader" | "snapshotFailures">;
  /** The log grows by at least this much between two snapshots, unless a day passes first. */
  readonly logBytesMin: number;
}

/**
 * Uploads a snapshot when the log has grown by the size of the previous one, so that uploads at most double
 * the writes.
 */
export class SnapshotPublisher {
  readonly #options: SnapshotPublisherOptions;
  /** Undefined until this leader has inspected the log. */
  #due: { readonly atBytes: number; readonly atMs: number } | undefined;
  /** The size of the log after the newest snapshot. */
  #bytes = 0;
  /** Undefined until this leader has inspected the log. Unlike `#due`, it stays set while uploads fail. */
  #newest: { readonly publishedMs: number | undefined } | undefined;
  #pollAtMs = 0;
  #retryAtMs = 0;
  #retryMs = retryMsMin;
  #running: Promise<void> | undefined;
  #isStopped = false;

  constructor(options: SnapshotPublisherOptions) {
    this.#options = options;
  }

  appended(recordBytes: number): void {
    this.#bytes += recordBytes + recordOverheadBytes;
  }

  /** Call once per tick. */
  tick(isLeader: boolean, nowMs: number): void {
    if (!isLeader) this.#newest = undefined;
    this.#options.metrics.leader.snapshot = this.#newest && { ...this.#newest, bytesAfter: this.#bytes };
    if (this.#running !== undefined) return;
    if (!isLeader) this.#due = undefined;
    if (!isLeader || nowMs < this.#retryAtMs) return;
    const due = this.#due;
    const isDue = due !== undefined && (this.#bytes >= due.atBytes || (nowMs >= due.atMs && this.#bytes > 0));
    if (due !== undefined && !isDue && nowMs < this.#pollAtMs) return;
    this.#running = (
      due === undefined ? this.#inspect() : isDue ? this.#upload() : this.#replaceCorrupt(nowMs)
    )
      .catch((error: Error) => this.#retryLater(error.message))
      .finally(() => {
        this.#running = undefined;
      });
  }

  /** Resolves when no upload is in progress. Close the store to abort one. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }

  async #inspect(): Promise<void> {
    const { store, clock, logBytesMin } = this.#options;
    const summary = await store.inspect();
    if (summary === undefined) throw new Error(`${store.displayName} has no log`);
    const newest = summary.snapshots.find(({ isSuspect }) => !isSuspect);
    const { bytes = 0, ageMs = 0 } = newest ?? {};
    this.#bytes = summary.bytesAfterSnapshot;
    this.#newest = { publishedMs: newest && clock.wallMs() - ageMs };
    this.#due = { atBytes: Math.max(logBytesMin, bytes), atMs: clock.monotonicMs() + dayMs - ageMs };
  }

  async #replaceCorrupt(nowMs: number): Promise<void> {
    this.#pollAtMs = nowMs + corruptionPollMs;
    if (!(await this.#options.store.needsSnapshot())) return;
    await this.#upload();
    // A member with faulty memory may reject every snapshot.
    this.#pollAtMs = nowMs + retryMsMax;
  }

  async #upload(): Promise<void> {
    const { store, machine, clock, logger } = this.#options;
    this.#due = undefined;
    // The leader's data may be the wrong copy. After two snapshots of it, the log could no longer rebuild the
    // right one.
    if (machine.alarms.has(AlarmType.CORRUPT)) throw new Error("the CORRUPT alarm is active");
    const startMs = clock.monotonicMs();
    const reader = { isCancelled: () => this.#isStopped, onAborted: () => {}, keepsLeaseTimes: true };
    const { position, totalBytes, chunks, close } = await machine.snapshot(reader);
    const { appliedIndex: index, appliedTerm: term } = position;
    const parts = partsOf(chunks, machine.scheduler);
    const isPublished = await store.putSnapshot({ position: { index, term }, parts }).finally(close);
    if (!isPublished) throw new Error(`${store.displayName} did not accept the snapshot at index ${index}`);
    const took = formatGoDuration(clock.monotonicMs() - startMs);
    logger.info("uploaded snapshot to the shared log", { "snapshot-index": index, bytes: totalBytes, took });
    await store.trim();
    this.#retryMs = retryMsMin;
  }

  #retryLater(error: string): void {
    if (this.#isStopped) return;
    const { clock, logger, metrics } = this.#options;
    metrics.snapshotFailures.inc();
    this.#retryAtMs = clock.monotonicMs() + this.#retryMs;
    this.#retryMs = Math.min(2 * this.#retryMs, retryMsMax);
    logger.warn("failed to snapshot and trim the shared log; retrying later", { error });
  }
}

export interface DownloadOptions extends Pick<NextStoreOptions, "stores">, RetryOptions {
  readonly createFile: (index: RaftIndex) => Promise<TemporaryDatabase>;
}

/**
 * Fills the next store from a snapshot, and logs the progress. After an outage, it continues with the next
 * part.
 * @throws CorruptLogError, another permanent LogStoreError, an error of the disk, or the signal's abort
 * reason.
 */
export async function downloadSnapshot(snapshot: StoredSnapshot, options: DownloadOptions): Promise<void> {
  const { createFile, clock, logger, signal } = options;
  const { position } = snapshot;
  const fields = { "snapshot-index": position.index, "total-bytes": snapshot.bytes };
  const report = progressReporter(options);
  logger.info("loading snapshot from the shared log", fields);
  async function* chunks(): AsyncGenerator<Uint8Array> {
    let parts = snapshot.parts()[Symbol.asyncIterator]();
    for (let count = 0, bytes = 0; ; count++) {
      const { value: part, done } = await retrying(options, () =>
        parts.next().catch((error) => {
          parts = snapshot.parts(count)[Symbol.asyncIterator]();
          throw error;
        }),
      );
      if (done) return;
      yield verifyChecksum(part, "snapshot", position.index);
      bytes += part.length;
      report("downloading snapshot", {
        ...fields,
        bytes,
        percent: Math.floor((100 * bytes) / snapshot.bytes),
      });
    }
  }
  await receiveDatabase(chunks(), { clock, createFile: () => createFile(position.index) }, (open) =>
    fillNextStore(options, {
      metadata: position,
      data: noBytes,
      open,
      onProgress: (versions, bytes) => report("importing snapshot", { ...fields, versions, bytes }),
    }),
  ).catch((error) => {
    throw error instanceof BboltCorruptError ? corrupt("snapshot", position.index, error.message) : error;
  });
  signal?.throwIfAborted();
}

/**
 * Returns a function that logs at most one message per second, and throws the signal's reason once it is
 * aborted.
 */
export function progressReporter({
  clock,
  logger,
  signal,
}: Pick<DownloadOptions, "clock" | "logger" | "signal">): (message: string, fields: LogFields) => void {
  let nextMs = clock.monotonicMs() + progressIntervalMs;
  return (message, fields) => {
    signal?.throwIfAborted();
    if (clock.monotonicMs() < nextMs) return;
    nextMs = clock.monotonicMs() + progressIntervalMs;
    logger.info(message, fields);
  };
}
