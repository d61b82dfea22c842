/**
 * Server-wide budget for response bytes that clients have not read yet. It does not affect clients that keep
 * reading. Below the limit, a client may stall indefinitely. Above it, connections under their fair share
 * continue, only one large response is built at a time, and the oldest unread responses are dropped.
 */
import { AnswerRoom, type Reading, type RoomOwner } from "./answer-room.ts";
import type { Clock } from "./clock.ts";
import { forEachYielding, type YieldClock } from "./yielding-queue.ts";

const MiB = 1024 * 1024;

export interface AnswerLimits {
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
  readonly patienceMs: number;
}

export const defaultAnswerLimits: AnswerLimits = {
  connectionBytes: 16 * MiB,
  serverBytes: 256 * MiB,
  largeBytes: 1 * MiB,
  patienceMs: 10_000,
};

/** Fraction of its pending bytes that a client must read within `stallTimeoutMs`. */
const leastTaken = 1 / 8;

type AnswerClock = YieldClock & Pick<Clock, "after">;

export class AnswerMemory implements RoomOwner {
  readonly limits: AnswerLimits;
  usedBytes = 0;
  readonly #clock: AnswerClock;
  /**
   * Connections that hold responses, mapped to their `drainedBytes`. The longest-stalled connection is first.
   */
  readonly #rooms = new Map<AnswerRoom, number>();
  /** Connections with waiting calls, in the order in which they are served. */
  readonly #waiting = new Set<AnswerRoom>();
  /** Waiting connections that may have capacity again. */
  #ready = new Set<AnswerRoom>();
  /** The most recently added key of `#connections`. */
  #lastRoom: AnswerRoom | undefined;
  #isScheduled = false;
  /** The one read that may continue while the server limit is exceeded. */
  #exempt: Reading | undefined;
  #isLooking = false;

  constructor(clock: AnswerClock, limits: Partial<AnswerLimits> = {}) {
    this.#clock = clock;
    this.limits = { ...defaultAnswerLimits, ...limits };
  }

  /** Number of calls waiting for capacity. */
  get waitingCalls(): number {
    let count = 0;
    for (const room of this.#waiting) count += room.waitingCalls;
    return count;
  }

  open(): AnswerRoom {
    return new AnswerRoom(this);
  }

  hasRoom(heldBytes: number, reading: Reading | undefined): boolean {
    if (this.usedBytes <= this.limits.serverBytes) return true;
    if (heldBytes <= this.#share) return true;
    return reading !== undefined && reading === this.#exempt;
  }

  changed(room: AnswerRoom, bytes: number): void {
    const before = this.usedBytes;
    this.usedBytes += bytes;
    this.#sort(room);
    const { serverBytes } = this.limits;
    if (this.usedBytes > serverBytes) this.#lookLater();
    if (bytes >= 0 || this.#waiting.size === 0) return;
    if (before > serverBytes && this.usedBytes <= serverBytes) this.#serveLater(this.#waiting);
    else if (this.#waiting.has(room)) this.#serveLater([room]);
    else if (room === this.#exempt?.room) this.#serveLater([]);
  }

  #sort(room: AnswerRoom): void {
    const { heldBytes, goneBytes } = room;
    if (heldBytes === 0) {
      this.#rooms.delete(room);
      return;
    }
    if (this.#rooms.get(room) === goneBytes) return;
    // This runs for every frame, and moving an entry to the end of a Map is slow.
    if (room !== this.#lastRoom) this.#rooms.delete(room);
    this.#rooms.set(room, goneBytes);
    this.#lastRoom = room;
  }

  waits(room: AnswerRoom): void {
    this.#waiting.add(room);
    // Capacity may be available once this event-loop iteration's output has been written.
    this.#serveLater([room]);
    this.#lookLater();
  }

  /** Bytes that each connection may hold while the server limit is exceeded. */
  get #share(): number {
    return this.limits.serverBytes / Math.max(1, this.#rooms.size);
  }

  #serveLater(rooms: Iterable<AnswerRoom>): void {
    for (const room of rooms) this.#ready.add(room);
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
    for (const room of ready) {
      ready.delete(room);
      room.serve(isLate);
      this.#waiting.delete(room);
      if (room.waitingCalls > 0) this.#waiting.add(room);
      if (!isLate()) continue;
      this.#serveLater(room.waitingCalls > 0 ? [room, ...ready] : ready);
      return;
    }
  }

  #chooseExempt(): void {
    const { usedBytes, limits } = this;
    if (usedBytes <= limits.serverBytes) {
      this.#exempt = undefined;
      return;
    }
    const { room, isOver } = this.#exempt ?? {};
    if (room !== undefined && (isOver !== true || room.pendingBytes > this.#share)) return;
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

  #lookLater(): void {
    if (this.#isLooking) return;
    this.#isLooking = true;
    for (const room of this.#rooms.keys()) room.goneBytesSeen = room.goneBytes;
    this.#clock.after(this.limits.patienceMs, () => {
      this.#isLooking = false;
      this.#look();
      if (this.#waiting.size > 0 || this.usedBytes > this.limits.serverBytes) this.#lookLater();
    });
  }

  #look(): void {
    let excessBytes = this.usedBytes - this.#mostBytes();
    if (excessBytes <= 0) return;
    const share = this.#share;
    const unread: AnswerRoom[] = [];
    for (const room of this.#rooms.keys()) {
      const { pendingBytes, goneBytes, goneBytesSeen } = room;
      if (pendingBytes <= share || goneBytes - goneBytesSeen >= pendingBytes * leastTaken) continue;
      unread.push(room);
      // Some of these bytes may not be released immediately.
      excessBytes -= pendingBytes;
      if (excessBytes <= 0) break;
    }
    forEachYielding(unread, this.#clock, (room) => room.shed());
    this.#serveLater(this.#waiting);
  }

  /**
   * While no call is waiting, the largest connection is exempt from the limit, because a range response can
   * be of any size.
   */
  #mostBytes(): number {
    const { serverBytes } = this.limits;
    if (this.#waiting.size > 0) return serverBytes;
    let largest = 0;
    for (const room of this.#rooms.keys()) largest = Math.max(largest, room.heldBytes - room.unreadBytes);
    return serverBytes + largest;
  }
}
