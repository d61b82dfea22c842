/**
 * The leader-only part of the lessor, which tracks deadlines. Each promotion creates a `Primary`, and the
 * demotion discards it. The deadlines stay in the leases, where only a re-elected leader reads them.
 *
 * A heap key may be earlier than the time it represents, but never later. A renewal only moves the lease's
 * deadline; a stale key is corrected when it reaches the head of its heap. The cost of a renewal is therefore
 * independent of the number of leases.
 */
import type { LeaseCheckpoint } from "../../codec/lease.ts";
import type { LeaseId } from "../../lib/ids.ts";
import { DeadlineHeap, type HeapEntry } from "./deadline-heap.ts";
import type { Lease } from "./lease.ts";

export interface PrimaryOptions {
  /** Maximum number of leases returned for revocation per second. etcd uses 1000. */
  readonly revokesPerSecond: number;
  /** Delay before an expired lease that has not been revoked is returned again. */
  readonly revokeRetryMs: number;
}

/** Leases to revoke. `more` means that the call hit a limit and should be repeated soon. */
export interface ExpiredLeases {
  readonly leases: LeaseId[];
  readonly more: boolean;
}

export interface DueCheckpoints {
  readonly checkpoints: LeaseCheckpoint[];
  readonly more: boolean;
}

/** Maximum number of heap entries that one call examines: 1 to 2 ms of work. */
const workLimit = 2000;
/** Maximum number of heap entries that `peekDue` reads, which costs far less than moving them. */
const peekLimit = 20_000;
/** Window length of the revocation rate limit. */
const rateWindowMs = 500;

export interface Promotion {
  readonly nowMs: number;
  readonly extendMs: number;
  /** The interval between checkpoints of a lease. Infinite if there are none. */
  readonly checkpointMs: number;
  /** The time to add to the deadlines of the previous epoch. Undefined if they are no longer valid. */
  readonly outageMs: number | undefined;
}

export class Primary {
  readonly #options: PrimaryOptions;
  /** One more than the epoch of the previous `Primary`; the first is 1. */
  readonly #epoch: number;
  /** The time from which the remaining TTLs of inherited leases are counted. */
  readonly #baseMs: number;
  readonly #checkpointMs: number;
  readonly #outageMs: number | undefined;
  readonly #expiry = new DeadlineHeap<Lease>();
  /** The expired leases that `findDelayed` has moved out of `#expiry`, so that it reports each once. */
  readonly #delayed = new DeadlineHeap<Lease>();
  readonly #checkpoints = new DeadlineHeap<Lease>();
  #windowStartMs: number;
  #issuedInWindow = 0;

  constructor(options: PrimaryOptions, epoch: number, times: Promotion) {
    this.#options = options;
    this.#epoch = epoch;
    this.#baseMs = times.nowMs + times.extendMs;
    this.#checkpointMs = times.checkpointMs;
    this.#outageMs = times.outageMs;
    this.#windowStartMs = times.nowMs;
  }

  /** Starts tracking a newly granted lease. */
  start(lease: Lease, nowMs: number): void {
    this.#track(lease, nowMs + lease.ttlSeconds * 1000, nowMs);
  }

  /** Starts tracking a lease inherited from the previous leader. Does nothing if it is already tracked. */
  adopt(lease: Lease): void {
    if (lease.epoch === this.#epoch) return;
    this.#track(lease, this.#inheritedDeadline(lease), this.#baseMs);
  }

  /** Stops tracking a revoked lease. */
  untrack(lease: Lease): void {
    if (lease.epoch !== this.#epoch) return;
    if (lease.expiry !== undefined) this.#heapOf(lease.expiry).remove(lease.expiry);
    if (lease.checkpoint !== undefined) this.#checkpoints.remove(lease.checkpoint);
    lease.epoch = 0;
    lease.expiry = undefined;
    lease.checkpoint = undefined;
  }

  deadlineMs(lease: Lease): number {
    return lease.epoch === this.#epoch ? lease.deadlineMs : this.#inheritedDeadline(lease);
  }

  /**
   * Resets a live lease to its full TTL. Returns true if the log records a shorter remaining TTL or is about
   * to; a checkpoint of 0 must then be applied before the client gets its response.
   */
  renew(lease: Lease, nowMs: number): boolean {
    this.adopt(lease);
    const ttlMs = lease.ttlSeconds * 1000;
    // Never move the deadline back: right after a promotion, a lease may have more than its TTL remaining.
    lease.deadlineMs = Math.max(lease.deadlineMs, nowMs + ttlMs);
    this.#schedule(lease, nowMs);
    lease.isClearing ||= lease.remainingTtlSeconds > 0 || lease.isCheckpointPending;
    return lease.isClearing;
  }

  /** Moves a lease's deadline to `deadlineMs`, if that is earlier. */
  shorten(lease: Lease, deadlineMs: number): void {
    this.adopt(lease);
    if (deadlineMs >= lease.deadlineMs) return;

    lease.deadlineMs = deadlineMs;
    this.#heapOf(lease.expiry!).rekey(lease.expiry!, deadlineMs);
  }

  /** Returns up to `limit` leases that are past their deadline, earliest first. */
  expired(nowMs: number, limit: number): ExpiredLeases {
    const leases: LeaseId[] = [];
    const allowed = Math.min(limit, this.#allowance(nowMs));
    for (let work = 0; ; work++) {
      const heap = this.#earlierHeap();
      const entry = heap.head;
      if (entry === undefined || entry.keyMs > nowMs) return this.#countIssued(leases, false);
      if (leases.length === allowed) return this.#countIssued(leases, allowed === limit);
      if (work === workLimit) return this.#countIssued(leases, true);
      const { deadlineMs, id } = entry.item;
      if (deadlineMs > nowMs) {
        heap.rekey(entry, deadlineMs);
      } else {
        heap.rekey(entry, nowMs + this.#options.revokeRetryMs);
        leases.push(id);
      }
    }
  }

  /** Returns up to `limit` expired leases that wait for `expired`, earliest first, and each only once. */
  findDelayed(nowMs: number, limit: number): ExpiredLeases {
    const leases: LeaseId[] = [];
    for (let work = 0; ; work++) {
      const entry = this.#expiry.head;
      if (entry === undefined || entry.keyMs > nowMs) return { leases, more: false };
      if (leases.length === limit || work === workLimit) return { leases, more: true };

      const lease = entry.item;
      if (lease.deadlineMs > nowMs) {
        this.#expiry.rekey(entry, lease.deadlineMs);
      } else {
        this.#expiry.remove(entry);
        lease.expiry = this.#delayed.add(entry.keyMs, lease);
        leases.push(lease.id);
      }
    }
  }

  /**
   * Returns the leases whose deadlines are not later than `timeMs`, and some others. Changes nothing.
   * Undefined if they are too many for one call.
   */
  peekDue(timeMs: number): Lease[] | undefined {
    // `expired` postpones the heap keys of the leases that it returns.
    const keyMsMax = timeMs + this.#options.revokeRetryMs;
    const leases = [this.#expiry, this.#delayed].flatMap((heap) => heap.peek(keyMsMax, peekLimit));
    return leases.length < peekLimit ? leases : undefined;
  }

  #heapOf(entry: HeapEntry<Lease>): DeadlineHeap<Lease> {
    return this.#delayed.has(entry) ? this.#delayed : this.#expiry;
  }

  #earlierHeap(): DeadlineHeap<Lease> {
    const delayedMs = this.#delayed.head?.keyMs ?? Number.POSITIVE_INFINITY;
    const otherMs = this.#expiry.head?.keyMs ?? Number.POSITIVE_INFINITY;
    return delayedMs < otherMs ? this.#delayed : this.#expiry;
  }

  /** Returns up to `limit` checkpoints that are due. */
  dueCheckpoints(nowMs: number, limit: number): DueCheckpoints {
    const checkpoints: LeaseCheckpoint[] = [];
    for (let work = 0; ; work++) {
      const entry = this.#checkpoints.head;
      if (entry === undefined || entry.keyMs > nowMs) return { checkpoints, more: false };
      if (checkpoints.length === limit || work === workLimit) return { checkpoints, more: true };
      const lease = entry.item;
      if (lease.nextCheckpointMs > nowMs) {
        this.#checkpoints.rekey(entry, lease.nextCheckpointMs);
        continue;
      }
      const checkpoint = this.#checkpointOf(lease, nowMs);
      if (checkpoint !== undefined) checkpoints.push(checkpoint);
      this.#schedule(lease, nowMs);
    }
  }

  /** Returns the checkpoint to propose for a lease now, or undefined if none is needed. */
  #checkpointOf(lease: Lease, nowMs: number): LeaseCheckpoint | undefined {
    const remainingTtlSeconds = Math.ceil((lease.deadlineMs - nowMs) / 1000);
    const isRedundant = remainingTtlSeconds >= recordedSeconds(lease);
    // While a checkpoint of 0 is in flight, a later checkpoint could follow it in the log and undo the
    // renewal.
    if (isRedundant || remainingTtlSeconds <= 0 || lease.isClearing) return undefined;
    lease.isCheckpointPending = true;
    return { id: lease.id, remainingTtlSeconds };
  }

  #inheritedDeadline(lease: Lease): number {
    const restartedMs = this.#baseMs + recordedSeconds(lease) * 1000;
    const hasPreviousDeadline = lease.epoch !== 0 && lease.epoch === this.#epoch - 1;
    if (this.#outageMs === undefined || !hasPreviousDeadline) return restartedMs;

    // The outage may include a process pause of any length, which the lease clock has already left out.
    return Math.min(lease.deadlineMs + this.#outageMs, restartedMs);
  }

  #track(lease: Lease, deadlineMs: number, nowMs: number): void {
    lease.epoch = this.#epoch;
    lease.deadlineMs = deadlineMs;
    lease.expiry = this.#expiry.add(deadlineMs, lease);
    lease.checkpoint = undefined;
    lease.isCheckpointPending = false;
    lease.isClearing = false;
    this.#schedule(lease, nowMs);
  }

  /** Schedules the next checkpoint, unless the lease expires before it would be due. */
  #schedule(lease: Lease, nowMs: number): void {
    const dueMs = nowMs + this.#checkpointMs;
    if (lease.deadlineMs <= dueMs) {
      if (lease.checkpoint !== undefined) this.#checkpoints.remove(lease.checkpoint);
      lease.checkpoint = undefined;
      return;
    }
    lease.nextCheckpointMs = dueMs;
    // An existing heap entry need not be moved: it has an earlier key or is at the head, so it will be
    // examined again.
    lease.checkpoint ??= this.#checkpoints.add(lease.nextCheckpointMs, lease);
  }

  #allowance(nowMs: number): number {
    if (nowMs - this.#windowStartMs >= rateWindowMs) {
      this.#windowStartMs = nowMs;
      this.#issuedInWindow = 0;
    }
    const perWindow = Math.max(1, Math.floor((this.#options.revokesPerSecond * rateWindowMs) / 1000));
    return perWindow - this.#issuedInWindow;
  }

  #countIssued(leases: LeaseId[], more: boolean): ExpiredLeases {
    this.#issuedInWindow += leases.length;
    return { leases, more };
  }
}

/** The TTL that the log records for a lease, and that the next leader would give it. */
function recordedSeconds(lease: Lease): number {
  return lease.remainingTtlSeconds || lease.ttlSeconds;
}
