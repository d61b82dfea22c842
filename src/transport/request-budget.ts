/**
 * Memory budget for requests that are incomplete or not yet processed. At every limit the sender waits; see
 * DESIGN.md for the reasons.
 *
 * A small message is *buffered* within its stream's window, without a reservation. A larger one needs a
 * *reservation* of its full size before the rest of it is read, so an admitted message can always complete.
 */

import { EtcdError, GrpcCode } from "../errors/etcd-error.ts";
import { errors } from "../errors/table.ts";
import type { Clock } from "../lib/clock.ts";

const KiB = 1024;

/** The largest message that requests no reservation, normally and while its connection is throttled. */
export const unreservedBytesMax = 64 * KiB;
export const throttledBytesMax = 1 * KiB;

/**
 * Fractions of the budget up to which reservations are granted. A connection's first reservation and small
 * messages have higher limits, so a connection that reserves as much as it can still leaves capacity for
 * both.
 */
const shares = { first: 1 / 2, small: 3 / 8, further: 1 / 4 };
/**
 * Fraction of the budget for buffered bytes. The connection windows, which could add to them, share a second
 * fraction of this size.
 */
const bufferedShare = 1 / 8;
/**
 * Fraction of the budget for buffered bytes, including those of senders that flow control cannot stop. Beyond it,
 * their requests fail (see `mayOverflow`).
 */
const overflowShare = 1 / 2;
/** A connection that buffers no more than this is never throttled because of other connections' usage. */
const throttleExemptBytes = 16 * KiB;
/** While other connections starve, the sender of a reserved message must deliver this much in 10 s. */
const progressBytesMin = 64 * KiB;
const progressIntervalMs = 1_000;
const stalledChecksMax = 10;

/**
 * Returns the largest initial HTTP/2 stream window, in bytes, for a budget of `maxBytes`. The overflow share holds 512 such
 * windows, unless the budget is below 64 MiB.
 */
export function streamWindowBytesMax(maxBytes: number): number {
  return Math.max(unreservedBytesMax, 2 ** Math.floor(Math.log2((maxBytes * overflowShare) / 512)));
}

/** The error of a request whose reservation was evicted. */
export const stalledRequestError = (): EtcdError =>
  new EtcdError(GrpcCode.resourceExhausted, "etcdserver: request stalled while others wait for its memory");

/** The error of a request for which `RequestBudget.mayWait` is false. */
export const overflowError = (): EtcdError =>
  new EtcdError(GrpcCode.resourceExhausted, errors.tooManyRequests.text, { reason: "tooManyRequests" });

export interface ReservationHolder {
  /** Called when a reservation that had to wait is granted. */
  onGranted(): void;
  /** The sender stalled while other connections waited for the memory. The holder must fail its request. */
  onEvicted(): void;
}

export interface Reservation {
  readonly bytes: number;
  readonly holder: ReservationHolder;
  isGranted: boolean;
  /** Bytes of the message received so far. The holder updates it. */
  receivedBytes: number;
  /** `receivedBytes` at the last check that saw progress, and the number of checks since then. */
  checkedBytes: number;
  stalledChecks: number;
}

/** The budget of one server. */
export class RequestBudget {
  readonly maxBytes: number;
  bufferedBytes = 0;
  reservedBytes = 0;
  readonly accounts = new Set<RequestAccount>();
  /** Accounts with queued reservations, in round-robin order. */
  #waiting = new Set<RequestAccount>();
  readonly #clock: Pick<Clock, "after" | "nextTurn">;
  #isGrantScheduled = false;
  #isCheckScheduled = false;

  constructor(maxBytes: number, clock: Pick<Clock, "after" | "nextTurn">) {
    this.maxBytes = maxBytes;
    this.#clock = clock;
  }

  get usedBytes(): number {
    return this.bufferedBytes + this.reservedBytes;
  }

  /** The HTTP/2 connection window that each connection may have, in bytes. */
  get connectionWindowBytes(): number {
    return Math.max(128 * KiB, Math.floor((this.maxBytes * bufferedShare) / this.accounts.size));
  }

  /** Whether there is capacity for bytes that flow control did not stop. */
  get mayOverflow(): boolean {
    return this.bufferedBytes <= this.maxBytes * overflowShare;
  }

  /**
   * Whether a request that already holds `heldBytes` may wait for a reservation. HTTP/1.1 has no window, so each connection
   * delivers one socket read before it can be paused, and only the number of waiting requests bounds that memory.
   */
  mayWait(heldBytes: number): boolean {
    return heldBytes <= throttleExemptBytes || this.mayOverflow;
  }

  /** Whether `account` may reserve `bytes` now. */
  fits(account: RequestAccount, bytes: number): boolean {
    let share = bytes <= unreservedBytesMax ? shares.small : shares.further;
    if (account.reservedBytes === 0) share = shares.first;
    return this.reservedBytes === 0 || this.reservedBytes + bytes <= this.#limitBytes(share);
  }

  /**
   * Returns the reservation limit for `share`. Buffered bytes beyond their own share, which HTTP/1.1 cannot
   * prevent, reduce it by up to three quarters.
   */
  #limitBytes(share: number): number {
    const excess = Math.max(0, this.bufferedBytes / this.maxBytes - bufferedShare);
    return Math.floor(this.maxBytes * share * Math.max(1 / 4, 1 - excess / shares.first));
  }

  enqueue(account: RequestAccount): void {
    this.#waiting.add(account);
    this.#checkProgressLater();
  }

  /** Grants queued reservations in the next event-loop iteration, round-robin across accounts. */
  grantLater(): void {
    if (this.#waiting.size === 0 || this.#isGrantScheduled) return;
    this.#isGrantScheduled = true;
    this.#clock.nextTurn(() => {
      this.#isGrantScheduled = false;
      // Set iteration revisits an account that is deleted and added again.
      for (const account of this.#waiting) {
        if (account.next !== undefined && !account.grantNext()) continue;
        this.#waiting.delete(account);
        if (account.next !== undefined) this.#waiting.add(account);
      }
    });
  }

  #checkProgressLater(): void {
    if (this.#isCheckScheduled) return;
    this.#isCheckScheduled = true;
    this.#clock.after(progressIntervalMs, () => {
      this.#isCheckScheduled = false;
      this.#checkProgress();
      this.#evictStalled();
      this.grantLater();
      if (this.#waiting.size > 0) this.#checkProgressLater();
    });
  }

  #checkProgress(): void {
    for (const { granted } of this.accounts) {
      for (const reservation of granted) {
        reservation.stalledChecks++;
        if (reservation.receivedBytes - reservation.checkedBytes < progressBytesMin) continue;
        reservation.checkedBytes = reservation.receivedBytes;
        reservation.stalledChecks = 0;
      }
    }
  }

  /** Evicts just enough stalled messages to admit the waiting connections that hold no reservation. */
  #evictStalled(): void {
    let excessBytes = this.reservedBytes - this.#limitBytes(shares.first);
    let isAnyStarving = false;
    for (const { reservedBytes, next } of this.#waiting) {
      if (reservedBytes > 0 || next === undefined) continue;
      isAnyStarving = true;
      excessBytes += next.bytes;
    }
    if (!isAnyStarving) return;
    const reservedBefore = this.reservedBytes;
    for (const account of [...this.accounts].sort((a, b) => b.reservedBytes - a.reservedBytes)) {
      for (const reservation of account.granted) {
        if (excessBytes <= 0 || reservation.stalledChecks < stalledChecksMax) continue;
        excessBytes -= reservation.bytes;
        account.release(reservation);
        reservation.holder.onEvicted();
      }
    }
    // The oldest waiters probably belong to the same flood as the evicted ones, so serve the most recent
    // first.
    if (this.reservedBytes < reservedBefore) this.#waiting = new Set([...this.#waiting].reverse());
  }
}

/** One connection's use of the budget. */
export class RequestAccount {
  readonly budget: RequestBudget;
  /** Includes retained bytes. */
  reservedBytes = 0;
  /** While set, a stream may send only `throttledBytesMax` without a reservation. */
  isThrottled = false;
  readonly granted = new Set<Reservation>();
  readonly #queued = new Set<Reservation>();
  readonly #bufferedBytesMax: number;
  #bufferedBytes = 0;
  #retainedBytes = 0;
  #isClosed = false;

  /** The connection is throttled once it buffers more than `bufferedBytesMax`. The caller must `close` the account. */
  constructor(budget: RequestBudget, bufferedBytesMax: number) {
    this.budget = budget;
    this.#bufferedBytesMax = bufferedBytesMax;
    budget.accounts.add(this);
  }

  /** The first queued reservation. */
  get next(): Reservation | undefined {
    return this.#queued.values().next().value;
  }

  /** Adds `bytes` to the buffered total. A negative value releases them. */
  changeBuffered(bytes: number): void {
    if (this.#isClosed) return;
    this.#bufferedBytes += bytes;
    this.budget.bufferedBytes += bytes;
    this.#updateThrottle();
  }

  /** Counts a complete request that waits to be processed, until the returned function is called. */
  retain(bytes: number): () => void {
    const change = (delta: number) => {
      this.#retainedBytes += delta;
      this.#changeReserved(delta);
      this.#updateThrottle();
    };
    change(bytes);
    return () => {
      change(-bytes);
      bytes = 0;
    };
  }

  /** Reserves `bytes`, at once (`isGranted`) or later (`onGranted`). The caller must `release` the result. */
  reserve(bytes: number, holder: ReservationHolder): Reservation {
    const reservation = {
      bytes,
      holder,
      isGranted: false,
      receivedBytes: 0,
      checkedBytes: 0,
      stalledChecks: 0,
    };
    const mayPass = this.#queued.size === 0 || bytes <= unreservedBytesMax;
    if (mayPass && this.budget.fits(this, bytes)) this.#grant(reservation);
    else {
      this.#queued.add(reservation);
      this.budget.enqueue(this);
    }
    return reservation;
  }

  /** Grants the first queued reservation. Returns false if it does not fit. */
  grantNext(): boolean {
    const { next } = this;
    if (next === undefined || !this.budget.fits(this, next.bytes)) return false;
    this.#queued.delete(next);
    this.#grant(next);
    next.holder.onGranted();
    return true;
  }

  /** Releases a granted reservation or withdraws a queued one. Idempotent. */
  release(reservation: Reservation): void {
    if (this.granted.delete(reservation)) this.#changeReserved(-reservation.bytes);
    else if (this.#queued.delete(reservation)) this.budget.grantLater();
  }

  /** Returns everything to the budget. Later calls have no effect on it. */
  close(): void {
    this.changeBuffered(-this.#bufferedBytes);
    this.#changeReserved(-this.reservedBytes);
    this.#isClosed = true;
    this.#queued.clear();
    this.budget.accounts.delete(this);
  }

  #grant(reservation: Reservation): void {
    reservation.isGranted = true;
    this.granted.add(reservation);
    this.#changeReserved(reservation.bytes);
  }

  #changeReserved(bytes: number): void {
    if (this.#isClosed) return;
    this.reservedBytes += bytes;
    this.budget.reservedBytes += bytes;
    if (bytes <= 0) this.budget.grantLater();
  }

  #updateThrottle(): void {
    const { bufferedBytes, maxBytes } = this.budget;
    const bytes = this.#bufferedBytes + this.#retainedBytes;
    // Throttling ends at a quarter of the limits, so that it does not flap.
    const factor = this.isThrottled ? 1 / 4 : 1;
    const isServerFull = bufferedBytes > maxBytes * bufferedShare * factor;
    this.isThrottled = bytes > (isServerFull ? throttleExemptBytes : this.#bufferedBytesMax) * factor;
  }
}
