/** Decides when the writer takes its next snapshot. All times are on the monotonic clock, in milliseconds. */

/**
 * The delay before the second replacement snapshot in a row. It doubles, because a target may make every file
 * unreadable.
 */
const replacementDelayMs = 5000;
/**
 * While no key changes, a snapshot is taken only once in this many intervals. It replaces one that may have
 * decayed in the target.
 */
const unchangedIntervals = 7;

/** A snapshot is due at once, until `taken` is called. */
export class SnapshotSchedule {
  readonly #intervalMs: number;
  #dueMs = Number.NEGATIVE_INFINITY;
  #replacementsInARow = 0;

  /** @param intervalMs `--backup-snapshot-interval` */
  constructor(intervalMs: number) {
    this.#intervalMs = intervalMs;
  }

  /** @param isUnchanged Whether the latest usable snapshot has the current revision. */
  isDue(nowMs: number, isUnchanged: boolean): boolean {
    const delayMs = isUnchanged ? (unchangedIntervals - 1) * this.#intervalMs : 0;
    return nowMs >= this.#dueMs + delayMs;
  }

  /** The target has a snapshot of the data at `atMs`. */
  taken(atMs: number): void {
    this.#dueMs = atMs + this.#intervalMs;
  }

  /** The latest snapshot, or a file after it, cannot be read. The first replacement is due at once. */
  replace(nowMs: number): void {
    const delayMs = (2 ** this.#replacementsInARow - 1) * replacementDelayMs;
    this.#replacementsInARow++;
    this.#dueMs = nowMs + Math.min(delayMs, this.#intervalMs);
  }

  /** The latest snapshot was read back, so the target is sound. */
  verified(): void {
    this.#replacementsInARow = 0;
  }
}
