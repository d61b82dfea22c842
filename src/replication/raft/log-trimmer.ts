/**
 * Trims the log. Once enough entries have been applied, it syncs the backend, writes a snapshot record to the
 * WAL, and releases older in-memory entries and WAL segments. Clients never wait for this SQLite sync.
 */
import type { Backend } from "../../backend/backend.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import type { ConfState } from "../../lib/raft-entry.ts";
import type { LogHold, Wal } from "../../wal/wal.ts";

export interface LogTrimmerOptions {
  readonly backend: Backend;
  readonly wal: Wal;
  readonly logger: Logger;
  /** `--snapshot-count`: entries between two snapshots. */
  readonly snapshotCount: number;
  /** WAL growth that triggers a trim before `snapshotCount` is reached. */
  readonly logBytesMax: number;
  /** `--max-wals`: number of WAL segments to retain even if they are not needed; 0 retains all. */
  readonly maxWals: number;
  /** Returns the part of the WAL that backups still need. */
  readonly logHold: (() => LogHold) | undefined;
  /** The oldest entry that lagging followers may need; undefined without other members. */
  readonly oldestNeededIndex: () => RaftIndex | undefined;
  readonly confState: () => ConfState;
  /** Called when all entries up to `index` are durable in the backend, so that Raft may discard them. */
  readonly onSnapshot: (index: RaftIndex, term: Term, confState: ConfState) => void;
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

  constructor(options: LogTrimmerOptions, lastIndex: RaftIndex) {
    this.#options = options;
    this.#lastIndex = lastIndex;
    this.#lastBytes = options.wal.sizeBytes;
  }

  /** The applied index of the last snapshot. */
  get snapshotIndex(): RaftIndex {
    return this.#lastIndex;
  }

  /** Trims the log if that is due. Call after each generation is written. */
  poke(): void {
    const { backend, wal, snapshotCount, logBytesMax } = this.#options;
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
    const { backend, wal, maxWals } = this.#options;
    if (this.#running || this.#stopped || this.#holds > 0 || maxWals === 0) return false;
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
      this.poke();
    };
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#running;
  }

  async #trim({ isDiskFull }: { readonly isDiskFull: boolean }): Promise<void> {
    const { backend, wal, maxWals, onSnapshot, logHold, oldestNeededIndex, onFatal, logger } = this.#options;
    try {
      const { appliedIndex, appliedTerm } = backend.position;
      // The configuration may be newer than that index. That is harmless, because replay applies the changes
      // to Raft again.
      const confState = this.#options.confState();
      await backend.sync();
      const snapshot = { index: appliedIndex, term: appliedTerm, confState };
      await new Promise<void>((resolve, reject) => {
        wal.save({ entries: [], snapshot, mustSync: true }, (error) => (error ? reject(error) : resolve()));
      });
      onSnapshot(appliedIndex, appliedTerm, confState);
      const holds = logHold ? [logHold()] : [];
      const needed = isDiskFull ? undefined : oldestNeededIndex();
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
