/** Tails the WAL for backups. Recent entries come from memory and older ones from the segment files. */
import type { RaftIndex } from "../lib/ids.ts";
import { EntriesGoneError, type EntryRun, type LogPosition } from "./entry-runs.ts";
import { LiveReader, type LiveReaderOptions } from "./live-reader.ts";
import type { RecentEntries } from "./recent-entries.ts";

export interface FollowedLog extends LiveReaderOptions {
  /** The same instance as `WalOptions.recent`. */
  readonly recent: RecentEntries;
}

export class LogFollower {
  readonly #log: FollowedLog;
  #index: RaftIndex;
  /** Undefined while entries are served from memory. */
  #fileReader: LiveReader | undefined;

  private constructor(log: FollowedLog, index: RaftIndex, fileReader: LiveReader) {
    this.#log = log;
    this.#index = index;
    this.#fileReader = fileReader;
  }

  /**
   * Opens a follower for the entries after `after`.
   * @throws EntriesGoneError if the WAL no longer has them.
   */
  static async open(log: FollowedLog, after: RaftIndex): Promise<LogFollower> {
    return new LogFollower(log, after, await LiveReader.open(log, after));
  }

  /** Index of the last entry returned. */
  get index(): RaftIndex {
    return this.#index;
  }

  /** See `LiveReader.read`. */
  async read(
    to: LogPosition,
    onRun: (run: EntryRun) => void,
    bytesMax = Number.POSITIVE_INFINITY,
  ): Promise<void> {
    let bytes = 0;
    const forwardRun = (run: EntryRun) => {
      onRun(run);
      bytes += run.records.length;
      this.#index = run.lastIndex;
    };
    const before = this.#index;
    this.#log.recent.read(before, to.index, forwardRun, bytesMax);
    if (this.#index > before) this.#fileReader = undefined;
    if (this.#index >= to.index || bytes >= bytesMax) return;
    try {
      await this.#fileReader?.read(to, forwardRun, bytesMax - bytes);
    } catch (error) {
      // The reader may be at the end of a segment that was removed after being read completely.
      if (!(error instanceof EntriesGoneError)) throw error;
      this.#fileReader = undefined;
    }
    if (this.#fileReader !== undefined) return;
    this.#fileReader = await LiveReader.open(this.#log, this.#index);
    await this.#fileReader.read(to, forwardRun, bytesMax - bytes);
  }

  /** Releases the in-memory entries. Called while the WAL is idle. */
  releaseMemory(): void {
    this.#log.recent.clear();
  }
}
