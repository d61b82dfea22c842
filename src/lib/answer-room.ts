/**
 * What the answers of one connection take up until its client has read them: those that are on their way to the socket, and
 * those that are being read from the store. When that is too much, whoever would add to it waits here.
 *
 * One large answer at a time is not counted against the connection: a range may be as large as it wants. Small answers go
 * past large ones: whoever may add much gets a part of the room only, and the rest is there for those who add little.
 *
 * Streams that the client leaves unread wait individually, so their bytes count only against the server's limit.
 */

/** Something that waits to be sent. */
export interface PendingAnswer {
  /** Bytes of the answer that still have to be sent; 0 once the answer was sent or given up. */
  readonly pendingBytes: number;
}

/**
 * How full the room may be when a read begins, when another call begins, and when an open stream has an answer. Reads leave
 * space for calls that read little or nothing. Calls leave space for streams, since a late event or lease does harm.
 */
const shares = { read: 1 / 2, call: 3 / 4, stream: 1 };

/** Who waits to begin, or to say something on a stream. */
interface Waiter {
  readonly run: () => void;
}

/** What a room needs of the memory that it is a part of. */
export interface RoomOwner {
  readonly limits: {
    readonly connectionBytes: number;
    readonly serverBytes: number;
    readonly largeBytes: number;
  };
  /** Whether a room that keeps `heldBytes` may keep more. `reading` is the read that asks, if a read does. */
  hasRoom(heldBytes: number, reading: Reading | undefined): boolean;
  changed(room: AnswerRoom, bytes: number): void;
  /** Somebody in `room` waits. */
  waits(room: AnswerRoom): void;
}

export class AnswerRoom {
  /** Waits to be sent, large answers included. */
  pendingBytes = 0;
  /** The part of `pendingBytes` that belongs to streaming responses and waits for the reader of its own stream. */
  unreadBytes = 0;
  /** Was read, and is not on its way yet. */
  gatheredBytes = 0;
  /** Bytes of all answers that were sent or given up so far. */
  goneBytes = 0;
  /** As `goneBytes` was when its owner last looked. */
  goneBytesSeen = 0;
  /** Resets the streams that the client does not read. Set by the connection. */
  shed: () => void = () => {};
  readonly #owner: RoomOwner;
  /** Reads under way, the oldest first. */
  readonly #readings = new Set<Reading>();
  /** How many of the reads have paused until there is room. */
  #parked = 0;
  /** Calls that wait to begin, in order. */
  readonly #entrance = new Set<Waiter>();
  /** Streams that have something to say, in order. */
  readonly #streams = new Set<Waiter>();
  #large: PendingAnswer[] = [];

  constructor(owner: RoomOwner) {
    this.#owner = owner;
  }

  get heldBytes(): number {
    return this.pendingBytes + this.gatheredBytes;
  }

  /** Those who wait: to begin, or to go on. */
  get waitingCalls(): number {
    return this.#streams.size + this.#entrance.size + this.#parked;
  }

  /** Whether a call that comes now has to wait: there is no room, or others wait already. */
  get isCrowded(): boolean {
    return this.#entrance.size > 0 || !this.#fits(shares.call);
  }

  /** The same for a read. */
  get isCrowdedForReads(): boolean {
    return this.#parked > 0 || !this.#fits(shares.read);
  }

  /** Whether an answer on an open stream has to wait. It needs the least space, and so goes before calls and reads. */
  get isFull(): boolean {
    return !this.#fits(shares.stream);
  }

  /** Whether unread streams hold so much that each stops at its first unread byte instead of at its high-water mark. */
  get isBacklogged(): boolean {
    return this.unreadBytes > this.#owner.limits.connectionBytes / 2;
  }

  /** Whether the connection holds more than `bytes`, not counting unread streams and its largest response. */
  exceeds(bytes: number): boolean {
    return this.heldBytes > bytes && this.#countedBytes > bytes;
  }

  /** `bytes` more wait to be sent, or less if negative. */
  changePending(bytes: number): void {
    this.pendingBytes += bytes;
    if (bytes < 0) this.goneBytes -= bytes;
    this.#owner.changed(this, bytes);
  }

  changeGathered(bytes: number): void {
    this.gatheredBytes += bytes;
    this.#owner.changed(this, bytes);
  }

  /** An answer on its way that need not be counted, if it is the largest. */
  addLarge(answer: PendingAnswer): void {
    this.#large.push(answer);
  }

  /** A read begins, for a request of `requestBytes`. The caller has to call `end` of the result. */
  begin(requestBytes: number): Reading {
    const reading = new Reading(this, requestBytes);
    this.#readings.add(reading);
    this.changeGathered(requestBytes);
    return reading;
  }

  /** Runs `run` once the calls before it have started and there is capacity. The returned function cancels the wait. */
  waitFor(run: () => void): () => void {
    const waiter = { run };
    this.#entrance.add(waiter);
    this.#owner.waits(this);
    return () => this.#entrance.delete(waiter);
  }

  /** Runs `run` when a stream may answer again. The function returned takes the stream out of the line. */
  waitForStream(run: () => void): () => void {
    const waiter = { run };
    this.#streams.add(waiter);
    this.#owner.waits(this);
    return () => this.#streams.delete(waiter);
  }

  /** Lets waiting streams, calls and reads go on while there is room, until `isLate` says that the turn is used up. */
  serve(isLate: () => boolean): void {
    for (const waiter of this.#streams) {
      if (this.isFull) break;
      this.#streams.delete(waiter);
      waiter.run();
      if (isLate()) return;
    }
    for (const waiter of this.#entrance) {
      if (!this.#fits(shares.call)) break;
      this.#entrance.delete(waiter);
      waiter.run();
      if (isLate()) return;
    }
    this.#resumeOne();
  }

  /** Lets one read go on in each turn of the event loop, since nobody knows how much it will add. */
  #resumeOne(): void {
    if (this.#parked === 0) return;
    for (const reading of this.#readings) {
      if (!reading.isParked) continue;
      if (!this.mayGoOn(reading)) return;
      reading.resume();
      if (this.#parked > 0) this.#owner.waits(this);
      return;
    }
  }

  mayGoOn(reading: Reading): boolean {
    return this.#fits(shares.read, reading);
  }

  parked(): void {
    this.#parked++;
    this.#owner.waits(this);
  }

  resumed(): void {
    this.#parked--;
  }

  ended(reading: Reading): void {
    this.#readings.delete(reading);
    this.changeGathered(-reading.bytes);
  }

  /** Whether the connection would let the oldest read that waits here go on. */
  get firstParked(): Reading | undefined {
    for (const reading of this.#readings) {
      if (reading.isParked) return this.#connectionFits(shares.read, reading) ? reading : undefined;
    }
    return undefined;
  }

  #fits(share: number, reading?: Reading): boolean {
    if (!this.#connectionFits(share, reading)) return false;
    const isLarge = reading !== undefined && reading.bytes > this.#owner.limits.largeBytes;
    // At the server's limit unread streams stop reads and other streams, but calls only if they keep growing.
    const isSpared = share === shares.call && this.unreadBytes <= 1.5 * this.#owner.limits.serverBytes;
    const bytes = this.#countedBytes + (isSpared ? 0 : this.unreadBytes);
    return this.#owner.hasRoom(isLarge ? this.heldBytes : bytes, reading);
  }

  #connectionFits(share: number, reading?: Reading): boolean {
    const { connectionBytes } = this.#owner.limits;
    const limit = connectionBytes * share;
    if (!this.exceeds(limit)) return true;
    // Without a large one on its way the oldest that is being read takes its place.
    return (
      reading !== undefined &&
      reading === this.#exemptReading &&
      this.pendingBytes - this.unreadBytes <= connectionBytes
    );
  }

  /** Without unread streams and the one large response. */
  get #countedBytes(): number {
    return this.heldBytes - this.unreadBytes - (this.#exemptReading?.bytes ?? this.#largestPending());
  }

  /** The read that takes the place of a large answer. */
  get #exemptReading(): Reading | undefined {
    return this.#largestPending() > 0 ? undefined : this.#oldest;
  }

  get #oldest(): Reading | undefined {
    for (const reading of this.#readings) if (!reading.isIdle) return reading;
    return undefined;
  }

  #largestPending(): number {
    if (this.#large.length === 0) return 0;
    this.#large = this.#large.filter(({ pendingBytes }) => pendingBytes > 0);
    return this.#large.reduce((most, { pendingBytes }) => Math.max(most, pendingBytes), 0);
  }
}

/** One read under way, whose answer grows. */
export class Reading {
  readonly room: AnswerRoom;
  /** What it keeps: its request, and what it has read. */
  bytes: number;
  isOver = false;
  /** Set while a streaming read waits for its client. It must not keep the exemption from reads that could use it. */
  isIdle = false;
  #resume: (() => void) | undefined;

  constructor(room: AnswerRoom, requestBytes: number) {
    this.room = room;
    this.bytes = requestBytes;
  }

  get isParked(): boolean {
    return this.#resume !== undefined;
  }

  add(bytes: number): void {
    if (this.isOver) return;
    this.bytes += bytes;
    this.room.changeGathered(bytes);
  }

  mayGoOn(): boolean {
    return this.isOver || this.room.mayGoOn(this);
  }

  /** Calls `resume` once there is room, or this is over. */
  wait(resume: () => void): void {
    this.#resume = resume;
    this.room.parked();
  }

  resume(): void {
    const resume = this.#resume;
    if (resume === undefined) return;
    this.#resume = undefined;
    this.room.resumed();
    resume();
  }

  /** It is on its way to the socket, or nobody wants it. */
  end(): void {
    if (this.isOver) return;
    this.isOver = true;
    this.room.ended(this);
    this.resume();
  }
}
