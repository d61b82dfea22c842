/**
 * A store together with its writer, compaction runner, log trimmer and snapshot factory. Installing a
 * leader's snapshot replaces the entire `Storage`.
 */

import type { Backend } from "../../backend/backend.ts";
import { BackendCorruptError, unlessCorrupt } from "../../backend/errors.ts";
import type { EtcdError } from "../../errors/etcd-error.ts";
import { errors } from "../../errors/table.ts";
import type { Clock, Timer } from "../../lib/clock.ts";
import type { Logger } from "../../lib/logger.ts";
import type { ConfState } from "../../lib/raft-entry.ts";
import type { DiskSteps } from "../../lib/steps.ts";
import type { ServerMetrics } from "../../metrics/server-metrics.ts";
import type { MvccStore } from "../../mvcc/store.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import { LogTrimmer } from "../../replication/raft/log-trimmer.ts";
import type { LogHold, Wal } from "../../wal/wal.ts";
import { SnapshotFactory, type SnapshotFactoryOptions } from "../snapshot/database-snapshot.ts";
import { CompactionHashes } from "./compaction-hashes.ts";
import { type CompactionPaceSettings, CompactionRunner } from "./compaction-runner.ts";
import { RevisionTimes } from "./revision-times.ts";
import { StoreWriter, type StoreWriterLimits } from "./store-writer.ts";

export interface StorageOptions {
  readonly backend: Backend;
  readonly store: MvccStore;
  readonly wal: Wal;
  readonly node: RawNode;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: ServerMetrics;
  readonly limits: StoreWriterLimits;
  readonly snapshotCount: number;
  readonly logBytesMax: number;
  readonly maxWals: number;
  readonly logHold: (() => LogHold) | undefined;
  readonly createTemporaryFile: SnapshotFactoryOptions["createTemporaryFile"];
  readonly compactionPace: CompactionPaceSettings | undefined;
  /** Whether the entries being applied may have been committed more than a second ago. */
  readonly isBehind: () => boolean;
  readonly runSteps: <T>(
    steps: DiskSteps<T>,
    done: (value: T) => void,
    failed: (error: EtcdError) => void,
    isCancelled: () => boolean,
  ) => void;
  /** Called when the overlay exceeds its limit. */
  readonly onFull: () => void;
  /** Called when the overlay has capacity again. */
  readonly onCapacity: () => void;
  /** Called when the disk is full. Resolves when to retry; rejects if the server stops. */
  readonly whenFull: (error: Error) => Promise<void>;
  /**
   * Called before about `bytes` are written to the store. Returns undefined to proceed, or a promise to await
   * first, which rejects if the server stops.
   */
  readonly beforeWrite: (bytes: number) => Promise<void> | undefined;
  /** Corruption has prevented the write of a generation. No later generation is written. */
  readonly onCorruptWrite: (error: BackendCorruptError) => void;
  readonly onFatal: (error: Error) => void;
}

/** Cached rows that no range has used for this long are evicted. */
const rowsUnusedMs = 60_000;
/** How long reads of a replaced store may continue. */
const retireGraceMs = 5_000;
const retirePollIntervalMs = 100;

export class Storage {
  readonly backend: Backend;
  readonly store: MvccStore;
  readonly writer: StoreWriter;
  readonly compaction: CompactionRunner;
  readonly hashes: CompactionHashes;
  readonly trimmer: LogTrimmer;
  readonly snapshots: SnapshotFactory;
  readonly times: RevisionTimes;
  readonly #clock: Clock;
  #rowsTimer: Timer | undefined;
  #isHalted = false;

  constructor(options: StorageOptions) {
    const { backend, store, clock, logger, metrics, onFatal, node } = options;
    this.backend = backend;
    this.store = store;
    this.#clock = clock;
    this.times = new RevisionTimes(store, clock, options.isBehind);
    this.writer = new StoreWriter({
      store,
      recordTimes: () => unlessCorrupt(() => this.times.record()),
      backend,
      clock,
      limits: options.limits,
      entriesMax: options.snapshotCount,
      whenFull: options.whenFull,
      beforeWrite: options.beforeWrite,
      onFatal: (error) =>
        error instanceof BackendCorruptError ? options.onCorruptWrite(error) : onFatal(error),
      onFull: options.onFull,
      onCapacity: options.onCapacity,
      onWritten: (applied) => {
        if (isSingleMember(node.confState)) node.createSnapshot(applied, node.confState);
        this.compaction.poke();
        this.trimmer.poke();
      },
      onCommitTime: (seconds) => metrics.backendCommitSeconds.observe(seconds),
    });
    this.hashes = hashesOf(options);
    this.compaction = new CompactionRunner({
      pace: options.compactionPace,
      releaseHolds: () => void this.snapshots.spoolAll(),
      before: (revision, signal) => this.hashes.compute(revision, signal),
      backend,
      store,
      clock,
      logger: logger.at("state/store/compaction-runner.ts"),
      whenFull: options.whenFull,
      onFatal,
      onFinished: (removed, tookMs) => {
        metrics.compactedKeys.inc(removed);
        metrics.compactionMs.observe(tookMs);
        metrics.lastCompactionAtSeconds.set(Math.floor(clock.wallMs() / 1000));
      },
    });
    this.trimmer = new LogTrimmer(
      {
        backend,
        wal: options.wal,
        logger: logger.at("replication/raft/log-trimmer.ts"),
        snapshotCount: options.snapshotCount,
        logBytesMax: options.logBytesMax,
        maxWals: options.maxWals,
        logHold: options.logHold,
        oldestNeededIndex: () => node.oldestNeededIndex,
        confState: () => node.confState,
        onSnapshot: (index, _term, confState) => node.createSnapshot(index, confState),
        onFatal,
      },
      backend.durable.appliedIndex,
    );
    this.snapshots = new SnapshotFactory({
      backend,
      createTemporaryFile: options.createTemporaryFile,
      holdWrites: () => this.writer.hold(),
      holdCompaction: () => this.compaction.hold(),
      runSteps: options.runSteps,
      monotonicMs: () => clock.monotonicMs(),
    });
    this.#countKeys(options.runSteps);
    this.#scheduleRowEviction();
  }

  /** Periodically evicts unused rows from the cache for large ranges. */
  #scheduleRowEviction(): void {
    this.#rowsTimer = this.#clock.after(rowsUnusedMs, () => {
      this.store.evictUnusedRows();
      this.#scheduleRowEviction();
    });
  }

  /** Counts the keys if the store does not already know the count, which is rare. */
  #countKeys(runSteps: StorageOptions["runSteps"]): void {
    const failed = (error: Error): void => {
      // Restart the count if it was expired because it blocked a compaction for too long.
      if (!this.#isHalted && error.message === errors.compacted().message) this.#countKeys(runSteps);
    };
    runSteps(
      this.store.countKeys(),
      () => {},
      failed,
      () => this.#isHalted,
    );
  }

  /** The first step of both `stop` and `halt`. */
  #beginStop(): void {
    this.#isHalted = true;
    // A pending timer would keep the entire store in memory.
    this.#rowsTimer?.cancel();
    this.snapshots.stop();
  }

  /** Stops all work on the store. With `flush`, also writes all applied entries to the backend. */
  async stop(options: { readonly flush: boolean }): Promise<void> {
    this.#beginStop();
    await this.compaction.stop();
    await this.trimmer.stop();
    if (options.flush) await this.writer.stop();
  }

  /** Stops all writes because this store is being replaced. Resolves when no write is in flight. */
  async halt(): Promise<void> {
    this.#beginStop();
    await this.writer.halt();
    await this.compaction.stop();
    await this.trimmer.stop();
  }

  /** Closes a halted store once it has no readers, or after `retireGraceMs` at the latest. */
  async retire(): Promise<void> {
    const endMs = this.#clock.monotonicMs() + retireGraceMs;
    while (this.store.pins.oldest !== undefined && this.#clock.monotonicMs() < endMs) {
      await new Promise<void>((resolve) => this.#clock.after(retirePollIntervalMs, resolve));
    }
    this.store.pins.expireAll();
    await this.backend.close();
  }
}

/**
 * In a single-member cluster no peer needs entries, so Raft can discard them as soon as the store has them.
 */
function isSingleMember({ voters, votersOutgoing, learners, learnersNext }: ConfState): boolean {
  return voters.length + votersOutgoing.length + learners.length + learnersNext.length === 1;
}

function hashesOf({ store, logger, runSteps }: StorageOptions): CompactionHashes {
  return new CompactionHashes({
    logger: logger.at("state/store/compaction-hashes.ts"),
    hash: (revision, previous) => store.hashByRevision(revision, previous),
    run: (steps) => new Promise((resolve, reject) => runSteps(steps, resolve, reject, () => false)),
  });
}
