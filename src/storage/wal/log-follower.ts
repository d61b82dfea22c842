/** Tails the WAL for backups. Recent entries come from memory and older ones from the segment files. */
import { EntriesGoneError, type EntryRun } from "../../codec/entry-record.ts";
import type { LogPosition } from "../../codec/raftpb/entry.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import { RecentEntries, type RecentOptions } from "./recent-entries.ts";
import type { Wal, WalReader } from "./wal.ts";

export class LogFollower {
  readonly #wal: Wal;
  readonly #recent: RecentEntries | undefined;
  #index: RaftIndex;
  /** Undefined while entries are served from memory. */
  #fileReader: WalReader | undefined;

  private constructor(wal: Wal, recent: RecentEntries | undefined, fileReader: WalReader) {
    this.#wal = wal;
    this.#recent = recent;
    this.#index = fileReader.index;
    this.#fileReader = fileReader;
  }

  /**
   * Opens a follower for the entries after `after`. Only the latest follower opened with `tail` reads from
   * memory.
   * @throws EntriesGoneError if the WAL no longer has the entries.
   */
  static async open(wal: Wal, after: RaftIndex, tail?: RecentOptions): Promise<LogFollower> {
    if (wal.openReader === undefined) throw new EntriesGoneError(after);
    const recent = tail && new RecentEntries(tail);
    try {
      return new LogFollower(wal, recent, await wal.openReader(after, recent));
    } catch (error) {
      recent?.clear();
      throw error;
    }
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
    this.#recent?.read(before, to.index, forwardRun, bytesMax);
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
    this.#fileReader = await this.#wal.openReader!(this.#index);
    await this.#fileReader.read(to, forwardRun, bytesMax - bytes);
  }

  /** Frees the in-memory entries, and buffers no more until the next `read`. */
  releaseMemory(): void {
    this.#recent?.clear();
  }
}
