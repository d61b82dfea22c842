/**
 * Maps times to applied indexes for point-in-time recovery. A point is recorded every second while there are
 * writes.
 */

import { binarySearch } from "../../lib/binary-search.ts";
import type { AppliedPoint, RecoveryPointsFile } from "./recovery-points-file.ts";

/** Enough for several hours of continuous writes. Beyond that, points are downsampled. */
const pointsMax = 16_384;

/** A recovery point in memory. */
export interface RecordedPoint extends AppliedPoint {
  /** When the point was recorded, in monotonic milliseconds. Absent for points from before a restart. */
  readonly recordedMs?: number;
}

export class RecoveryPointIndex {
  readonly #file: RecoveryPointsFile;
  /** In log order. Time labels go backwards when the clock does. */
  #points: RecordedPoint[];

  private constructor(file: RecoveryPointsFile, known: AppliedPoint[]) {
    this.#file = file;
    this.#points = known;
  }

  /** Loads the points persisted before a restart. */
  static async open(file: RecoveryPointsFile): Promise<RecoveryPointIndex> {
    const known = await file.read();
    return new RecoveryPointIndex(
      file,
      known.filter(({ index }, at) => at === 0 || index > known[at - 1]!.index),
    );
  }

  /** Adds a point if anything was applied since the last one. */
  record(point: RecordedPoint): void {
    const last = this.#points.at(-1);
    if (last !== undefined && point.index <= last.index) return;
    this.#points.push(point);
    if (this.#points.length > pointsMax) this.#downsample();
    this.#file.add(point, this.#points);
  }

  get latest(): RecordedPoint | undefined {
    return this.#points.at(-1);
  }

  /** Returns the first point after `index`. */
  after(index: number): RecordedPoint | undefined {
    return this.#points[this.#firstAfter(index)];
  }

  /** Discards the points up to `index`. */
  discardThrough(index: number): void {
    // Keep the last point: the next one is compared with it.
    this.#points.splice(0, Math.min(this.#firstAfter(index), this.#points.length - 1));
  }

  /**
   * Discards the points after `index`, the last applied entry. They belong to data that has been replaced.
   */
  discardAfter(index: number): void {
    this.#points.length = this.#firstAfter(index);
  }

  #firstAfter(index: number): number {
    return binarySearch(this.#points.length, (at) => this.#points[at]!.index > index);
  }

  /** Drops every second point, so the oldest points end up the sparsest. */
  #downsample(): void {
    const last = this.#points.length - 1;
    this.#points = this.#points.filter((_, at) => (last - at) % 2 === 0);
  }
}
