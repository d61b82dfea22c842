/**
 * Shortens the leases whose IDs carry a time of expiry, wherever the lessor has given them more time. These
 * are the leases of an embedded store's puts with a TTL. See state/lease/DESIGN.md.
 */
import {
  belongsToKey,
  expiryMsOf,
  isInPayloadRange,
  isLeaseOf,
  LeaseKind,
  pastTest,
} from "../../codec/lease-id.ts";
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
  readonly store: () => Pick<MvccStore, "get" | "soleKeyOfLease">;
  readonly clock: Pick<Clock, "wallMs">;
  /** By how much the minimum TTL can put a deadline after its time of expiry. */
  readonly slackMs: number;
  /** @see LeaseClock.nowMs */
  readonly leaseClockMs: () => number;
  readonly scheduler: Pick<CooperativeScheduler, "run">;
  readonly logger: Logger;
}

type VisitExpired = (id: LeaseId, key: Uint8Array) => void;

export class ExpiryTimes {
  readonly #options: ExpiryTimesOptions;
  /** The wall clock less the lease clock when the last scan started. Undefined if a scan is due. */
  #scannedOffsetMs: number | undefined;
  /** The same for the last scan that has ended. Undefined after a promotion or a step back. */
  #settledOffsetMs: number | undefined;
  /** The ordinary leases whose IDs read as overdue, as of a follower's last search. */
  #ordinaryIds = new Set<LeaseId>();
  #isScanning = false;
  #isStopped = false;
  #endSearch: (() => void) | undefined;

  constructor(options: ExpiryTimesOptions) {
    this.#options = options;
  }

  /** Call after a promotion, which gives every lease more time. */
  promoted(): void {
    this.#forgetScans();
    this.poll();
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
    this.#detectStepBack();
    if (!this.#hasDrifted || this.#isScanning) return;

    this.#scannedOffsetMs = this.#offsetMs;
    this.#isScanning = true;
    void this.#run(this.#shortenAll()).then(() => {
      this.#isScanning = false;
      this.#settledOffsetMs = this.#scannedOffsetMs;
    });
  }

  #forgetScans(): void {
    this.#scannedOffsetMs = undefined;
    this.#settledOffsetMs = undefined;
  }

  /** A deadline that is set while the wall clock is behind stays too late after the clock has returned. */
  #detectStepBack(): void {
    const scannedMs = this.#scannedOffsetMs;
    if (scannedMs !== undefined && scannedMs - this.#offsetMs >= resolutionMs) this.#forgetScans();
  }

  get #offsetMs(): number {
    const { clock, leaseClockMs } = this.#options;
    return clock.wallMs() - leaseClockMs();
  }

  get #hasDrifted(): boolean {
    const scannedMs = this.#scannedOffsetMs;
    return scannedMs === undefined || Math.abs(this.#offsetMs - scannedMs) >= resolutionMs;
  }

  /**
   * How much later than its time of expiry a deadline can be, because the wall clock has moved ahead since
   * the last complete scan. Undefined after a promotion or a step back, until a scan has ended.
   */
  get #lagMs(): number | undefined {
    if (this.#settledOffsetMs === undefined) return undefined;
    return Math.max(0, this.#offsetMs - this.#settledOffsetMs);
  }

  /** False if `findExpired` would certainly find nothing. It reads no key. */
  mayHaveExpired(): boolean {
    const wallMs = this.#options.clock.wallMs();
    return isInPayloadRange(wallMs) && this.#peekExpired(wallMs)?.length !== 0;
  }

  /**
   * Visits the leases that are past their time of expiry, which the lessor then reports as expired. Unlike a
   * scan, it does not read the keys of live leases. Never rejects. Calls must not overlap.
   */
  findExpired(isKnown: (id: LeaseId) => boolean, visit: VisitExpired): Promise<void> {
    if (this.#isStopped) return Promise.resolve();

    const { promise, resolve } = Promise.withResolvers<void>();
    this.#endSearch = resolve;
    void this.#run(this.#visitExpired(isKnown, visit)).then(resolve);
    return promise;
  }

  /**
   * Returns the leases that may be past their time of expiry, from the lessor's earliest deadlines. Undefined
   * if those are too many, or are not up to date.
   */
  #peekExpired(wallMs: number): LeaseId[] | undefined {
    const { lessor, leaseClockMs, slackMs } = this.#options;
    this.#detectStepBack();
    const lagMs = this.#lagMs;
    if (lagMs === undefined) return undefined;

    return lessor
      .peekDue(leaseClockMs() + lagMs + resolutionMs + slackMs)
      ?.filter(({ id, isOrdinary }) => !isOrdinary && expiryMsOf(id) <= wallMs)
      .map(({ id }) => id);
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

  /** Abandons the work in progress. Only the promise of `findExpired` still settles. */
  stop(): void {
    this.#isStopped = true;
    this.#endSearch?.();
  }

  *#visitExpired(isKnown: (id: LeaseId) => boolean, visit: VisitExpired): Steps<void> {
    const { lessor, clock } = this.#options;
    const wallMs = clock.wallMs();
    if (!isInPayloadRange(wallMs)) return;

    const isPast = pastTest(wallMs);
    const candidates =
      this.#peekExpired(wallMs) ?? (yield* lessor.find(({ id }) => isPast(id) && !isKnown(id)));
    if (lessor.isPrimary) return yield* this.#visitTimed(candidates, isKnown, visit);

    // A follower has no deadlines, and would read the keys of the same leases every second.
    const ordinaryIds = new Set<LeaseId>();
    for (const id of candidates) {
      if (!this.#ordinaryIds.has(id)) yield* this.#visitTimed([id], isKnown, visit);
      if (!isKnown(id)) ordinaryIds.add(id);
      yield;
    }
    this.#ordinaryIds = ordinaryIds;
  }

  /** Makes the lessor report those of `ids` as expired that are past their time of expiry. */
  expireAmong(ids: readonly LeaseId[]): Steps<void> {
    const { lessor, leaseClockMs } = this.#options;
    const isExpired = (id: LeaseId) => lessor.isExpired(id, leaseClockMs());
    return this.visitExpiredAmong(ids, isExpired, () => {});
  }

  /** Like `findExpired`, for only the given leases and those of the given keys. */
  *visitExpiredAmong(
    subjects: readonly (LeaseId | Uint8Array)[],
    isKnown: (id: LeaseId) => boolean,
    visit: VisitExpired,
  ): Steps<void> {
    const { store, clock } = this.#options;
    const wallMs = clock.wallMs();
    if (!isInPayloadRange(wallMs)) return;

    for (const subject of subjects) {
      const id = typeof subject === "bigint" ? subject : store().get(subject)?.lease;
      if (id && expiryMsOf(id) <= wallMs) yield* this.#visitTimed([id], isKnown, visit);
      else yield;
    }
  }

  *#visitTimed(ids: readonly LeaseId[], isKnown: (id: LeaseId) => boolean, visit: VisitExpired): Steps<void> {
    const { lessor, leaseClockMs } = this.#options;
    for (const id of ids) {
      const key = isKnown(id) ? undefined : yield* this.#timedKeyOf(id);
      if (key !== undefined) {
        lessor.shorten(id, leaseClockMs());
        visit(id, key);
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

    const key = yield* this.#timedKeyOf(id);
    if (key !== undefined) this.#options.lessor.shorten(id, this.#deadlineMs(id));
  }

  /** Returns the key of a lease that has a time of expiry. */
  *#timedKeyOf(id: LeaseId): Steps<Uint8Array | undefined> {
    // Each further key would be another chance to mistake an ordinary lease.
    const key = yield* this.#options.store().soleKeyOfLease(id);
    const isTimed = key !== undefined && isLeaseOf(LeaseKind.timedKey, key, id);
    if (isTimed) this.#options.lessor.confirmOwnKey(id);
    return isTimed ? key : undefined;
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
