/**
 * What all answers together take up until they are read. Clients that read never notice it. Past the limit a connection
 * that keeps less than its share goes on, one large answer at a time is made, and of what is not being read the oldest is
 * given up. Up to the limit a client may stand still for as long as it likes.
 */
import { AnswerRoom, type Reading, type RoomOwner } from "./answer-room.ts";
import type { Clock } from "./clock.ts";
import { forEachYielding, type YieldClock } from "./yielding-queue.ts";

const MiB = 1024 * 1024;

export interface AnswerLimits {
  /** The most bytes that the answers of one connection may take up, its largest answer not counted. */
  readonly connectionBytes: number;
  /** The most bytes that the answers of all connections may take up. */
  readonly serverBytes: number;
  /** An answer of more bytes is a large one. */
  readonly largeBytes: number;
  /** While the server's limit is passed, each client has to read an eighth of its waiting answers in this time. */
  readonly patienceMs: number;
}

export const defaultAnswerLimits: AnswerLimits = {
  connectionBytes: 16 * MiB,
  serverBytes: 256 * MiB,
  largeBytes: 1 * MiB,
  patienceMs: 10_000,
};

/** The part of its waiting answers that a client has to read in `patienceMs`. */
const leastTaken = 1 / 8;

type AnswerClock = YieldClock & Pick<Clock, "after">;

export class AnswerMemory implements RoomOwner {
  readonly limits: AnswerLimits;
  usedBytes = 0;
  readonly #clock: AnswerClock;
  /** The rooms that keep answers, with their `goneBytes`. The room whose client has read nothing for longest is first. */
  readonly #rooms = new Map<AnswerRoom, number>();
  /** The rooms in which somebody waits. The first is served first. */
  readonly #waiting = new Set<AnswerRoom>();
  /** The waiting rooms in which there may be space again. */
  #ready = new Set<AnswerRoom>();
  /** The most recently added key of `#rooms`. */
  #lastRoom: AnswerRoom | undefined;
  #isScheduled = false;
  /** The one read that goes on although too much is kept. */
  #exempt: Reading | undefined;
  #isLooking = false;

  constructor(clock: AnswerClock, limits: Partial<AnswerLimits> = {}) {
    this.#clock = clock;
    this.limits = { ...defaultAnswerLimits, ...limits };
  }

  /** Those who wait for room. */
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
    // Room may be there again when all that is to be said in this turn was said.
    this.#serveLater([room]);
    this.#lookLater();
  }

  /** What a connection may keep when all together keep too much. */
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

  // ---- those who do not read ----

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
      // Some of it may only be free in a moment.
      excessBytes -= pendingBytes;
      if (excessBytes <= 0) break;
    }
    forEachYielding(unread, this.#clock, (room) => room.shed());
    this.#serveLater(this.#waiting);
  }

  /** While nobody waits, one connection may keep what it wants besides: a range may be of any size. */
  #mostBytes(): number {
    const { serverBytes } = this.limits;
    if (this.#waiting.size > 0) return serverBytes;
    let largest = 0;
    for (const room of this.#rooms.keys()) largest = Math.max(largest, room.heldBytes - room.unreadBytes);
    return serverBytes + largest;
  }
}
