/**
 * Shortens the leases whose IDs carry a time of expiry, wherever the lessor has given them more time. These
 * are the leases of an embedded store's puts with a TTL. See state/lease/DESIGN.md.
 */
import { belongsToKey, expiryMsOf, isInPayloadRange, isLeaseOf, LeaseKind } from "../../codec/lease-id.ts";
import type { Clock } from "../../lib/clock.ts";
import type { LeaseId } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Steps } from "../../lib/steps.ts";
import type { CooperativeScheduler } from "../../state/cooperative-scheduler.ts";
import type { Lessor } from "../../state/lease/lessor.ts";
import type { MvccStore } from "../../state/mvcc/store.ts";

/** The resolution of a time of expiry. A smaller change between the two clocks is ignored. */
const resolutionMs = 1000;

export interface ExpiryTimesOptions {
  readonly lessor: Lessor;
  /** Returns the current store. */
  readonly store: () => Pick<MvccStore, "soleKeyOfLease">;
  readonly clock: Pick<Clock, "wallMs">;
  /** The interval between ticks while a lease can expire. */
  readonly tickMs: number;
  /** @see LeaseClock.nowMs */
  readonly leaseClockMs: () => number;
  readonly scheduler: Pick<CooperativeScheduler, "run">;
  readonly logger: Logger;
}

export class ExpiryTimes {
  readonly #options: ExpiryTimesOptions;
  /** The wall clock less the lease clock when the last scan started. Undefined if a scan is due. */
  #scannedOffsetMs: number | undefined;
  /** The wall clock when the process was last known to run. */
  #awakeMs = 0;
  #isScanning = false;
  #isStopped = false;

  constructor(options: ExpiryTimesOptions) {
    this.#options = options;
  }

  /** Call after a promotion, which gives every lease more time. */
  promoted(): void {
    this.#scannedOffsetMs = undefined;
    this.#awakeMs = this.#options.clock.wallMs();
    this.poll();
  }

  /**
   * Returns true once after each pause. Call it at every tick on the leader, and whenever the result matters.
   * It reads only the wall clock, because the monotonic one stops while the host is suspended. A step forward
   * therefore counts as a pause.
   */
  detectPause(): boolean {
    const { clock, tickMs } = this.#options;
    const previousMs = this.#awakeMs;
    this.#awakeMs = clock.wallMs();
    return this.#awakeMs - previousMs >= tickMs + resolutionMs;
  }

  /** Call after a renewal, which gives the lease its full TTL. */
  renewed(id: LeaseId): void {
    if (this.#mayShorten(id)) void this.#run(this.#shorten(id));
  }

  /**
   * Scans all leases if the wall clock has moved against the lease clock: the process was paused, the host
   * was suspended, or the clock was set. Call it regularly on the leader.
   */
  poll(): void {
    const { clock, leaseClockMs } = this.#options;
    const offsetMs = clock.wallMs() - leaseClockMs();
    const isCurrent =
      this.#scannedOffsetMs !== undefined && Math.abs(offsetMs - this.#scannedOffsetMs) < resolutionMs;
    if (isCurrent || this.#isScanning) return;

    this.#scannedOffsetMs = offsetMs;
    this.#isScanning = true;
    void this.#run(this.#shortenAll()).then(() => {
      this.#isScanning = false;
    });
  }

  /**
   * Resolves with the leases that are past their time of expiry, which the lessor then reports as expired.
   * Unlike a scan, it does not read the keys of live leases. Never rejects.
   */
  async findExpired(): Promise<LeaseId[]> {
    const expired: LeaseId[] = [];
    await this.#run(this.#collectExpired(expired));
    return expired;
  }

  /**
   * Resolves with those of `ids` that a put with a TTL has granted for their only key, or for one that has
   * been deleted. Never rejects.
   */
  async selectKeyLeases(ids: readonly LeaseId[]): Promise<LeaseId[]> {
    const selected: LeaseId[] = [];
    await this.#run(this.#collectKeyLeases(ids, selected));
    return selected;
  }

  /** Abandons the work in progress, whose promises then never settle. */
  stop(): void {
    this.#isStopped = true;
  }

  *#collectExpired(expired: LeaseId[]): Steps<void> {
    const { lessor, clock, leaseClockMs } = this.#options;
    const wallMs = clock.wallMs();
    if (!isInPayloadRange(wallMs)) return;

    const candidates = yield* lessor.find(({ id }) => expiryMsOf(id) <= wallMs);
    for (const id of candidates) {
      const isTimed = yield* this.#isTimed(id);
      if (isTimed) {
        lessor.shorten(id, leaseClockMs());
        expired.push(id);
      }
      yield;
    }
  }

  *#collectKeyLeases(ids: readonly LeaseId[], selected: LeaseId[]): Steps<void> {
    for (const id of ids) {
      const key = yield* this.#options.store().soleKeyOfLease(id);
      const isKeyLease = key === undefined ? this.#options.lessor.isRetired(id) : belongsToKey(key, id);
      if (isKeyLease) selected.push(id);
      yield;
    }
  }

  *#shortenAll(): Steps<void> {
    for (const id of this.#options.lessor.ids()) {
      yield* this.#shorten(id);
      yield;
    }
  }

  *#shorten(id: LeaseId): Steps<void> {
    if (!this.#mayShorten(id)) return;

    const isTimed = yield* this.#isTimed(id);
    if (isTimed) this.#options.lessor.shorten(id, this.#deadlineMs(id));
  }

  *#isTimed(id: LeaseId): Steps<boolean> {
    // Each further key would be another chance to mistake an ordinary lease.
    const key = yield* this.#options.store().soleKeyOfLease(id);
    const isTimed = key !== undefined && isLeaseOf(LeaseKind.timedKey, key, id);
    if (isTimed) this.#options.lessor.confirmOwnKey(id);
    return isTimed;
  }

  /** False for most ordinary leases, whose IDs read as times in the far future. That saves reading keys. */
  #mayShorten(id: LeaseId): boolean {
    return this.#options.lessor.outlasts(id, this.#deadlineMs(id));
  }

  /**
   * Returns the time of expiry on the lease clock. It is infinite while the wall clock is not set. It is
   * never in the past, so the key of a lease that has already expired is not read again.
   */
  #deadlineMs(id: LeaseId): number {
    const { clock, leaseClockMs } = this.#options;
    const wallMs = clock.wallMs();
    if (!isInPayloadRange(wallMs)) return Number.POSITIVE_INFINITY;
    return leaseClockMs() + Math.max(0, expiryMsOf(id) - wallMs);
  }

  /** Never rejects, because a lease that was not shortened still expires after its TTL. */
  #run(steps: Steps<void>): Promise<void> {
    const { scheduler, logger } = this.#options;
    return new Promise((resolve) => {
      const failed = (error: Error) => {
        logger.warn("failed to read the expiry times of leases", { error: error.message });
        resolve();
      };
      scheduler.run(steps, resolve, failed, () => this.#isStopped);
    });
  }
}
