/**
 * Holds each upload back until the position that *announces* it has been on the member's disk for a while.
 *
 * A cheap card loses its last writes in a power failure, even if they were synced. If it lost uploaded
 * entries together with their position, the member would look like an old disk image, and wait for an
 * operator. See DESIGN.md.
 */

import type { Clock, Timer } from "../../lib/clock.ts";

/** Studies of flash storage have seen writes lost up to 700 ms after their acknowledgement. */
const leadMsMax = 2000;

/** By how many milliseconds a position precedes its uploads, for this `--backup-delay`. */
export const leadMsOf = (delayMs: number): number => Math.min(leadMsMax, delayMs / 2);

interface Waiting {
  readonly index: number;
  readonly timer: Timer;
  readonly released: PromiseWithResolvers<void>;
}

/** The announcements of one timeline. Each covers all entries up to its index. */
export class Announcements {
  readonly #clock: Clock;
  readonly #leadMs: number;
  readonly #onRelease: () => void;
  /** The oldest first. Several wait at once if files are less than the lead apart. */
  readonly #waiting: Waiting[] = [];
  #releasedIndex = 0;

  /** `onRelease` is called when an announcement has waited for `leadMs`. */
  constructor(clock: Clock, leadMs: number, onRelease: () => void) {
    this.#clock = clock;
    this.#leadMs = leadMs;
    this.#onRelease = onRelease;
  }

  /** The highest announced index; 0 if there is none. */
  get index(): number {
    return this.#waiting.at(-1)?.index ?? this.#releasedIndex;
  }

  /** The entries up to this index may be uploaded. */
  get releasedIndex(): number {
    return this.#releasedIndex;
  }

  get isWaiting(): boolean {
    return this.#waiting.length > 0;
  }

  /** The highest index for the file after `sentIndex`, so that no later announcement delays it. */
  limitAfter(sentIndex: number): number {
    if (this.#releasedIndex > sentIndex) return this.#releasedIndex;
    return this.#waiting.find(({ index }) => index > sentIndex)?.index ?? Number.POSITIVE_INFINITY;
  }

  /** Call when a position with `index` has been saved. Indexes must not decrease. */
  add(index: number): void {
    const timer = this.#clock.after(this.#leadMs, () => {
      this.#releaseThrough(index);
      this.#onRelease();
    });
    this.#waiting.push({ index, timer, released: Promise.withResolvers() });
    if (this.#leadMs === 0) this.releaseAll();
  }

  /** Resolves when all announcements so far have been released. */
  async whenReleased(): Promise<void> {
    await this.#waiting.at(-1)?.released.promise;
  }

  /** Ends the wait of all announcements so far. */
  releaseAll(): void {
    this.#releaseThrough(this.index);
  }

  #releaseThrough(index: number): void {
    this.#releasedIndex = index;

    while (this.#waiting[0] !== undefined && this.#waiting[0].index <= index) {
      const { timer, released } = this.#waiting.shift()!;
      timer.cancel();
      released.resolve();
    }
  }
}
