/** Decides when a page whose read fails with EIO counts as corrupt. See "Read errors" in ../DESIGN.md. */
import type { Clock } from "../../../../../lib/clock.ts";
import { transientMsMax } from "../../../../../lib/runtime/disk/confirm-read.ts";

/** A disk can take seconds to fail one read, so a large bad region could delay a start by hours. */
const failedReadsMsMax = 60_000;

export const isEio = (error: unknown): boolean => (error as NodeJS.ErrnoException).code === "EIO";

/** The failed reads of all attempts at one check. */
export class BadSectors {
  readonly #clock: Pick<Clock, "monotonicMs">;
  /** The pages that have failed for `transientMsMax`. They are not read again. */
  readonly #confirmed = new Set<number>();
  /** The other pages that have failed in this attempt, and since when they do, on the monotonic clock. */
  #suspected = new Map<number, number>();
  /** The same for the previous attempt. */
  #earlier = new Map<number, number>();
  #failedReadsMs = 0;

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** Names the pages that this attempt skips; undefined if there are none. */
  get problem(): string | undefined {
    const [page, ...others] = [...this.#confirmed, ...this.#suspected.keys()];
    if (page === undefined) return undefined;

    const rest = others.length === 0 ? "" : ` and ${others.length} more`;
    return `the disk cannot read page ${page}${rest} (input/output error)`;
  }

  /** Whether this attempt has skipped a page that may still recover. */
  get isUnconfirmed(): boolean {
    return this.#suspected.size > 0;
  }

  startAttempt(): void {
    this.#earlier = this.#suspected;
    this.#suspected = new Map();
  }

  /** Whether this attempt skips one of the `count` pages from `first` on. */
  hasAny(first: number, count: number): boolean {
    for (let page = first; page < first + count; page++) {
      if (this.#confirmed.has(page) || this.#suspected.has(page)) return true;
    }
    return false;
  }

  /** Records that the read of `page` has failed, while the disk could read another. */
  add(page: number): void {
    const nowMs = this.#clock.monotonicMs();
    const sinceMs = this.#earlier.get(page) ?? nowMs;
    if (nowMs - sinceMs >= transientMsMax) this.#confirmed.add(page);
    else this.#suspected.set(page, sinceMs);
  }

  /** Whether failed reads have taken too long for the check to continue. */
  get hasTimedOut(): boolean {
    return this.#failedReadsMs >= failedReadsMsMax;
  }

  /**
   * Runs `read`, which returns undefined if it has failed.
   * @throws Error if that has made the check time out.
   */
  timed<T>(read: () => T | undefined): T | undefined {
    const startMs = this.#clock.monotonicMs();
    const result = read();
    if (result !== undefined) return result;

    this.#failedReadsMs += this.#clock.monotonicMs() - startMs;
    if (!this.hasTimedOut) return undefined;
    throw new Error(`failed reads have taken more than ${failedReadsMsMax / 1000} s; replace the disk`);
  }
}
