/** The wait between two attempts of a copy that has not fitted. See docs/internals/disk-space.md. */

import type { Clock } from "../lib/clock.ts";
import { sleep } from "../lib/sleep.ts";
import { existingDir } from "../runtime/files/exists.ts";
import { retryFactor, spaceForCopy } from "../storage/backend/space.ts";
import { type FreeBytes, freeOnDisk, type Shortage } from "./copy-space.ts";

const pollMs = 1_000;

export type WaitEnd = "timed out" | "space freed";

const freeAt: FreeBytes = (path) => existingDir(path).then(freeOnDisk);

/** One instance serves all waits of a member. It keeps nothing on disk, so a restart is always an attempt. */
export class SpaceWait {
  readonly #clock: Pick<Clock, "after" | "monotonicMs">;
  readonly #freeBytes: FreeBytes;
  /** The latest shortage, and the free space that is known not to suffice for it. */
  #known: { readonly shortage: Shortage; readonly bytes: number } | undefined;
  /** Set if the latest wait has ended early: the free space that has ended it. */
  #freed: { readonly path: string; readonly bytes: number } | undefined;

  constructor(clock: Pick<Clock, "after" | "monotonicMs">, freeBytes = freeAt) {
    this.#clock = clock;
    this.#freeBytes = freeBytes;
  }

  /**
   * Resolves after `forMs`, or as soon as clearly more space is free than at `shortage`. Call it after the
   * failed copy has been removed. It does not keep the process alive.
   * @throws the signal's reason.
   */
  async wait(forMs: number, shortage: Shortage | undefined, signal: AbortSignal): Promise<WaitEnd> {
    const endMs = this.#clock.monotonicMs() + forMs;
    const intervalMs = shortage === undefined ? forMs : pollMs;

    for (let leftMs = forMs; leftMs > 0; leftMs = endMs - this.#clock.monotonicMs()) {
      const hasMoreSpace = shortage !== undefined && (await this.#poll(shortage));
      if (hasMoreSpace) return "space freed";

      await sleep(this.#clock, Math.min(intervalMs, leftMs), signal);
    }

    this.#freed = undefined;
    return "timed out";
  }

  async #poll(shortage: Shortage): Promise<boolean> {
    const { path } = shortage;
    const bytes = await this.#freeBytes(path).catch(() => undefined);
    if (bytes === undefined) return false;

    if (this.#known?.shortage !== shortage) {
      // Another process may have taken the space during the attempt. But Btrfs and ZFS also free the failed
      // copy late, so each early attempt needs more than the previous one had, or they would never end.
      const previousBytes = this.#freed?.path === path ? this.#freed.bytes : 0;
      this.#known = { shortage, bytes: Math.max(Math.min(shortage.freeBytes, bytes), previousBytes) };
    }

    const isClearlyMore = bytes > spaceForCopy(retryFactor * this.#known.bytes);
    if (isClearlyMore) this.#freed = { path, bytes };
    return isClearlyMore;
  }
}
