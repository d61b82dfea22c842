/** In a holder, revokes the leases of the owners that have ended, and removes their directories. */
import { isLeaseOfOwner } from "../../codec/lease-id.ts";
import { messageOf } from "../../lib/caught.ts";
import type { Timer } from "../../lib/clock.ts";
import type { Logger } from "../../lib/logger.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import type { LeaseManager } from "../../server/leases/lease-manager.ts";
import { examineOwner, listOwners, removeOwner } from "./owner.ts";
import type { ProcessesDir } from "./processes-dir.ts";

/**
 * While an owner is neither connected nor gone, the check is repeated with a growing delay. Its socket may
 * have closed before its lock, or it was blocked during a takeover, and may end without connecting.
 */
const delayMs = { first: 25, max: 2_000 } as const;

export interface OwnerMonitorOptions {
  readonly dir: ProcessesDir;
  readonly leases: Pick<LeaseManager, "find" | "expire">;
  /** Whether the owner is this thread or a connected guest. */
  readonly isConnected: (tag: string) => boolean;
  /**
   * The owner that held the store last, if it did not stop. If it were alive, it would have lost the lock of
   * the data as well. So its first lock is proof, also after the restart of a container.
   */
  readonly predecessor: string | undefined;
  readonly logger: Logger;
}

/** Belongs to one run of the member. */
export class OwnerMonitor {
  readonly #options: OwnerMonitorOptions;
  /** Checks run one at a time. Never rejects. */
  #lastCheck = Promise.resolve();
  #timer: Timer | undefined;
  #isStopped = false;

  constructor(options: OwnerMonitorOptions) {
    this.#options = options;
  }

  /** Examines all owners that are not connected. May never settle after `stop`. */
  check(nextDelayMs: number = delayMs.first): Promise<void> {
    this.#lastCheck = this.#lastCheck.then(() => this.#checkAll(nextDelayMs));
    return this.#lastCheck;
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  async #checkAll(nextDelayMs: number): Promise<void> {
    const { dir, logger } = this.#options;
    this.#timer?.cancel();

    let isSettled = true;
    try {
      // The owners in a directory that has replaced this one belong to another store.
      for (const tag of dir.isReplaced ? [] : listOwners(dir)) {
        if (this.#isStopped) return;
        const isOwnerSettled = await this.#checkOwner(tag);
        isSettled &&= isOwnerSettled;
      }
    } catch (error) {
      logger.at("datadir").warn("failed to examine the processes of this store", { error: messageOf(error) });
    }
    if (isSettled || this.#isStopped) return;

    this.#timer = systemClock.after(
      nextDelayMs,
      () => void this.check(Math.min(2 * nextDelayMs, delayMs.max)),
    );
  }

  /** Resolves with whether the owner needs no further check. */
  async #checkOwner(tag: string): Promise<boolean> {
    const { dir, leases, isConnected, predecessor, logger } = this.#options;
    if (isConnected(tag)) return true;

    const state = await examineOwner(dir, tag);
    if (state === "locked") return false;

    const ids = await leases.find(isLeaseOfOwner(Buffer.from(tag)));
    if (isConnected(tag)) return true;
    if (ids.length === 0) {
      removeOwner(dir, tag);
      return true;
    }

    const hasEnded = state === "ended" || tag === predecessor;
    if (hasEnded) {
      const fields = { owner: tag, leases: ids.length };
      logger.at("datadir").info("revoking the leases of a process that has ended", fields);
      await leases.expire(ids);
    }
    return false;
  }
}
