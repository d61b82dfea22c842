/** What the member had applied when: noted every second while something is written, so that a restore can find a time. */
import type { AppliedPoint, RecoveryPointsFile } from "./recovery-points-file.ts";

/** Some hours of writes without a pause. Beyond it older points lie further apart. */
const pointsMax = 16_384;

/** One that was noted since the start. */
export interface NotedPoint extends AppliedPoint {
  /** Milliseconds of the monotonic clock, which nobody sets back. */
  readonly notedMs?: number;
}

export class RecoveryPointIndex {
  readonly #file: RecoveryPointsFile;
  /** In log order. Time labels go backwards when the clock does. */
  #points: NotedPoint[];

  private constructor(file: RecoveryPointsFile, known: AppliedPoint[]) {
    this.#file = file;
    this.#points = known;
  }

  /** With those of the time before a restart. */
  static async open(file: RecoveryPointsFile): Promise<RecoveryPointIndex> {
    const known = await file.read();
    return new RecoveryPointIndex(
      file,
      known.filter(({ index }, at) => at === 0 || index > known[at - 1]!.index),
    );
  }

  /** Adds a point if anything was applied since the last one. */
  note(point: NotedPoint): void {
    const last = this.#points.at(-1);
    if (last !== undefined && point.index <= last.index) return;
    this.#points.push(point);
    if (this.#points.length > pointsMax) this.#thinOut();
    this.#file.add(point, this.#points);
  }

  /** The first one behind an entry. */
  after(index: number): NotedPoint | undefined {
    return this.#points[this.#firstAfter(index)];
  }

  /** Forgets those up to an entry. */
  forget(index: number): void {
    // The last one stays: the next is compared with it.
    this.#points.splice(0, Math.min(this.#firstAfter(index), this.#points.length - 1));
  }

  /** Forgets those behind the last entry that there is: they are of data that were exchanged. */
  forgetAfter(index: number): void {
    this.#points.length = this.#firstAfter(index);
  }

  #firstAfter(index: number): number {
    let low = 0;
    let high = this.#points.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.#points[middle]!.index > index) high = middle;
      else low = middle + 1;
    }
    return low;
  }

  /** The oldest have been through this most often. */
  #thinOut(): void {
    const last = this.#points.length - 1;
    this.#points = this.#points.filter((_, at) => (last - at) % 2 === 0);
  }
}
