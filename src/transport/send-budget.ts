/**
 * Server-wide budget for response bytes that clients have not read yet. It does not affect clients that keep
 * reading. Below the limit, a client may stall indefinitely. Above it, connections under their fair share
 * continue, only one large response is built at a time, and the oldest unread responses are dropped.
 */

import type { Clock } from "../lib/clock.ts";
import { forEachYielding, type YieldClock } from "../lib/yielding-queue.ts";
import { ConnectionSendBudget, type ParentBudget, type ReadReservation } from "./connection-send-budget.ts";

const MiB = 1024 * 1024;

export interface SendLimits {
  /** Maximum bytes buffered per connection, not counting its largest response. */
  readonly connectionBytes: number;
  /** Maximum bytes buffered across all connections. */
  readonly serverBytes: number;
  /** Responses above this size count as large. */
  readonly largeBytes: number;
  /**
   * While the server limit is exceeded, each client must read an eighth of its pending bytes within this
   * time.
   */
  readonly stallTimeoutMs: number;
}

export const defaultSendLimits: SendLimits = {
  connectionBytes: 16 * MiB,
  serverBytes: 256 * MiB,
  largeBytes: 1 * MiB,
  stallTimeoutMs: 10_000,
};

/** Fraction of its pending bytes that a client must read within `stallTimeoutMs`. */
const minReadFraction = 1 / 8;

type BudgetClock = YieldClock & Pick<Clock, "after">;

export class ServerSendBudget implements ParentBudget {
  readonly limits: SendLimits;
  usedBytes = 0;
  readonly #clock: BudgetClock;
  /**
   * Connections that hold responses, mapped to their `drainedBytes`. The longest-stalled connection is first.
   */
  readonly #connections = new Map<ConnectionSendBudget, number>();
  /** Connections with waiting calls, in the order in which they are served. */
  readonly #waiting = new Set<ConnectionSendBudget>();
  /** Waiting connections that may have capacity again. */
  #ready = new Set<ConnectionSendBudget>();
  /** The most recently added key of `#connections`. */
  #lastConnection: ConnectionSendBudget | undefined;
  #isScheduled = false;
  /** The one read that may continue while the server limit is exceeded. */
  #exempt: ReadReservation | undefined;
  #isStallCheckScheduled = false;

  constructor(clock: BudgetClock, limits: Partial<SendLimits> = {}) {
    this.#clock = clock;
    this.limits = { ...defaultSendLimits, ...limits };
  }

  /** Number of calls waiting for capacity. */
  get waitingCalls(): number {
    let count = 0;
    for (const budget of this.#waiting) count += budget.waitingCalls;
    return count;
  }

  open(): ConnectionSendBudget {
    return new ConnectionSendBudget(this);
  }

  hasCapacity(heldBytes: number, reservation: ReadReservation | undefined): boolean {
    if (this.usedBytes <= this.limits.serverBytes) return true;
    if (heldBytes <= this.#share) return true;
    return reservation !== undefined && reservation === this.#exempt;
  }

  changed(budget: ConnectionSendBudget, bytes: number): void {
    const before = this.usedBytes;
    this.usedBytes += bytes;
    this.#sort(budget);
    const { serverBytes } = this.limits;
    if (this.usedBytes > serverBytes) this.#scheduleStallCheck();
    if (bytes >= 0 || this.#waiting.size === 0) return;
    if (before > serverBytes && this.usedBytes <= serverBytes) this.#serveLater(this.#waiting);
    else if (this.#waiting.has(budget)) this.#serveLater([budget]);
    else if (budget === this.#exempt?.budget) this.#serveLater([]);
  }

  #sort(budget: ConnectionSendBudget): void {
    const { heldBytes, drainedBytes } = budget;
    if (heldBytes === 0) {
      this.#connections.delete(budget);
      return;
    }
    if (this.#connections.get(budget) === drainedBytes) return;
    // This runs for every frame, and moving an entry to the end of a Map is slow.
    if (budget !== this.#lastConnection) this.#connections.delete(budget);
    this.#connections.set(budget, drainedBytes);
    this.#lastConnection = budget;
  }

  notifyWaiting(budget: ConnectionSendBudget): void {
    this.#waiting.add(budget);
    // Capacity may be available once this event-loop iteration's output has been written.
    this.#serveLater([budget]);
    this.#scheduleStallCheck();
  }

  /** Bytes that each connection may hold while the server limit is exceeded. */
  get #share(): number {
    return this.limits.serverBytes / Math.max(1, this.#connections.size);
  }

  #serveLater(budgets: Iterable<ConnectionSendBudget>): void {
    for (const budget of budgets) this.#ready.add(budget);
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#clock.nextTurn(() => this.#serve());
  }

  #serve(): void {
    this.#isScheduled = false;
    const isLate = () => this.#clock.turnBudget.isOver();
    this.#chooseExempt();
    const ready = this.#ready;
    this.#ready = new Set();
    for (const budget of ready) {
      ready.delete(budget);
      budget.serve(isLate);
      this.#waiting.delete(budget);
      if (budget.waitingCalls > 0) this.#waiting.add(budget);
      if (!isLate()) continue;
      this.#serveLater(budget.waitingCalls > 0 ? [budget, ...ready] : ready);
      return;
    }
  }

  #chooseExempt(): void {
    const { usedBytes, limits } = this;
    if (usedBytes <= limits.serverBytes) {
      this.#exempt = undefined;
      return;
    }
    const { budget, isEnded } = this.#exempt ?? {};
    if (budget !== undefined && (isEnded !== true || budget.pendingBytes > this.#share)) return;
    this.#exempt = undefined;
    for (const waiting of this.#waiting) {
      const first = waiting.firstParked;
      if (first === undefined) continue;
      this.#exempt = first;
      this.#ready.add(waiting);
      return;
    }
  }

  // ---- stalled clients ----

  #scheduleStallCheck(): void {
    if (this.#isStallCheckScheduled) return;
    this.#isStallCheckScheduled = true;
    for (const budget of this.#connections.keys()) budget.drainedBytesAtCheck = budget.drainedBytes;
    this.#clock.after(this.limits.stallTimeoutMs, () => {
      this.#isStallCheckScheduled = false;
      this.#shedStalled();
      if (this.#waiting.size > 0 || this.usedBytes > this.limits.serverBytes) this.#scheduleStallCheck();
    });
  }

  #shedStalled(): void {
    let excessBytes = this.usedBytes - this.#effectiveLimitBytes();
    if (excessBytes <= 0) return;
    const share = this.#share;
    const unread: ConnectionSendBudget[] = [];
    for (const budget of this.#connections.keys()) {
      const { pendingBytes, drainedBytes, drainedBytesAtCheck } = budget;
      if (pendingBytes <= share || drainedBytes - drainedBytesAtCheck >= pendingBytes * minReadFraction)
        continue;
      unread.push(budget);
      // Some of these bytes may not be released immediately.
      excessBytes -= pendingBytes;
      if (excessBytes <= 0) break;
    }
    forEachYielding(unread, this.#clock, (budget) => budget.shed());
    this.#serveLater(this.#waiting);
  }

  /**
   * While no call is waiting, the largest connection is exempt from the limit, because a range response can
   * be of any size.
   */
  #effectiveLimitBytes(): number {
    const { serverBytes } = this.limits;
    if (this.#waiting.size > 0) return serverBytes;
    let largest = 0;
    for (const budget of this.#connections.keys())
      largest = Math.max(largest, budget.heldBytes - budget.unreadBytes);
    return serverBytes + largest;
  }
}
