/** Builds entries files from the replicated log, one at a time. */

import type { LogReader } from "../../replication/log.ts";
import { type EntriesFile, EntriesWriter } from "../entries-file.ts";
import type { RecoveryPoint } from "../names.ts";
import type { IsRejected } from "../redact-entries.ts";
import type { RecoveryPointIndex } from "./recovery-points.ts";

/** Number of idle polls after which large buffers are released. */
const idlePollsMax = 10;
/** A file that reaches this size is uploaded immediately. It stays in memory until then. */
const fileBytesMax = 16 * 1024 * 1024;

export class EntriesGatherer {
  readonly #reader: LogReader;
  readonly #points: RecoveryPointIndex;
  readonly #isRejected: IsRejected | undefined;
  #writer = new EntriesWriter();
  /** The current file was taken; the next `gather` reuses its buffers. */
  #isTaken = false;
  #idlePolls = 0;
  /** The last recovery point collected; initially the last one in the backup. */
  #last: RecoveryPoint;
  #isEmpty = true;
  #failure: unknown;

  /** `reader` must be positioned immediately after `last`. */
  constructor(reader: LogReader, last: RecoveryPoint, points: RecoveryPointIndex, isRejected?: IsRejected) {
    this.#isRejected = isRejected;
    this.#reader = reader;
    this.#last = last;
    this.#points = points;
  }

  /** The last entry of the current file; undefined if that is empty. */
  get lastIndex(): number | undefined {
    return this.#isEmpty ? undefined : this.#last.index;
  }

  /** Whether the current file accepts no more entries. */
  get isFull(): boolean {
    return this.#writer.bytes >= fileBytesMax || this.#failure !== undefined;
  }

  /**
   * Collects entries up to the latest recovery point that is at most `indexMax`, or until the file is full.
   * Invalidates the file last returned by `take`. A read error is thrown only after the entries collected
   * before it have been taken.
   */
  async gather(indexMax = Number.POSITIVE_INFINITY): Promise<void> {
    if (this.#isTaken) this.#writer.begin();
    this.#isTaken = false;
    try {
      while (!this.isFull && (await this.#readToNextPoint(indexMax))) {}
    } catch (error) {
      this.#failure = error;
    }
    if (!this.#isEmpty) this.#idlePolls = 0;
    else if (this.#failure !== undefined) throw this.#failure;
    else if (++this.#idlePolls === idlePollsMax) this.#writer = new EntriesWriter();
  }

  /** Frees the entries that the log buffers for this gatherer. */
  releaseMemory(): void {
    this.#reader.releaseMemory();
  }

  /** Returns false if there is no further recovery point up to `indexMax`. */
  async #readToNextPoint(indexMax: number): Promise<boolean> {
    const reader = this.#reader;
    const writer = this.#writer;
    const point = this.#points.after(reader.index);
    if (point === undefined || point.index > indexMax) return false;
    try {
      await reader.read(point, (run) => writer.addRun(run, this.#isRejected), fileBytesMax - writer.bytes);
    } finally {
      const { index } = reader;
      if (index > this.#last.index) {
        // If the file ends between two recovery points, use the later one's time and the earlier one's
        // revision, since the exact revision is unknown.
        this.#last = index === point.index ? point : { ...this.#last, index, atMs: point.atMs };
        writer.addRecoveryPoint(this.#last);
        this.#isEmpty = false;
      }
    }
    return true;
  }

  /** Finishes and returns the current file, or undefined if it is empty. */
  take(): EntriesFile | undefined {
    if (this.#isEmpty) return undefined;
    this.#isTaken = true;
    this.#isEmpty = true;
    return this.#writer.finish();
  }
}
