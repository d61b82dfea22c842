/** Makes files of entries from the log, one at a time. */
import type { LogFollower } from "../../wal/log-follower.ts";
import { type EntriesFile, EntriesWriter } from "../entries-file.ts";
import type { Moment } from "../names.ts";
import type { Moments } from "./moments.ts";

/** Looks without anything new after which the memory of large files is given back. */
const idleLooksMax = 10;
/** A file that is as long is sent at once. It is in memory until it is sent. */
const fileBytesMax = 16 * 1024 * 1024;

export class EntriesGatherer {
  readonly #reader: LogFollower;
  readonly #moments: Moments;
  #writer = new EntriesWriter();
  /** The writer's file was taken, and is gone with the next call of `gather`. */
  #isTaken = false;
  #idleLooks = 0;
  /** The last moment of what was gathered; to begin with, of what is in the backup already. */
  #last: Moment;
  /** Of the first moment of the file that is being made. */
  #sinceMs: number | undefined;
  #failure: unknown;

  /** `reader` begins behind `last`. */
  constructor(reader: LogFollower, last: Moment, moments: Moments) {
    this.#reader = reader;
    this.#last = last;
    this.#moments = moments;
  }

  /** Since when the oldest entry waits, in milliseconds of the monotonic clock; undefined if none does. */
  get sinceMs(): number | undefined {
    return this.#sinceMs;
  }

  /** Whether nothing more comes into this file. */
  get isFull(): boolean {
    return this.#writer.bytes >= fileBytesMax || this.#failure !== undefined;
  }

  /**
   * Takes what was applied until the last moment that was noted, or until the file is full. Rejects if the log cannot be read on,
   * though not before what was gathered is taken. The file that was taken last must not be needed any more.
   */
  async gather(): Promise<void> {
    if (this.#isTaken) this.#writer.begin();
    this.#isTaken = false;
    try {
      while (!this.isFull && (await this.#readToNextMoment())) {}
    } catch (error) {
      this.#failure = error;
    }
    if (this.#sinceMs !== undefined) this.#idleLooks = 0;
    else if (this.#failure !== undefined) throw this.#failure;
    else if (++this.#idleLooks === idleLooksMax) {
      this.#writer = new EntriesWriter();
      this.#reader.rest();
    }
  }

  /** False if there is nothing more. */
  async #readToNextMoment(): Promise<boolean> {
    const reader = this.#reader;
    const writer = this.#writer;
    const moment = this.#moments.after(reader.index);
    if (moment === undefined) return false;
    try {
      await reader.read(moment, (run) => writer.addRun(run), fileBytesMax - writer.bytes);
    } finally {
      const { index } = reader;
      if (index > this.#last.index) {
        // Cut between two moments: by the time of the next one it was applied, and nobody knows how many revisions later.
        this.#last = index === moment.index ? moment : { ...this.#last, index, atMs: moment.atMs };
        writer.addMoment(this.#last);
        // What was there before a restart has waited already.
        this.#sinceMs ??= moment.notedMs ?? Number.NEGATIVE_INFINITY;
      }
    }
    return true;
  }

  /** The file so far; undefined if there is none. The next one begins behind it. */
  take(): EntriesFile | undefined {
    if (this.#sinceMs === undefined) return undefined;
    this.#isTaken = true;
    this.#sinceMs = undefined;
    return this.#writer.finish();
  }
}
