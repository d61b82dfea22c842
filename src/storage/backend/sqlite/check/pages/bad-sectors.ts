/** The pages that one attempt at a check skips. See "Read errors" in ../DESIGN.md. */
import type { Clock } from "../../../../../lib/clock.ts";
import { transientMsMax } from "../../../../../runtime/disk/confirm-read.ts";

/** A disk can take seconds to fail one read, so a large bad region could delay a start by hours. */
const failedReadsMsMax = transientMsMax;

export const isEio = (error: unknown): boolean => (error as NodeJS.ErrnoException).code === "EIO";

export class BadSectors {
  readonly #clock: Pick<Clock, "monotonicMs">;
  /** The pages that have failed with EIO. They are not read again. */
  readonly #pages = new Set<number>();
  #failedReadsMs = 0;

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** Names the pages; undefined if there are none. */
  get problem(): string | undefined {
    const [page, ...others] = this.#pages;
    if (page === undefined) return undefined;

    const rest = others.length === 0 ? "" : ` and ${others.length} more`;
    return `the disk cannot read page ${page}${rest} (input/output error)`;
  }

  /** Whether one of the `count` pages from `first` on has failed. */
  hasAny(first: number, count: number): boolean {
    for (let page = first; page < first + count; page++) {
      if (this.#pages.has(page)) return true;
    }
    return false;
  }

  /** Records that the read of `page` has failed, while the disk could read another. */
  add(page: number): void {
    this.#pages.add(page);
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
