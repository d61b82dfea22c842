/**
 * Per-connection budget for response bytes that the client has not read yet, whether queued for the socket or
 * still being read from the store. When the budget is exhausted, anything that would add to it waits here.
 *
 * One large response at a time is exempt, because a range response can be of any size. Small responses
 * overtake large ones: operations that may add many bytes can use only part of the budget, and the rest is
 * reserved for those that add few.
 *
 * Streams that the client leaves unread wait individually, so their bytes count only against the server
 * limit.
 */

/** A response that is queued for sending. */
export interface PendingResponse {
  /** Bytes still to be sent; 0 once the response has been sent or dropped. */
  readonly pendingBytes: number;
}

/**
 * Fraction of the budget up to which a read may start, another call may start, and an open stream may
 * respond. Reads leave capacity for calls that read little or nothing. Calls leave capacity for streams,
 * because a late watch event or lease renewal is harmful.
 */
const shares = { read: 1 / 2, call: 3 / 4, stream: 1 };

/** A call waiting to start, or a stream waiting to send. */
interface Waiter {
  readonly run: () => void;
}

/** The server-wide budget, as seen by a connection's budget. */
export interface ParentBudget {
  readonly limits: {
    readonly connectionBytes: number;
    readonly serverBytes: number;
    readonly largeBytes: number;
  };
  /**
   * Whether a connection that holds `heldBytes` may buffer more. `reservation` is set if the caller is a
   * read.
   */
  hasCapacity(heldBytes: number, reservation: ReadReservation | undefined): boolean;
  changed(budget: ConnectionSendBudget, bytes: number): void;
  /** Reports that a call or stream on `budget` is waiting. */
  notifyWaiting(budget: ConnectionSendBudget): void;
}

export class ConnectionSendBudget {
  /** Bytes queued for sending, including large responses. */
  pendingBytes = 0;
  /** The part of `pendingBytes` that belongs to streaming responses and waits for the reader of its own stream. */
  unreadBytes = 0;
  /** Bytes read from the store but not yet queued for sending. */
  reservedBytes = 0;
  /** Total bytes sent or dropped so far. */
  drainedBytes = 0;
  /** Value of `drainedBytes` at the start of the current stall check interval. */
  drainedBytesAtCheck = 0;
  /** Resets the streams that the client does not read. Set by the connection. */
  shed: () => void = () => {};
  readonly #owner: ParentBudget;
  /** Reads in progress, oldest first. */
  readonly #reservations = new Set<ReadReservation>();
  /** Number of reads paused until there is capacity. */
  #parked = 0;
  /** Calls waiting to start, in arrival order. */
  readonly #queuedCalls = new Set<Waiter>();
  /** Streams waiting to send, in arrival order. */
  readonly #streams = new Set<Waiter>();
  #large: PendingResponse[] = [];

  constructor(owner: ParentBudget) {
    this.#owner = owner;
  }

  get heldBytes(): number {
    return this.pendingBytes + this.reservedBytes;
  }

  /** Number of calls, streams and reads waiting to start or resume. */
  get waitingCalls(): number {
    return this.#streams.size + this.#queuedCalls.size + this.#parked;
  }

  /** Whether a new call must wait, because there is no capacity or other calls are already queued. */
  get isSaturated(): boolean {
    return this.#queuedCalls.size > 0 || !this.#fits(shares.call);
  }

  /** Like `isSaturated`, for a new read. */
  get isSaturatedForReads(): boolean {
    return this.#parked > 0 || !this.#fits(shares.read);
  }

  /**
   * Whether a response on an open stream must wait. Streams have the highest threshold, so they take priority
   * over calls and reads.
   */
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

  /** Adds `bytes` to the pending total. A negative value records bytes that were sent or dropped. */
  changePending(bytes: number): void {
    this.pendingBytes += bytes;
    if (bytes < 0) this.drainedBytes -= bytes;
    this.#owner.changed(this, bytes);
  }

  changeReserved(bytes: number): void {
    this.reservedBytes += bytes;
    this.#owner.changed(this, bytes);
  }

  /** Registers a large pending response. The largest one is exempt from the connection limit. */
  addLarge(response: PendingResponse): void {
    this.#large.push(response);
  }

  /** Starts a read for a request of `requestBytes`. The caller must call `end` on the result. */
  reserve(requestBytes: number): ReadReservation {
    const reservation = new ReadReservation(this, requestBytes);
    this.#reservations.add(reservation);
    this.changeReserved(requestBytes);
    return reservation;
  }

  /** Runs `run` once the calls before it have started and there is capacity. The returned function cancels the wait. */
  waitFor(run: () => void): () => void {
    const waiter = { run };
    this.#queuedCalls.add(waiter);
    this.#owner.notifyWaiting(this);
    return () => this.#queuedCalls.delete(waiter);
  }

  /** Runs `run` once a stream may send again. The returned function cancels the wait. */
  waitForStream(run: () => void): () => void {
    const waiter = { run };
    this.#streams.add(waiter);
    this.#owner.notifyWaiting(this);
    return () => this.#streams.delete(waiter);
  }

  /**
   * Resumes waiting streams, calls and reads while there is capacity, until `isLate` reports that the time
   * budget is used up.
   */
  serve(isLate: () => boolean): void {
    for (const waiter of this.#streams) {
      if (this.isFull) break;
      this.#streams.delete(waiter);
      waiter.run();
      if (isLate()) return;
    }
    for (const waiter of this.#queuedCalls) {
      if (!this.#fits(shares.call)) break;
      this.#queuedCalls.delete(waiter);
      waiter.run();
      if (isLate()) return;
    }
    this.#resumeOne();
  }

  /** Resumes one read per event-loop iteration, because the size of its result is unknown. */
  #resumeOne(): void {
    if (this.#parked === 0) return;
    for (const reservation of this.#reservations) {
      if (!reservation.isParked) continue;
      if (!this.canProceed(reservation)) return;
      reservation.resume();
      if (this.#parked > 0) this.#owner.notifyWaiting(this);
      return;
    }
  }

  canProceed(reservation: ReadReservation): boolean {
    return this.#fits(shares.read, reservation);
  }

  parked(): void {
    this.#parked++;
    this.#owner.notifyWaiting(this);
  }

  resumed(): void {
    this.#parked--;
  }

  ended(reservation: ReadReservation): void {
    this.#reservations.delete(reservation);
    this.changeReserved(-reservation.bytes);
  }

  /** The oldest paused read, if the connection limit would allow it to resume. */
  get firstParked(): ReadReservation | undefined {
    for (const reservation of this.#reservations) {
      if (reservation.isParked)
        return this.#connectionFits(shares.read, reservation) ? reservation : undefined;
    }
    return undefined;
  }

  #fits(share: number, reservation?: ReadReservation): boolean {
    if (!this.#connectionFits(share, reservation)) return false;
    const isLarge = reservation !== undefined && reservation.bytes > this.#owner.limits.largeBytes;
    // At the server's limit unread streams stop reads and other streams, but calls only if they keep growing.
    const ignoresUnread = share === shares.call && this.unreadBytes <= 1.5 * this.#owner.limits.serverBytes;
    const bytes = this.#countedBytes + (ignoresUnread ? 0 : this.unreadBytes);
    return this.#owner.hasCapacity(isLarge ? this.heldBytes : bytes, reservation);
  }

  #connectionFits(share: number, reservation?: ReadReservation): boolean {
    const { connectionBytes } = this.#owner.limits;
    const limit = connectionBytes * share;
    if (!this.exceeds(limit)) return true;
    // If no large response is pending, the oldest active read gets the exemption.
    return (
      reservation !== undefined &&
      reservation === this.#exemptReservation &&
      this.pendingBytes - this.unreadBytes <= connectionBytes
    );
  }

  /** Held bytes, excluding unread streams and the one exempt response. */
  get #countedBytes(): number {
    return this.heldBytes - this.unreadBytes - (this.#exemptReservation?.bytes ?? this.#largestPending());
  }

  /** The read that is exempt while no large response is pending. */
  get #exemptReservation(): ReadReservation | undefined {
    return this.#largestPending() > 0 ? undefined : this.#oldest;
  }

  get #oldest(): ReadReservation | undefined {
    for (const reservation of this.#reservations) if (!reservation.isIdle) return reservation;
    return undefined;
  }

  #largestPending(): number {
    if (this.#large.length === 0) return 0;
    this.#large = this.#large.filter(({ pendingBytes }) => pendingBytes > 0);
    return this.#large.reduce((max, { pendingBytes }) => Math.max(max, pendingBytes), 0);
  }
}

/** Accounts for the growing response of one read in progress. */
export class ReadReservation {
  readonly budget: ConnectionSendBudget;
  /** Size of the request plus the data read so far. */
  bytes: number;
  isEnded = false;
  /**
   * Set while a streaming read waits for its client, so that the exemption passes to a read that can use it.
   */
  isIdle = false;
  #resume: (() => void) | undefined;

  constructor(budget: ConnectionSendBudget, requestBytes: number) {
    this.budget = budget;
    this.bytes = requestBytes;
  }

  get isParked(): boolean {
    return this.#resume !== undefined;
  }

  add(bytes: number): void {
    if (this.isEnded) return;
    this.bytes += bytes;
    this.budget.changeReserved(bytes);
  }

  canProceed(): boolean {
    return this.isEnded || this.budget.canProceed(this);
  }

  /** Calls `resume` once there is capacity or the reservation has ended. */
  wait(resume: () => void): void {
    this.#resume = resume;
    this.budget.parked();
  }

  resume(): void {
    const resume = this.#resume;
    if (resume === undefined) return;
    this.#resume = undefined;
    this.budget.resumed();
    resume();
  }

  /** Releases the reservation, because the response has been queued for sending or the call was cancelled. */
  end(): void {
    if (this.isEnded) return;
    this.isEnded = true;
    this.budget.ended(this);
    this.resume();
  }
}
