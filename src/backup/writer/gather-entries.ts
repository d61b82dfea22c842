/** Makes files of entries from the log, one at a time. */

import type { LogFollower } from "../../wal/log-follower.ts";
import { type EntriesFile, EntriesWriter } from "../entries-file.ts";
import type { RecoveryPoint } from "../names.ts";
import type { IsRejected } from "../redact-entries.ts";
import type { RecoveryPointIndex } from "./recovery-points.ts";

/** Looks without anything new after which the memory of large files is given back. */
const idleLooksMax = 10;
/** A file that is as long is sent at once. It is in memory until it is sent. */
const fileBytesMax = 16 * 1024 * 1024;

export class EntriesGatherer {
  readonly #reader: LogFollower;
  readonly #points: RecoveryPointIndex;
  readonly #isRejected: IsRejected | undefined;
  #writer = new EntriesWriter();
  /** The writer's file was taken, and is gone with the next call of `gather`. */
  #isTaken = false;
  #idleLooks = 0;
  /** The last point of what was gathered; to begin with, of what is in the backup already. */
  #last: RecoveryPoint;
  /** Of the first point of the file that is being made. */
  #sinceMs: number | undefined;
  #failure: unknown;

  /** `reader` begins behind `last`. */
  constructor(reader: LogFollower, last: RecoveryPoint, points: RecoveryPointIndex, isRejected?: IsRejected) {
    this.#isRejected = isRejected;
    this.#reader = reader;
    this.#last = last;
    this.#points = points;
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
   * Takes what was applied until the last point that was noted, or until the file is full. Rejects if the log cannot be read on,
   * though not before what was gathered is taken. The file that was taken last must not be needed any more.
   */
  async gather(): Promise<void> {
    if (this.#isTaken) this.#writer.begin();
    this.#isTaken = false;
    try {
      while (!this.isFull && (await this.#readToNextPoint())) {}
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
  async #readToNextPoint(): Promise<boolean> {
    const reader = this.#reader;
    const writer = this.#writer;
    const point = this.#points.after(reader.index);
    if (point === undefined) return false;
    try {
      await reader.read(point, (run) => writer.addRun(run, this.#isRejected), fileBytesMax - writer.bytes);
    } finally {
      const { index } = reader;
      if (index > this.#last.index) {
        // Cut between two points: by the time of the next one it was applied, and nobody knows how many revisions later.
        this.#last = index === point.index ? point : { ...this.#last, index, atMs: point.atMs };
        writer.addRecoveryPoint(this.#last);
        // What was there before a restart has waited already.
        this.#sinceMs ??= point.notedMs ?? Number.NEGATIVE_INFINITY;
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
