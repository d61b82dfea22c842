/**
 * Feeds committed Raft entries to the state machine of an offline store. A restore uses this to roll a
 * snapshot forward to the recovery point. There are no clients or peers, and leases do not expire.
 */

import type { ConfChange, ConfChangeV2 } from "../../../codec/conf-change.ts";
import type { ConfState, Entry } from "../../../codec/raftpb/entry.ts";
import type { Clock } from "../../../lib/clock.ts";
import { type ClusterId, type MemberId, noMember, type Revision } from "../../../lib/ids.ts";
import type { Logger } from "../../../lib/logger.ts";
import { Metrics } from "../../../lib/metrics.ts";
import { finish } from "../../../lib/steps.ts";
import { applyChange, ConfChangeError } from "../../../raft/confchange/changer.ts";
import type { EntryRejections } from "../../../state/apply/apply-context.ts";
import { minLeaseTtlSeconds } from "../../../state/lease/lessor.ts";
import { openState } from "../../../state/load-state.ts";
import type { Cluster } from "../../../state/membership/cluster.ts";
import { createServerMetrics } from "../../../state/metrics/server-metrics.ts";
import type { MvccStore } from "../../../state/mvcc/store.ts";
import { DiskSpaceMonitor } from "../../../state/persistence/disk-space-monitor.ts";
import { MemoryBackendPair } from "../../../state/snapshot/backend-pair.ts";
import { type EntrySource, StateMachine, type StateMachineSettings } from "../../../state/state-machine.ts";
import type { Backend, BackendPosition } from "../../../storage/backend/backend.ts";

/** An entry can be decoded, but is not valid after the entries before it. */
export class InvalidEntryError extends Error {}

export interface ReplayOptions {
  /** Contains the state up to some applied index. The caller closes it. */
  readonly backend: Backend;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly rejections?: EntryRejections;
  /** `--max-learners`, for a log with additions that the members have rejected. Default: no limit. */
  readonly maxLearners?: number | undefined;
  /** Returns the voters after a validated change, for a log that does not follow Raft's rules. */
  readonly votersAfter?: (cluster: Cluster, change: ConfChange) => MemberId[];
  /** Whether to continue when corruption stops a compaction, as a server does. */
  readonly skipsCorruptCompaction?: boolean;
}

const mebibyte = 1024 * 1024;
/**
 * The replay waits for the backend at most once per this many bytes of entries, however often the log
 * compacts.
 */
const batchBytesMin = 64 * 1024;
/**
 * A transaction takes several times its size, in SQLite's WAL and in the database, so it gets only this part
 * of the spare disk space.
 */
const spareFraction = 1 / 8;

const settings: StateMachineSettings = {
  isOffline: true,
  storeLimits: { memtableBytes: 2 * mebibyte, memtableDelayMs: 1000, overlayBytesMax: 6 * mebibyte },
  snapshotCount: Number.POSITIVE_INFINITY,
  cacheBytes: 4 * mebibyte,
  rowCacheBytes: 0,
  warningApplyDurationMs: Number.POSITIVE_INFINITY,
};

const member = {
  clusterId: 0n as ClusterId,
  localId: noMember,
  // Derived from the default election timing.
  minLeaseTtlSeconds: minLeaseTtlSeconds({ heartbeatMs: 100, electionTicks: 10 }),
};

export class Replay implements EntrySource {
  readonly #machine: StateMachine;
  readonly #votersAfter: ReplayOptions["votersAfter"];
  #confState: ConfState;
  /** Set when `applyWithin` has excluded an entry. That entry's effects exist only in memory. */
  #hasExcludedEntry = false;
  /** The pending wait for an entry or for the writer. Rejected if the state machine fails. */
  #wait: PromiseWithResolvers<void> | undefined;
  #onCapacity: (() => void) | undefined;
  #failure: Error | undefined;
  /** The size of the entries since the backend last caught up. */
  #batchBytes = 0;

  constructor(given: ReplayOptions) {
    const { backend, clock, logger, rejections, votersAfter, skipsCorruptCompaction } = given;
    const { maxLearners = Number.POSITIVE_INFINITY } = given;
    this.#votersAfter = votersAfter;
    const state = finish(openState(backend, { ...member, maxLearners, settings, logger }));
    this.#confState = state.confState;
    const options = {
      state,
      settings,
      clock,
      logger,
      stores: new MemoryBackendPair(() => backend),
      diskSpace: new DiskSpaceMonitor(clock, logger, []),
      metrics: createServerMetrics(new Metrics()),
      random64: () => 0n,
    };
    this.#machine = new StateMachine(options, {
      rejections,
      failed: (error) => this.#failed(error),
      corruptWrite: (error, _retry, kind) => {
        if (kind !== "compaction" || !skipsCorruptCompaction) this.#failed(error);
      },
    });
    this.#machine.attach(this);
  }

  /** The position after all accepted entries. */
  get position(): BackendPosition {
    const { backend, store } = this.#machine.storage;
    return this.#hasExcludedEntry ? backend.position : store.position;
  }

  /** The witness after all accepted entries, if there is one. */
  get witnessId(): MemberId | undefined {
    return this.#machine.cluster.witnessId;
  }

  /**
   * Applies the next entry. If it returns a promise, await that before any other call.
   * @throws Error if the entry is out of sequence or cannot be applied, or if the store cannot be written.
   */
  apply(entry: Entry): Promise<void> | undefined {
    const applying = this.#applyNext(entry);
    return applying ? applying.then(() => this.#waitForCapacity()) : this.#waitForCapacity();
  }

  /**
   * Applies the entry unless it produces a revision above `revision`, and returns whether it was applied.
   * After a false result the replay accepts no more entries.
   *
   * A transaction or deletion may change nothing, which is known only after applying it. All earlier entries
   * are therefore flushed first, and this one stays in memory until its revision has been checked.
   */
  async applyWithin(revision: Revision, entry: Entry): Promise<boolean> {
    const { writer, store } = this.#machine.storage;
    const release = await writer.hold();
    try {
      await this.#applyNext(entry);
      this.#hasExcludedEntry = store.revision > revision;
      if (this.#hasExcludedEntry) await writer.halt();
      return !this.#hasExcludedEntry;
    } finally {
      release();
    }
  }

  /**
   * Applies the entries in memory only, ends the replay, and returns the resulting store. The backend remains
   * unchanged.
   * @throws as `apply` does.
   */
  async preview(entries: readonly Entry[]): Promise<MvccStore> {
    const { writer, store } = this.#machine.storage;
    await writer.halt();
    try {
      for (const entry of entries) await this.#applyNext(entry);
    } finally {
      await this.abandon();
    }
    return store;
  }

  /** Calls `feed`, which applies the entries, and then finishes. Abandons the replay if `feed` fails. */
  async run<T>(feed: () => Promise<T>): Promise<T> {
    const result = await feed().catch(async (error: unknown) => {
      await this.abandon();
      throw error;
    });
    await this.finish();
    return result;
  }

  /** Flushes all accepted entries to the backend and stops writing. */
  async finish(): Promise<void> {
    try {
      await this.#machine.storage.writer.flush();
    } finally {
      await this.#machine.stop({ flush: true });
    }
  }

  /** Stops without a flush, after a failure. */
  abandon(): Promise<void> {
    return this.#machine.stop({ flush: false });
  }

  applyConfChange(change: ConfChange | ConfChangeV2): ConfState {
    if (this.#votersAfter && "nodeId" in change)
      return { ...this.#confState, voters: this.#votersAfter(this.#machine.cluster, change) };
    try {
      this.#confState = applyChange(this.#confState, change);
    } catch (cause) {
      if (!(cause instanceof ConfChangeError)) throw cause;
      throw new InvalidEntryError(`a configuration change is invalid (${cause.message})`, { cause });
    }
    return this.#confState;
  }

  setBackpressure(isOn: boolean): void {
    if (!isOn) this.#onCapacity?.();
  }

  #applyNext(entry: Entry): Promise<void> | undefined {
    const machine = this.#machine;
    if (entry.index !== machine.appliedIndex + 1) {
      throw new Error(
        `entry ${entry.index} cannot be applied to a store that ends at ${machine.appliedIndex}`,
      );
    }
    this.#batchBytes += entry.data.length;
    machine.apply([entry]);
    if (this.#failure) throw this.#failure;
    if (machine.appliedIndex === entry.index) return undefined;
    this.#wait = Promise.withResolvers<void>();
    machine.whenApplied(entry.index, this.#wait.resolve);
    return this.#wait.promise;
  }

  #waitForCapacity(): Promise<void> | undefined {
    if (this.#failure) throw this.#failure;
    if (this.#isAheadOfBackend()) return this.#waitForBackend();
    if (this.#machine.storage.writer.hasCapacity) return undefined;
    this.#wait = Promise.withResolvers<void>();
    this.#onCapacity = this.#wait.resolve;
    return this.#wait.promise;
  }

  /**
   * Entries arrive much faster than they did at the server, whose database stayed small only because each
   * compaction had time.
   */
  #isAheadOfBackend(): boolean {
    if (this.#batchBytes < batchBytesMin) return false;
    const { backend, store } = this.#machine.storage;
    if (store.compactRevision > Math.max(0, backend.position.compactedRevision)) return true;
    return store.overlayBytes > spareFraction * (backend.sizes().spareBytes ?? Number.POSITIVE_INFINITY);
  }

  async #waitForBackend(): Promise<void> {
    const { writer, compaction, store } = this.#machine.storage;
    this.#batchBytes = 0;
    await writer.flush();
    if (this.#failure) throw this.#failure;
    this.#wait = Promise.withResolvers<void>();
    const { promise, resolve } = this.#wait;
    // A fatal error reaches `#failed` first.
    compaction.done(store.compactRevision).then(resolve, () => resolve());
    await promise;
  }

  #failed(error: Error): void {
    this.#failure ??= error;
    this.#wait?.reject(this.#failure);
  }
}

/** Replaces the entries of a member's own WAL that it has rejected with empty ones. */
export function withoutRejected(backend: Backend, entries: readonly Entry[]): Entry[] {
  const records = backend.corruptionJournal?.records ?? [];
  const rejected = new Set<number>(
    records.flatMap((record) => (record.event === "rejected" ? record.index : [])),
  );
  return entries.map((entry) => (rejected.has(entry.index) ? { ...entry, data: new Uint8Array(0) } : entry));
}

/**
 * Applies the rest of a member's own WAL, except for the entries that it has rejected. @throws as
 * `Replay.apply` does.
 */
export async function replayAll(options: ReplayOptions, entries: readonly Entry[]): Promise<void> {
  const replay = new Replay({ ...options, skipsCorruptCompaction: true });
  await replay.run(async () => {
    for (const entry of withoutRejected(options.backend, entries)) await replay.apply(entry);
  });
}
