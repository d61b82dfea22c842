/**
 * The send budget limits the response bytes that clients have not read yet. Each connection has a limit of
 * its own (connection-send-budget.ts). This file has the server limit, which all share. Below it, nothing
 * waits here. Above it:
 *
 * 1. A connection that holds more than an equal *share* of the limit waits.
 * 2. Above a *ceiling*, which is a multiple of the limit, producers of large messages wait whatever their
 *    share.
 * 3. One read at a time has the *turn*, and ignores both rules. Otherwise a range that exceeds the limit
 *    would never complete.
 * 4. Memory is taken back from clients that read slowly: see `#reclaim`.
 *
 * A *producer* is whatever adds bytes: a new "call", a "read" from the store, a small "message" on an open
 * stream, a watcher's "replay" of history, or the next "batch" of a response that is sent as its client
 * reads. The last two and reads have ceilings. *Pending* bytes are queued for sending. *Held* bytes also
 * include what reads have collected for responses that are not queued yet. A client is *slow* while it does
 * not read half of its pending bytes, and *stalled* while it does not read a sixteenth.
 */

import { type ByteLimit, Carryover, currentBytes } from "../../lib/byte-limit.ts";
import type { Clock } from "../../lib/clock.ts";
import { MiB } from "../../lib/scales.ts";
import { forEachYielding, type YieldClock } from "../../lib/yielding-queue.ts";
import { ClientProgress, checkIntervalMs } from "./client-progress.ts";
import {
  ConnectionSendBudget,
  largeResponseBytes,
  type Producer,
  type SendingConnection,
} from "./connection-send-budget.ts";
import type { ReadReservation } from "./read-reservation.ts";

/** Why `abortUnread` closes a connection that has no unread stream left to reset. */
export const notReadingReason = "client is not reading responses and the server send budget is exhausted";

export interface SendLimits {
  /** Maximum bytes buffered per connection, apart from its largest response. */
  readonly connectionBytes: ByteLimit;
  /** Maximum bytes buffered across all connections. */
  readonly serverBytes: ByteLimit;
  /**
   * A read above this size counts against its connection's share, even if it is that connection's largest
   * response.
   */
  readonly largeReadBytes: number;
  /** A read loses the turn once its client has been slow for this long. */
  readonly turnTimeoutMs: number;
  /**
   * The responses of a client above its share are aborted once it has been stalled for this long, or only
   * slow if they fill half of the limit. Until then they count toward the ceilings, so other clients' large
   * reads may have to take turns for as long.
   */
  readonly stallTimeoutMs: number;
}

const defaultLimits: SendLimits = {
  connectionBytes: 16 * MiB,
  serverBytes: 256 * MiB,
  largeReadBytes: largeResponseBytes,
  turnTimeoutMs: 5_000,
  stallTimeoutMs: 5_000,
};

/**
 * In multiples of the server limit. Shares shrink as connections arrive, so those granted earlier can add up
 * to more than the limit.
 */
const ceilings = { replay: 1, read: 1.25, batch: 1.75 };

/**
 * Memory is taken back only from a client that has been slow for this long, because reading a response again
 * costs CPU time.
 */
const slowMsMin = 100;

/** The read that has the turn, and the budget of its connection. */
interface Turn {
  readonly read: ReadReservation;
  readonly budget: ConnectionSendBudget;
}

type BudgetClock = YieldClock & Pick<Clock, "after">;

export class ServerSendBudget {
  readonly limits: SendLimits;
  /** The sum of the connections' held bytes. */
  usedBytes = 0;
  /** The part of `usedBytes` that waits for clients to read it. */
  pendingBytes = 0;
  readonly #clock: BudgetClock;
  /** Connections that hold any bytes. */
  readonly #holders = new Set<ConnectionSendBudget>();
  /** Of the holders, while the server limit is exceeded. */
  readonly #progress = new Map<ConnectionSendBudget, ClientProgress>();
  /** Connections with waiting producers, in the order in which they get the turn. */
  readonly #waiting = new Set<ConnectionSendBudget>();
  /** Waiting connections that may have capacity again. */
  #ready = new Set<ConnectionSendBudget>();
  #turn: Turn | undefined;
  /**
   * The one slow connection whose pending bytes do not count against the others, because a response can be of
   * any size.
   */
  #uncounted: ConnectionSendBudget | undefined;
  /** Of `pendingBytes`. It does not count either. */
  readonly #carryover: Carryover;
  #isServeScheduled = false;
  #isCheckScheduled = false;

  constructor(clock: BudgetClock, limits: Partial<SendLimits> = {}) {
    this.#clock = clock;
    this.limits = { ...defaultLimits, ...limits };
    this.#carryover = new Carryover(this.limits.serverBytes);
  }

  /** The current limit of all connections together. */
  get serverBytes(): number {
    return currentBytes(this.limits.serverBytes);
  }

  /** The current limit of each connection. */
  get connectionBytes(): number {
    return currentBytes(this.limits.connectionBytes);
  }

  open(connection: SendingConnection): ConnectionSendBudget {
    return new ConnectionSendBudget(this, connection);
  }

  /** Number of calls waiting for capacity. */
  get waitingCalls(): number {
    let count = 0;
    for (const budget of this.#waiting) count += budget.waitingCalls;
    return count;
  }

  get isOverLimit(): boolean {
    return this.usedBytes - this.#uncountedBytes > this.serverBytes;
  }

  get #uncountedBytes(): number {
    const carriedBytes = this.#carryover.update(this.pendingBytes);
    return Math.max(carriedBytes, this.#uncounted?.pendingBytes ?? 0);
  }

  get #shareBytes(): number {
    return this.serverBytes / Math.max(1, this.#holders.size);
  }

  // ---- who may add bytes ----

  /** Rule 1, for a connection of which `bytes` count. */
  isWithinShare(budget: ConnectionSendBudget, bytes: number): boolean {
    // The uncounted connection does count against itself.
    const isOver = budget === this.#uncounted ? this.usedBytes > this.serverBytes : this.isOverLimit;
    return !isOver || bytes <= this.#shareBytes;
  }

  /** Rule 2. */
  isAboveCeiling(producer: Producer): boolean {
    const { serverBytes } = this;
    if (this.usedBytes <= serverBytes || producer === "call" || producer === "message") return false;

    // Paused reads block only other reads. They free nothing until the responses that are being sent have
    // left.
    const part = producer === "read" ? "heldBytes" : "pendingBytes";
    const totalBytes = producer === "read" ? this.usedBytes : this.pendingBytes;

    const withTurn = this.#turn?.budget;
    const turnBytes = withTurn === undefined || withTurn === this.#uncounted ? 0 : withTurn[part];
    return totalBytes - this.#uncountedBytes - turnBytes > serverBytes * ceilings[producer];
  }

  /** Rule 3. */
  hasTurn(read: ReadReservation): boolean {
    return read === this.#turn?.read;
  }

  // ---- waking producers ----

  /** Records that the held bytes of `budget` changed by `bytes`. */
  changed(budget: ConnectionSendBudget, bytes: number): void {
    this.usedBytes += bytes;
    if (budget.heldBytes === 0) {
      this.#holders.delete(budget);
      this.#progress.delete(budget);
    } else if (bytes > 0) {
      this.#holders.add(budget);
    }

    if (budget === this.#uncounted && budget.pendingBytes <= this.#shareBytes) this.#uncounted = undefined;
    if (this.isOverLimit) this.#checkLater();
    if (bytes < 0 && this.#waiting.size > 0) this.#wakeAfterRelease(budget, -bytes);
  }

  /** Schedules the connections that may have capacity because `budget` has released bytes. */
  #wakeAfterRelease(budget: ConnectionSendBudget, releasedBytes: number): void {
    const { serverBytes } = this;
    const afterBytes = this.usedBytes - this.#uncountedBytes;
    const beforeBytes = afterBytes + releasedBytes;
    const crossed = (limitBytes: number) => beforeBytes > limitBytes && afterBytes <= limitBytes;

    if (crossed(serverBytes) || crossed(serverBytes * ceilings.read)) {
      this.#serveLater(this.#waiting);
    } else if (this.#waiting.has(budget)) {
      this.#serveLater([budget]);
    } else if (budget === this.#turn?.budget) {
      // The turn may pass to another read, whose connection `#serve` then finds.
      this.#serveLater([]);
    }
  }

  /** Records that a producer of `budget` is waiting. */
  notifyWaiting(budget: ConnectionSendBudget): void {
    this.#waiting.add(budget);
    // Capacity may be available once this event-loop iteration's output has been written.
    this.#serveLater([budget]);
  }

  #serveLater(budgets: Iterable<ConnectionSendBudget>): void {
    for (const budget of budgets) this.#ready.add(budget);
    if (this.#isServeScheduled) return;
    this.#isServeScheduled = true;
    this.#clock.nextIteration(() => this.#serve());
  }

  #serve(): void {
    this.#isServeScheduled = false;
    const isLate = () => this.#clock.iterationBudget.isOver();

    // Also below the limit. A read that lost the turn there would wait behind all others once they have
    // filled the budget again, and so on at every dip.
    this.#turn = this.#nextTurn();

    const ready = this.#ready;
    this.#ready = new Set();
    for (const budget of ready) {
      ready.delete(budget);
      const mustYield = budget.serve(isLate);
      if (budget.waitingCalls === 0) this.#waiting.delete(budget);
      if (!mustYield) continue;

      // Those that have not been served go first in the next iteration.
      this.#ready = new Set([...ready, ...this.#ready]);
      this.#serveLater(budget.waitingCalls > 0 ? [budget] : []);
      return;
    }
  }

  // ---- the turn ----

  /** Returns the read that has the turn from now on, and schedules its connection. */
  #nextTurn(): Turn | undefined {
    const current = this.#turn;

    // A connection resumes its reads oldest first. If a later one kept the turn, they would wait for each
    // other forever.
    if (current?.read.isPaused === true && current.budget.nextRead !== undefined) {
      this.#ready.add(current.budget);
      return { read: current.budget.nextRead, budget: current.budget };
    }
    if (current !== undefined && !this.#isTurnOver(current)) return current;

    for (const budget of this.#waiting) {
      const read = budget === this.#uncounted ? undefined : budget.nextRead;
      if (read === undefined) continue;

      this.#waiting.delete(budget);
      this.#waiting.add(budget);
      this.#ready.add(budget);
      return { read, budget };
    }
    return undefined;
  }

  #isTurnOver({ read, budget }: Turn): boolean {
    // An idle read waits for its client, and a paused one for this budget.
    const { bytes, isEnded, isIdle, isPaused } = read;
    const isRunning = !isEnded && !isIdle && !isPaused;
    if (isRunning) return false;

    // The other reads do not wait for a slow client.
    const { serverBytes } = this;
    const { turnTimeoutMs } = this.limits;
    const slowMs = this.#progress.get(budget)?.slowMs ?? 0;
    if (budget === this.#uncounted || slowMs >= turnTimeoutMs) return true;

    // Nor do they wait for a response to be sent, as long as there is memory for another.
    const hasCapacity = this.pendingBytes - this.#uncountedBytes <= serverBytes * ceilings.batch;
    if (isEnded && hasCapacity) return true;

    const remainingBytes = budget.pendingBytes + (isEnded ? 0 : bytes);
    return remainingBytes <= this.#shareBytes;
  }

  // ---- slow clients ----

  #checkLater(): void {
    if (this.#isCheckScheduled) return;
    this.#isCheckScheduled = true;
    this.#clock.after(checkIntervalMs, () => this.#check());
  }

  /** Measures the clients' progress, and repeats for as long as the server limit is exceeded. */
  #check(): void {
    this.#isCheckScheduled = false;
    if (this.isOverLimit) {
      for (const budget of this.#holders) {
        if (!this.#progress.has(budget)) this.#progress.set(budget, new ClientProgress());
        this.#progress.get(budget)!.check(budget);
      }
      this.#reclaim();
      this.#checkLater();
    } else {
      this.#progress.clear();
    }
    this.#serveLater(this.#waiting);
  }

  /**
   * Rule 4. Takes memory back from the slow clients above their share, by the mildest means that suffices.
   */
  #reclaim(): void {
    const { serverBytes } = this;
    const { stallTimeoutMs } = this.limits;
    const isHuge = ({ pendingBytes }: ConnectionSendBudget) => pendingBytes > serverBytes / 2;
    const slow = [...this.#progress].filter(
      ([budget, { slowMs }]) => slowMs >= slowMsMin && budget.pendingBytes > this.#shareBytes,
    );

    // First, free the responses that can be read from the store again.
    for (const [budget] of slow) budget.connection.discardRereadable();

    // Second, stop counting one huge backlog against the other connections.
    slow.sort(([a], [b]) => b.pendingBytes - a.pendingBytes);
    const largest = slow[0]?.[0];
    if (largest !== undefined && isHuge(largest)) this.#uncounted ??= largest;

    // Last, abort responses, the largest backlog first, until the rest is within the limit.
    let excessBytes = this.pendingBytes - this.#uncountedBytes - serverBytes;
    const aborted: SendingConnection[] = [];
    for (const [budget, { slowMs, stalledMs }] of slow) {
      // A slow client keeps a backlog of ordinary size for as long as it reads at all.
      const overdueMs = isHuge(budget) ? slowMs : stalledMs;
      if (excessBytes <= 0 || budget === this.#uncounted || overdueMs < stallTimeoutMs) continue;

      aborted.push(budget.connection);
      // An abort resets only the unread streams. If the rest of these bytes remain, a later check aborts
      // again, which closes the connection.
      excessBytes -= budget.pendingBytes;
    }
    forEachYielding(aborted, this.#clock, (connection) => connection.abortUnread());
  }
}
