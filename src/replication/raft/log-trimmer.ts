/**
 * Trims the log. Once enough entries have been applied, it syncs the backend, writes a snapshot record to the
 * WAL, and releases older in-memory entries and WAL segments. Clients never wait for this SQLite sync.
 */

import type { Backend } from "../../backend/backend.ts";
import type { ConfState } from "../../codec/raftpb/entry.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { Wal } from "../../wal/wal.ts";
import type { RaftSettings } from "./options.ts";

export interface LogTrimmerOptions {
  readonly backend: Backend;
  readonly wal: Wal;
  readonly logger: Logger;
  readonly node: Pick<RawNode, "confState" | "isLogOverLimit" | "oldestNeededIndex" | "createSnapshot">;
  readonly settings: RaftSettings;
  /** The argument of the latest `ReplicatedLog.retain`. */
  readonly retainedAfter: () => RaftIndex;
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

export class LogTrimmer {
  readonly #options: LogTrimmerOptions;
  #lastIndex: RaftIndex;
  #lastBytes: number;
  #running: Promise<void> | undefined;
  #stopped = false;
  #holds = 0;
  /** Consecutive trims on a full disk that freed nothing. */
  #futileTrims = 0;

  constructor(options: LogTrimmerOptions) {
    this.#options = options;
    this.#lastIndex = options.backend.durable.appliedIndex;
    this.#lastBytes = options.wal.sizeBytes;
  }

  /** Call when all entries up to `index` are in the backend. Trims the log if that is due. */
  written(index: RaftIndex): void {
    const { node } = this.#options;
    // In a single-member cluster no peer needs entries, so Raft can discard them at once. Otherwise it
    // keeps them until the next snapshot record, or until they take too much memory.
    if (isSingleMember(node.confState) || node.isLogOverLimit) node.createSnapshot(index, node.confState);
    this.#trimIfDue();
  }

  #trimIfDue(): void {
    const { backend, wal, settings } = this.#options;
    const { snapshotCount, logBytesMax } = settings;
    if (this.#running || this.#stopped || this.#holds > 0) return;
    const due =
      backend.position.appliedIndex - this.#lastIndex >= snapshotCount ||
      wal.sizeBytes - this.#lastBytes >= logBytesMax;
    if (due) this.#running = this.#trim({ isDiskFull: false });
  }

  /**
   * On a full disk, removes every segment that is not needed, unless `maxWals` is 0. Resolves to whether the
   * WAL shrank.
   */
  async trimNow(): Promise<boolean> {
    const { backend, wal, settings } = this.#options;
    if (this.#running || this.#stopped || this.#holds > 0 || settings.maxWals === 0) return false;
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

  async #trim({ isDiskFull }: { readonly isDiskFull: boolean }): Promise<void> {
    const { backend, wal, node, settings, onFatal, logger, retainedAfter } = this.#options;
    const { maxWals, retainedBytesMax = 0 } = settings;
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
      node.createSnapshot(appliedIndex, confState);
      const holds = [{ after: retainedAfter(), bytesMax: retainedBytesMax }];
      const needed = isDiskFull ? undefined : node.oldestNeededIndex;
      if (needed !== undefined) holds.push({ after: (needed - 1) as RaftIndex, bytesMax: catchUpBytesMax });
      wal.release(appliedIndex, isDiskFull ? 1 : maxWals, ...holds);
      this.#lastIndex = appliedIndex;
      this.#lastBytes = wal.sizeBytes;
      logger.debug("saved snapshot", { "snapshot-index": appliedIndex });
    } catch (error) {
      this.#stopped = true;
      onFatal(error instanceof Error ? error : new Error(String(error)));
    } finally {
      this.#running = undefined;
    }
  }
}

function isSingleMember({ voters, votersOutgoing, learners, learnersNext }: ConfState): boolean {
  return voters.length + votersOutgoing.length + learners.length + learnersNext.length === 1;
}
