/**
 * Counts the memory that connections make the server hold, other than responses and long-lived state, and
 * divides it fairly. docs/internals/admission.md states the rules.
 *
 * Bytes that have arrived are *held*. Beyond a small allowance, a message is read only once it has a
 * *reservation* of its full size, so an admitted message can always complete.
 */

import { type ByteLimit, Carryover, currentBytes } from "../../lib/byte-limit.ts";
import type { Clock } from "../../lib/clock.ts";
import { KiB } from "../../lib/scales.ts";

/**
 * The largest message that needs no reservation, and the largest that a connection without an identity may
 * send.
 */
export const unreservedBytesMax = 64 * KiB;
/** The largest message that needs no reservation while its connection is throttled. */
export const throttledBytesMax = 1 * KiB;

/**
 * Fractions of the budget up to which reservations are granted. A connection's first reservation has the
 * higher limit, so one that reserves as much as it can still leaves capacity for the others.
 */
const reservedShares = { first: 3 / 8, further: 1 / 6 };
/**
 * Fractions of the budget for held bytes. Above `throttle` (counting only messages) senders need a
 * reservation for almost every message, and above `reject` a connection gets no more than its fair share.
 * Above the whole budget, connections are closed until `relieved` is reached.
 */
const heldShares = { throttle: 1 / 8, reject: 3 / 4, relieved: 7 / 8 };
/** Reservations, throttling and windows use at most this much of a larger budget. The rest is for streams. */
const messageBytesMax = 768 * KiB * KiB;
/** A connection whose messages hold no more than this is never throttled. */
const throttleExemptBytes = 16 * KiB;
/** The smallest fair share: one message that waits for its reservation, and a few calls. */
const shareBytesMin = 80 * KiB;

/** Reservations are checked at this interval while others wait. Progress is an eighth of the message. */
const checkIntervalMs = 250;
/**
 * A reservation is revoked for a waiting connection after this many checks without progress: `incomplete`
 * while its message arrives, `complete` once a handler has it, and `forSlow` if the waiting connection has
 * itself lost a reservation.
 */
const slowChecksMax = { incomplete: 2, complete: 5, forSlow: 40 };
/**
 * How long a cancelled request stays charged if its handler never reports that it has finished. Longer than a
 * request timeout.
 */
const abandonedMs = 10_000;

/**
 * Returns the largest initial HTTP/2 stream window, in bytes, for a budget of `maxBytes`. Half of the budget
 * holds 512 such windows, unless the budget is below 64 MiB.
 */
export function streamWindowBytesMax(maxBytes: number): number {
  return Math.max(unreservedBytesMax, 2 ** Math.floor(Math.log2(maxBytes / 1024)));
}

type BudgetClock = Pick<Clock, "after" | "nextIteration" | "monotonicMs">;

/** What one small request holds, such as a login or a health check. */
const smallRequestBytes = 16 * KiB;

/** What each connection may hold above the `reject` level while the budget is clogged. */
const cloggedShareBytes = 12 * KiB;

/** Lets a budget be exceeded while the process has the memory. */
export interface Overdraft {
  /** Whether a connection above its share may hold `bytes` more. */
  mayHold(bytes: number): boolean;
  /**
   * The held bytes that are no reason to close connections: all, those of one small request per connection,
   * or none.
   */
  tolerates(): "all" | "small" | "none";
}

/** The memory of one group of connections. */
export class RequestBudget {
  readonly #limit: ByteLimit;
  /** Of `heldBytes`. */
  readonly carryover: Carryover;
  readonly clock: BudgetClock;
  heldBytes = 0;
  /** The part of `heldBytes` that belongs to messages. */
  heldMessageBytes = 0;
  /**
   * The part of `heldBytes` that handlers hold for closed connections. Closing further connections does not
   * free it.
   */
  closedBytes = 0;
  /** The part of `heldBytes` within the first `smallRequestBytes` of each open account. */
  smallBytes = 0;
  reservedBytes = 0;
  /** The number of accounts that hold any bytes. */
  holders = 0;
  /** Open accounts, oldest first. */
  readonly accounts = new Set<RequestAccount>();
  readonly granted = new Set<MessageCharge>();
  /** Accounts with queued reservations, in round-robin order. */
  readonly #waiting = new Set<RequestAccount>();
  /** Reservations that made no progress before the last check, slowest last. */
  #slow: MessageCharge[] = [];
  #isGrantScheduled = false;
  #isCheckScheduled = false;
  #isReliefScheduled = false;
  readonly #overdraft: Overdraft | undefined;

  constructor(limit: ByteLimit, clock: BudgetClock, overdraft?: Overdraft) {
    this.#overdraft = overdraft;
    this.#limit = limit;
    this.carryover = new Carryover(limit);
    this.clock = clock;
  }

  get maxBytes(): number {
    return currentBytes(this.#limit);
  }

  /** The part of `maxBytes` from which the limits of messages are derived. */
  get messageBytes(): number {
    return Math.min(this.maxBytes, messageBytesMax);
  }

  get usedBytes(): number {
    return this.heldBytes + this.reservedBytes;
  }

  get hasWaiters(): boolean {
    return this.#waiting.size > 0;
  }

  /** The HTTP/2 connection window that each connection may have, in bytes. */
  get connectionWindowBytes(): number {
    return Math.max(
      unreservedBytesMax,
      Math.floor((this.messageBytes * heldShares.throttle) / this.accounts.size),
    );
  }

  /** Whether handlers hold so much for closed connections that only small requests are admitted. */
  get #isClogged(): boolean {
    return this.closedBytes > this.maxBytes / 4;
  }

  /** Whether `account` may hold `bytes` more. */
  mayHold(account: RequestAccount, bytes: number): boolean {
    const limitBytes = this.maxBytes * heldShares.reject;
    if (this.heldBytes + bytes <= limitBytes) return true;
    if (this.#isClogged) return account.heldBytes + bytes <= cloggedShareBytes;

    const shareBytes = Math.max(shareBytesMin, limitBytes / (this.holders + 1));
    if (account.heldBytes + bytes <= shareBytes) return true;
    return this.#overdraft?.mayHold(bytes) === true;
  }

  /** Whether `account` may reserve `bytes` now. */
  fits(account: RequestAccount, bytes: number): boolean {
    if (this.#isClogged && this.heldBytes > this.maxBytes * heldShares.reject) return false;

    // A single message fits whatever its size.
    if (this.reservedBytes === 0) return true;

    const share = account.reservedBytes === 0 ? reservedShares.first : reservedShares.further;
    return this.reservedBytes + bytes <= this.messageBytes * share;
  }

  /** The held bytes that count toward closing connections. */
  get #countedBytes(): number {
    const tolerated = this.#overdraft?.tolerates();
    if (tolerated === "all") return 0;

    const carriedBytes = this.carryover.update(this.heldBytes);
    return this.heldBytes - carriedBytes - this.closedBytes - (tolerated === "small" ? this.smallBytes : 0);
  }

  /**
   * Closes connections in the next event-loop iteration, or sooner if they keep adding. Call it when over the
   * limit.
   */
  relieveLater(): void {
    if (this.#countedBytes > this.maxBytes * 1.25) queueMicrotask(() => this.#relieve());
    if (this.#isReliefScheduled) return;
    this.#isReliefScheduled = true;
    this.clock.nextIteration(() => {
      this.#isReliefScheduled = false;
      this.#relieve();
    });
  }

  /**
   * Closes connections that hold at least half of the average. Those that have held the most for the longest
   * go first, so that a large request in passing is not chosen.
   */
  #relieve(): void {
    if (this.#countedBytes <= this.maxBytes) return;

    const sparedBytes = this.#overdraft?.tolerates() === "small" ? smallRequestBytes : 0;
    const bytesMin = Math.max(sparedBytes, this.maxBytes / this.holders / 2);
    const holders = [...this.accounts].filter(({ heldBytes }) => heldBytes >= bytesMin);

    const nowMs = this.clock.monotonicMs();
    for (const account of holders) account.staleSinceMs ??= nowMs;
    const weight = (account: RequestAccount) =>
      account.heldBytes * (nowMs - account.staleSinceMs! + checkIntervalMs);
    holders.sort((a, b) => weight(b) - weight(a));

    for (const account of holders) {
      const isRelieved = this.#countedBytes <= this.maxBytes * heldShares.relieved;
      if (isRelieved) continue;
      account.evict("the connection holds too much of the server's memory (see --memory-limit)");
    }
  }

  enqueue(account: RequestAccount): void {
    this.#waiting.add(account);
    this.grantLater();
    this.#checkLater();
  }

  /** Grants queued reservations in the next event-loop iteration. */
  grantLater(): void {
    if (this.#waiting.size === 0 || this.#isGrantScheduled) return;
    this.#isGrantScheduled = true;
    this.clock.nextIteration(() => {
      this.#isGrantScheduled = false;
      this.#grant();
    });
  }

  /**
   * Serves the waiting accounts round-robin. Set iteration revisits an account that is deleted and added
   * again.
   */
  #grant(): void {
    for (const account of this.#waiting) {
      const { next } = account;
      const fits = next === undefined || this.#makeFit(account, next.reservedBytes);
      if (!fits) {
        // Smaller messages must not overtake a connection's first reservation forever.
        const keepsItsTurn = account.reservedBytes === 0 && !account.isSlow && account.budget === this;
        if (keepsItsTurn) return;
        continue;
      }

      this.#waiting.delete(account);
      next?.grant();
      if (account.next !== undefined) this.#waiting.add(account);
    }
  }

  /** Whether `account` may reserve `bytes`, after revoking slow reservations if it has none. */
  #makeFit(account: RequestAccount, bytes: number): boolean {
    while (!account.budget.fits(account, bytes)) {
      const slowest = this.#slow.at(-1);
      if (slowest === undefined || account.reservedBytes > 0) return false;

      // A connection that has lost a reservation itself must wait longer before it takes another's.
      const isStillSlow = slowest.isGranted && slowest.slowChecks > 0;
      const isTooEarly = account.isSlow && slowest.slowChecks < slowChecksMax.forSlow;
      if (isStillSlow && isTooEarly) return false;

      this.#slow.pop();
      if (isStillSlow) slowest.revoke();
    }
    return true;
  }

  #checkLater(): void {
    if (this.#isCheckScheduled) return;
    this.#isCheckScheduled = true;
    this.clock.after(checkIntervalMs, () => {
      this.#isCheckScheduled = false;
      this.#slow = [...this.granted].filter((charge) => charge.checkIsSlow());
      this.#slow.sort((a, b) => a.slowChecks - b.slowChecks);
      this.#grant();
      if (this.#waiting.size > 0) this.#checkLater();
      else this.#slow = [];
    });
  }
}

export interface EvictableConnection {
  /** Closes the connection at once. */
  evict(reason: string): void;
}

/** One connection's use of a budget. */
export class RequestAccount {
  budget: RequestBudget;
  heldBytes = 0;
  reservedBytes = 0;
  /** Whether a reservation was revoked, and none has been used up since. */
  isSlow = false;
  /** When the budget first had to close connections after this one last freed anything. */
  staleSinceMs: number | undefined = undefined;
  /**
   * While above 0, the connection's complete messages keep their reservations: they wait for the server, not
   * for the client.
   */
  waitingRequests = 0;
  /** True until a request on the connection has shown an identity. */
  isAnonymous = false;
  isClosed = false;
  readonly queued = new Set<MessageCharge>();
  readonly #connection: EvictableConnection;
  #messageBytes = 0;
  #isThrottled = false;
  /** Set once a closed account no longer counts in its budget. */
  #isDetached = false;

  /** The caller must `close` the account. */
  constructor(budget: RequestBudget, connection: EvictableConnection) {
    this.#connection = connection;
    this.budget = budget;
    budget.accounts.add(this);
  }

  /** The first queued reservation. */
  get next(): MessageCharge | undefined {
    return this.queued.values().next().value;
  }

  /** While true, a stream may send only `throttledBytesMax` without a reservation. */
  get isThrottled(): boolean {
    if (this.#messageBytes === 0 && !this.#isThrottled) return false;
    // Throttling ends at a quarter of the limits, so that it does not flap.
    const factor = this.#isThrottled ? 1 / 4 : 1;
    const { budget } = this;
    this.#isThrottled =
      this.#messageBytes > throttleExemptBytes * factor &&
      budget.heldMessageBytes > budget.messageBytes * heldShares.throttle * factor;
    return this.#isThrottled;
  }

  /** Whether the connection may hold `bytes` more. */
  mayHold(bytes: number): boolean {
    return this.budget.mayHold(this, bytes);
  }

  /**
   * Charges `bytes` that the server already holds, or releases them if negative. See `MessageCharge` for
   * messages.
   */
  charge(bytes: number): void {
    if (this.isClosed) return;
    this.#change(bytes);
  }

  /** For `MessageCharge`. */
  chargeMessage(bytes: number): void {
    if (this.#isDetached) return;
    this.#messageBytes += bytes;
    this.budget.heldMessageBytes += bytes;
    if (this.isClosed) this.budget.closedBytes += bytes;
    this.#change(bytes);
  }

  #change(bytes: number): void {
    const { budget, heldBytes } = this;
    budget.carryover.update(budget.heldBytes);
    this.heldBytes += bytes;
    budget.heldBytes += bytes;

    if (!this.isClosed) {
      const smallBytesBefore = Math.min(heldBytes, smallRequestBytes);
      budget.smallBytes += Math.min(this.heldBytes, smallRequestBytes) - smallBytesBefore;
    }

    if (heldBytes === 0) budget.holders++;
    if (this.heldBytes === 0) budget.holders--;

    if (bytes < 0) this.staleSinceMs = undefined;
    else if (budget.heldBytes > budget.maxBytes) budget.relieveLater();
  }

  /** Moves the account and everything that it holds to another budget. */
  protected moveTo(budget: RequestBudget): void {
    const from = this.budget;
    const { heldBytes, reservedBytes } = this;

    this.#change(-heldBytes);
    from.accounts.delete(this);
    from.heldMessageBytes -= this.#messageBytes;
    from.reservedBytes -= reservedBytes;

    this.budget = budget;
    budget.accounts.add(this);
    budget.heldMessageBytes += this.#messageBytes;
    budget.reservedBytes += reservedBytes;
    this.#change(heldBytes);

    if (reservedBytes > 0) {
      for (const charge of from.granted) {
        if (charge.account !== this) continue;
        from.granted.delete(charge);
        budget.granted.add(charge);
      }
    }
    if (this.queued.size > 0) budget.enqueue(this);
  }

  evict(reason: string): void {
    this.close();
    this.#connection.evict(reason);
  }

  /**
   * Releases everything except messages, which stay charged until their handlers release them. Idempotent.
   */
  close(): void {
    if (this.isClosed) return;
    this.#change(this.#messageBytes - this.heldBytes);
    this.budget.smallBytes -= Math.min(this.heldBytes, smallRequestBytes);
    this.isClosed = true;
    this.queued.clear();
    this.budget.accounts.delete(this);
    this.budget.closedBytes += this.#messageBytes;
    if (this.#messageBytes === 0) return;
    this.budget.clock.after(abandonedMs, () => {
      this.chargeMessage(-this.#messageBytes);
      this.#isDetached = true;
    });
  }
}

/** The memory of one request message, from its first byte until it is freed. */
export class MessageCharge {
  readonly account: RequestAccount;
  /** The size of the requested or granted reservation; 0 if there is none. */
  reservedBytes = 0;
  isGranted = false;
  /** Bytes of the message that have arrived. The receiver updates it. */
  receivedBytes = 0;
  /** The number of checks since the last one that saw progress. */
  slowChecks = 0;
  #checkedBytes = 0;
  #bytes = 0;
  /** The part of `#bytes` that the reservation does not cover. */
  #heldBytes = 0;
  /** Undefined for a complete message. */
  readonly #onChange: (() => void) | undefined;

  /**
   * `onChange` is called when the reservation is granted after a wait, and when it is revoked and queued
   * again.
   */
  constructor(account: RequestAccount, onChange?: () => void) {
    this.account = account;
    this.#onChange = onChange;
  }

  /**
   * Charges a complete message that a handler is about to receive. Returns undefined if the connection has
   * used up its share. A message that needed a reservation keeps one, so that further senders wait for the
   * handler.
   */
  static forHandler(account: RequestAccount, bytes: number, isUrgent: boolean): MessageCharge | undefined {
    const charge = new MessageCharge(account);
    const { budget } = account;
    const isLarge = bytes > unreservedBytesMax || (bytes > 2 * throttledBytesMax && account.isThrottled);

    // The allowance covers the difference between a message's reservation and its charge.
    const limitBytes = budget.messageBytes * reservedShares.first + unreservedBytesMax;
    const canReserve = budget.reservedBytes === 0 || budget.reservedBytes + bytes <= limitBytes;
    if (isLarge && canReserve) {
      charge.reservedBytes = bytes;
      charge.#setGranted(true);
    }

    const isAdmitted = charge.isGranted || isUrgent || account.mayHold(bytes);
    if (!isAdmitted) return undefined;

    charge.set(bytes);
    return charge;
  }

  /** Records that the message takes `bytes` of memory. */
  set(bytes: number): void {
    this.#bytes = bytes;
    const heldBytes = this.isGranted ? Math.max(0, bytes - this.reservedBytes) : bytes;
    if (heldBytes === this.#heldBytes) return;
    this.account.chargeMessage(heldBytes - this.#heldBytes);
    this.#heldBytes = heldBytes;
  }

  /**
   * Whether the message holds unreserved bytes, and its connection more than its share. The request should
   * then fail.
   */
  get exceedsShare(): boolean {
    // A reservation does not include the objects that represent the message.
    const allowedBytes = this.isGranted ? this.reservedBytes / 4 : 0;
    return this.#heldBytes > allowedBytes && !this.account.mayHold(0);
  }

  /** Requests a reservation of `bytes`, which is granted at once (`isGranted`) or later (`onChange`). */
  reserve(bytes: number): void {
    const { account } = this;
    this.reservedBytes = bytes;
    const mayPass = !account.budget.hasWaiters || bytes <= unreservedBytesMax;
    if (mayPass && account.budget.fits(account, bytes)) this.#setGranted(true);
    else this.#enqueue();
  }

  #enqueue(): void {
    const { account } = this;
    if (account.isClosed) return;
    account.queued.add(this);
    account.budget.enqueue(account);
  }

  /** The message has been freed. Also releases or withdraws its reservation. Idempotent. */
  release(): void {
    this.set(0);
    if (this.reservedBytes === 0) return;
    const { account } = this;
    if (this.isGranted) {
      account.isSlow = false;
      this.#setGranted(false);
    }
    account.queued.delete(this);
    this.reservedBytes = 0;
    this.receivedBytes = 0;
    account.budget.grantLater();
  }

  /**
   * The call was cancelled, but its handler does not know that and holds `extraBytes` more until `release`.
   */
  abandon(extraBytes: number): void {
    this.set(this.#bytes + extraBytes);
    this.account.budget.clock.after(abandonedMs, () => this.release());
  }

  // ---- for the budget ----

  grant(): void {
    this.account.queued.delete(this);
    this.#setGranted(true);
    this.#onChange?.();
  }

  /** The message keeps the bytes that have arrived, and waits for another reservation if it is incomplete. */
  revoke(): void {
    this.#setGranted(false);
    this.account.isSlow = true;
    if (this.#onChange === undefined) return;
    this.#enqueue();
    this.#onChange();
  }

  checkIsSlow(): boolean {
    const isComplete = this.#onChange === undefined;
    this.slowChecks++;
    const hasProgress = this.receivedBytes - this.#checkedBytes >= this.reservedBytes / 8;
    if (isComplete ? this.account.waitingRequests > 0 : hasProgress) this.#restartChecks();
    return this.slowChecks >= (isComplete ? slowChecksMax.complete : slowChecksMax.incomplete);
  }

  #restartChecks(): void {
    this.#checkedBytes = this.receivedBytes;
    this.slowChecks = 0;
  }

  #setGranted(isGranted: boolean): void {
    const { account } = this;
    const { budget } = account;
    const bytes = isGranted ? this.reservedBytes : -this.reservedBytes;
    this.isGranted = isGranted;
    account.reservedBytes += bytes;
    budget.reservedBytes += bytes;
    if (isGranted) budget.granted.add(this);
    else budget.granted.delete(this);
    this.#restartChecks();
    this.set(this.#bytes);
  }
}
