/**
 * Trims the log. Once enough entries have been applied, it syncs the backend, writes a snapshot record to the
 * WAL, and releases older in-memory entries and WAL segments.
 *
 * The WAL has a budget, derived from the free disk space. It overrides every reason to retain a segment.
 * Writes wait for a trim only if they would exceed it.
 */

import { toError } from "../../lib/caught.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { DiskSpaceMonitor } from "../../state/persistence/disk-space-monitor.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import type { Wal } from "../../storage/wal/wal.ts";
import type { RaftSettings } from "./options.ts";

export interface LogTrimmerOptions {
  readonly backend: Backend;
  readonly compaction: { readonly growthBytes: number };
  readonly wal: Wal;
  readonly logger: Logger;
  readonly node: Pick<
    RawNode,
    "appliedIndex" | "commitIndex" | "uncommittedBytes" | "confState" | "oldestNeededIndex" | "createSnapshot"
  >;
  readonly diskSpace: Pick<DiskSpaceMonitor, "freeBytes" | "isFull" | "isWaiting" | "measure">;
  readonly appliedIndex: () => RaftIndex;
  /** Writes all applied entries to the backend. Rejects if the backend accepts no more writes. */
  readonly flush: () => Promise<void>;
  /** Called when `isOverBudget` may have become false. */
  readonly onTrimmed: () => void;
  readonly settings: RaftSettings;
  /** The argument of the latest `ReplicatedLog.retain`. */
  readonly retainedAfter: () => RaftIndex;
  /** Whether this is a single member whose database is known to be corrupt. */
  readonly lacksIntactDatabase: () => boolean;
  readonly onFatal: (error: Error) => void;
}

/**
 * On a full disk, after this many consecutive trims that freed nothing, the WAL must grow by
 * `worthwhileBytes` before the next attempt.
 */
const futileTrimsMax = 5;
const worthwhileBytes = 1024 * 1024;

/** WAL size up to which segments are kept for lagging followers. */
const catchUpBytesMax = 1024 ** 3;
/**
 * The entries that stay in memory although no follower needs them, so that a new leader rarely has to read
 * its WAL.
 */
const tailBytes = 128 * 1024;
/** A WAL with this budget retains more entries than fit into memory (`MemoryBudget.raftLogBytes`). */
const ampleBudgetBytes = 128 * 1024 * 1024;

/** The WAL's budget, as a fraction of the space that it could take: its own size plus the free space. */
const budgetFraction = 1 / 4;
const budgetBytesMin = 256 * 1024;
/** The size of a segment, as a fraction of the budget. */
const segmentFraction = 1 / 8;
/** The growth after which a trim is due. */
const growthFraction = 1 / 4;
/** What a trim retains. The rest of the budget takes the entries that arrive during a trim. */
const retainedFraction = 1 / 2;

export class LogTrimmer {
  readonly #options: LogTrimmerOptions;
  #lastIndex: RaftIndex;
  #lastBytes: number;
  #budgetBytes = Number.POSITIVE_INFINITY;
  /** The state of the flush that the next trim waits for. */
  #flush: "none" | "requested" | "failed" = "none";
  #running: Promise<void> | undefined;
  #stopped = false;
  #holds = 0;
  /** Consecutive trims on a full disk that freed nothing. */
  #futileTrims = 0;

  constructor(options: LogTrimmerOptions) {
    this.#options = options;
    this.#lastIndex = options.backend.durable.appliedIndex;
    this.#lastBytes = options.wal.sizeBytes;
    this.#updateBudget();
  }

  /**
   * Whether new entries must wait, because they outrun the trims or a compaction. They wait only for work
   * that completes without them, and not for work that waits for disk space: reads and elections need entries
   * too.
   */
  get isOverBudget(): boolean {
    const { wal, node, diskSpace, compaction } = this.#options;
    if (this.#stopped || this.#flush === "failed" || diskSpace.isWaiting) return false;
    if (compaction.growthBytes > this.#budgetBytes * growthFraction) return true;
    // A leader writes entries to its WAL only when it sends them.
    if (node.uncommittedBytes > this.#budgetBytes * growthFraction) return true;
    return wal.sizeBytes > this.#budgetBytes && node.commitIndex > this.#lastIndex;
  }

  /** Call after the free space has been measured. */
  measured(): void {
    this.#updateBudget();
    if (!this.#options.diskSpace.isFull) this.#trimIfDue();
    else if (this.isOverBudget) this.applied();
  }

  #updateBudget(): void {
    const { wal, diskSpace, settings } = this.#options;
    if (settings.maxWals === 0) return;
    this.#budgetBytes = Math.max((diskSpace.freeBytes.wal + wal.sizeBytes) * budgetFraction, budgetBytesMin);
    wal.limitSegments?.(this.#budgetBytes * segmentFraction);
  }

  /**
   * Call after entries are applied. The backend's own schedule ignores the WAL, which also holds entries that
   * change nothing.
   */
  applied(): void {
    const isIdle = this.#flush === "none" && !this.#running;
    if (!isIdle || this.#stopped || !this.#isLarge) return;

    this.#flush = "requested";
    this.#options.flush().then(
      () => {
        this.#flush = "none";
        this.#trimIfDue();
      },
      () => {
        this.#flush = "failed";
      },
    );
  }

  get #isLarge(): boolean {
    const { wal, settings } = this.#options;
    const { sizeBytes } = wal;
    const growthBytesMax = Math.min(settings.logBytesMax, this.#budgetBytes * growthFraction);
    return sizeBytes > this.#budgetBytes || sizeBytes - this.#lastBytes >= growthBytesMax;
  }

  /** Call when all entries up to `index` are in the backend. Trims the log if that is due. */
  written(index: RaftIndex): void {
    if (this.#flush === "failed") this.#flush = "none";
    this.evictWritten(index);
    this.#trimIfDue();
  }

  /**
   * Evicts from memory the entries up to `index`, which are in the backend. A follower may have needed them
   * the last time.
   */
  evictWritten(index = this.#options.backend.position.appliedIndex): void {
    const { node } = this.#options;
    // Raft then keeps only the entries that it retains for followers. During a hold, a leader's snapshot may
    // have replaced its log, and during shutdown it learns of no more applied entries.
    if (this.#holds === 0 && index <= node.appliedIndex)
      node.createSnapshot(index, node.confState, this.#keepBytes);
  }

  /**
   * Memory keeps the entries for absent followers only if the WAL may lose them. They would otherwise need a
   * snapshot.
   */
  get #keepBytes(): number {
    const { wal, diskSpace } = this.#options;
    const isWalAmple =
      wal.openCursor !== undefined && this.#budgetBytes >= ampleBudgetBytes && !diskSpace.isFull;
    return isWalAmple ? tailBytes : Number.POSITIVE_INFINITY;
  }

  #trimIfDue(): void {
    const { backend, settings } = this.#options;
    if (this.#running || this.#stopped || this.#holds > 0) return;
    const due = backend.position.appliedIndex - this.#lastIndex >= settings.snapshotCount || this.#isLarge;
    if (due) this.#running = this.#trim({ isDiskFull: false });
  }

  /**
   * Removes every segment that is not needed, unless `maxWals` is 0. Resolves to whether the WAL shrank.
   */
  async trimNow(): Promise<boolean> {
    const { backend, wal, settings } = this.#options;
    if (this.#running || this.#stopped) return false;

    const mustKeepAll = this.#holds > 0 || settings.maxWals === 0;
    if (mustKeepAll) return false;

    const isNew = backend.position.appliedIndex > this.#lastIndex;
    const mayHelp = this.#futileTrims < futileTrimsMax || wal.sizeBytes - this.#lastBytes >= worthwhileBytes;
    if (this.#futileTrims > 0 && !(isNew && mayHelp)) return false;
    const beforeBytes = wal.sizeBytes;
    this.#running = this.#trim({ isDiskFull: true });
    await this.#running;
    const isShorter = wal.sizeBytes < beforeBytes;
    this.#futileTrims = isShorter ? 0 : this.#futileTrims + 1;
    return isShorter;
  }

  /**
   * Waits until no snapshot record is being written, then blocks new ones until the returned function is
   * called.
   */
  async hold(): Promise<() => void> {
    this.#holds++;
    while (this.#running) await this.#running;
    return () => {
      this.#holds--;
      this.#trimIfDue();
    };
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#running;
  }

  /**
   * A snapshot normally takes the place of the entries beyond the backlog. A corrupt database yields none, so
   * the backup and those entries may be the only complete copy. The budget still applies.
   */
  #backlogBytesMax(isDiskFull: boolean): number {
    const { settings, lacksIntactDatabase } = this.#options;
    if (settings.retainedBytesMax === undefined) return 0;

    const keepsAll = !isDiskFull && lacksIntactDatabase();
    return keepsAll ? Number.POSITIVE_INFINITY : settings.retainedBytesMax;
  }

  async #trim({ isDiskFull }: { readonly isDiskFull: boolean }): Promise<void> {
    const { backend, wal, node, settings, onFatal, logger, retainedAfter, diskSpace } = this.#options;
    const { maxWals } = settings;
    try {
      const { appliedIndex, appliedTerm } = backend.position;
      // The configuration may be newer than that index. That is harmless, because replay applies the changes
      // to Raft again.
      const { confState } = node;
      await backend.sync();
      const snapshot = { index: appliedIndex, term: appliedTerm, confState };
      await new Promise<void>((resolve, reject) => {
        wal.save({ entries: [], snapshot, mustSync: true }, (error) => (error ? reject(error) : resolve()));
      });
      node.createSnapshot(appliedIndex, confState, this.#keepBytes);
      await diskSpace.measure();
      const holds = [];
      // Index 0 means that this member is not uploading the backup, and only might later.
      if (!isDiskFull || retainedAfter() > 0)
        holds.push({ after: retainedAfter(), bytesMax: this.#backlogBytesMax(isDiskFull) });
      const needed = isDiskFull ? undefined : node.oldestNeededIndex;
      if (needed !== undefined) holds.push({ after: (needed - 1) as RaftIndex, bytesMax: catchUpBytesMax });
      wal.release(appliedIndex, isDiskFull ? 1 : maxWals, ...holds);
      const bytesMax = this.#budgetBytes * retainedFraction;
      if (wal.sizeBytes > bytesMax) wal.release(appliedIndex, 1, { after: 0 as RaftIndex, bytesMax });
      this.#lastBytes = wal.sizeBytes;
      await wal.released?.();
      this.#lastIndex = appliedIndex;
      logger.debug("saved snapshot", { "snapshot-index": appliedIndex });
    } catch (error) {
      this.#stopped = true;
      onFatal(toError(error));
    } finally {
      this.#running = undefined;
    }
    // Entries that were applied during the trim may be the last ones until the next trim.
    if (this.#options.appliedIndex() > this.#lastIndex) this.applied();
    this.#options.onTrimmed();
  }
}
