/**
 * One connection's part of the send budget: the response bytes that it holds, and the producers that wait to
 * add more.
 *
 * Large producers wait at a lower level than small ones, so that puts and watch events overtake large ranges.
 * A response can be of any size, so the connection's largest one is *uncounted*: it does not count against
 * the connection's limit. Nor do the streams that the client has left unread, each of which waits alone.
 * send-budget.ts has the limit that all connections share.
 */
import { ReadReservation, smallReadBytes } from "./read-reservation.ts";

/** A queued response is left uncounted only if it exceeds this size. */
export const largeResponseBytes = 1024 * 1024;

/**
 * What adds bytes to the budget: a new `call`, a `read` from the store, a new event or another small
 * `message` on an open stream, a watcher's `replay` of history, or the next `batch` of a response that is
 * sent as its client reads.
 */
export type Producer = "call" | "read" | "message" | "replay" | "batch";

/** The fraction of the connection limit above which each producer waits. */
const levels: Record<Producer, number> = { read: 1 / 2, call: 3 / 4, message: 1, replay: 1, batch: 1 };

/**
 * New calls ignore a connection's unread streams up to this multiple of the server limit. Each new stream may
 * queue its first batch without waiting, so without a bound one connection could fill the memory.
 */
const ignoredUnreadFactorMax = 1.5;

/** A response that is queued for sending. */
export interface PendingResponse {
  /** Bytes still to be sent; 0 once the response has been sent or dropped. */
  readonly pendingBytes: number;
}

/** How memory is taken back from a connection whose client does not keep up. */
export interface SendingConnection {
  /** Frees the queued responses that can be read from the store again. The client notices nothing. */
  discardRereadable(): void;
  /** Resets the streams that the client does not read, or closes the connection. */
  abortUnread(): void;
}

/** The part of the `ServerSendBudget` that a connection uses. */
interface SharedBudget {
  readonly connectionBytes: number;
  readonly serverBytes: number;
  readonly limits: { readonly largeReadBytes: number };
  readonly usedBytes: number;
  readonly isOverLimit: boolean;
  pendingBytes: number;
  isWithinShare(budget: ConnectionSendBudget, bytes: number): boolean;
  isAboveCeiling(producer: Producer): boolean;
  hasTurn(read: ReadReservation): boolean;
  changed(budget: ConnectionSendBudget, bytes: number): void;
  notifyWaiting(budget: ConnectionSendBudget): void;
}

/** Reads wait in their `ReadReservation` instead. */
type QueuedProducer = Exclude<Producer, "read">;
type Waiters = Set<{ readonly run: () => void; readonly producer: QueuedProducer }>;

export class ConnectionSendBudget {
  readonly connection: SendingConnection;
  /** Bytes queued for sending. */
  pendingBytes = 0;
  /** The part of `pendingBytes` that belongs to streaming responses whose client has not read that stream. */
  unreadBytes = 0;
  /**
   * The part of `unreadBytes` that the server has yet to convert for an HTTP client, which therefore cannot
   * read them.
   */
  unconvertedBytes = 0;
  /** Total bytes sent or dropped so far. */
  drainedBytes = 0;
  /** Charged reads, oldest first. They add and remove themselves. */
  readonly reads = new Set<ReadReservation>();
  readonly #server: SharedBudget;
  /** Sum of the bytes of `reads`. */
  #reservedBytes = 0;
  #pausedReads = 0;
  readonly #calls: Waiters = new Set();
  readonly #streams: Waiters = new Set();
  /** The queued responses above `largeResponseBytes`. */
  #large: PendingResponse[] = [];
  /** Set while another budget than the server's is charged: see `chargeTo`. */
  #chargeElsewhere: ((bytes: number) => void) | undefined = undefined;

  constructor(server: SharedBudget, connection: SendingConnection) {
    this.#server = server;
    this.connection = connection;
  }

  /** Bytes queued for sending, and bytes that reads have collected for their responses. */
  get heldBytes(): number {
    return this.pendingBytes + this.#reservedBytes;
  }

  /** Number of calls, streams and reads waiting to start or resume. */
  get waitingCalls(): number {
    return this.#streams.size + this.#calls.size + this.#pausedReads;
  }

  /** Whether a new read must wait, for capacity or behind paused reads. */
  get readMustWait(): boolean {
    return this.#pausedReads > 0 || !this.allows("read");
  }

  /** Whether a new call must wait, for capacity or behind waiting calls. */
  get callMustWait(): boolean {
    // A connection that holds nothing is within every limit.
    return this.#calls.size > 0 || (this.heldBytes > 0 && !this.allows("call"));
  }

  /** A response above this size is not kept in memory if it can be read again instead. */
  get keptBytesMax(): number {
    return this.#server.serverBytes;
  }

  /** Bytes that all connections have queued for sending. */
  get serverPendingBytes(): number {
    return this.#server.pendingBytes;
  }

  get isServerOverLimit(): boolean {
    return this.#server.isOverLimit;
  }

  /**
   * A read up to this size overtakes those that wait. Above the server limit it is less, because every
   * connection may hold one.
   */
  get overtakingBytesMax(): number {
    return this.isServerOverLimit ? smallReadBytes / 4 : smallReadBytes;
  }

  /** Whether so little of both limits is in use that a stream may queue more than its high-water mark. */
  get isNearlyEmpty(): boolean {
    const { connectionBytes, serverBytes } = this.#server;
    return this.heldBytes < connectionBytes / 4 && this.#server.usedBytes < serverBytes / 8;
  }

  /**
   * Whether unread streams hold so much that each stops at its first unread byte instead of at its high-water
   * mark.
   */
  get isBacklogged(): boolean {
    return this.unreadBytes > this.#server.connectionBytes / 2;
  }

  /** The oldest paused read, if the connection limit allows it to resume. */
  get nextRead(): ReadReservation | undefined {
    if (this.#pausedReads === 0) return undefined;
    for (const read of this.reads) {
      if (read.isPaused) return this.#isWithinOwnLimit("read", read) ? read : undefined;
    }
    return undefined;
  }

  /** Whether both limits let `producer` add bytes. `read` is its reservation, if it is a charged read. */
  allows(producer: Producer, read?: ReadReservation): boolean {
    if (!this.#isWithinOwnLimit(producer, read)) return false;

    const server = this.#server;
    if (read !== undefined && server.hasTurn(read)) return true;
    return !server.isAboveCeiling(producer) && server.isWithinShare(this, this.#shareBytes(producer, read));
  }

  #isWithinOwnLimit(producer: Producer, read: ReadReservation | undefined): boolean {
    const { connectionBytes } = this.#server;
    const limitBytes = connectionBytes * levels[producer];
    if (this.heldBytes <= limitBytes || this.#countedBytes <= limitBytes) return true;

    const isUncounted = read !== undefined && read === this.#uncounted;
    return isUncounted && this.pendingBytes - this.unreadBytes <= connectionBytes;
  }

  /** The bytes that count against the connection's share of the server limit, when `producer` asks. */
  #shareBytes(producer: Producer, read: ReadReservation | undefined): number {
    const { serverBytes } = this.#server;
    const { largeReadBytes } = this.#server.limits;

    // Otherwise each connection could complete one read of any size.
    const isLargeRead = read !== undefined && read.bytes > largeReadBytes;
    if (isLargeRead) return this.heldBytes;

    // A client that has stopped reading its watches may still put and get.
    const ignoresUnread = producer === "call" && this.unreadBytes <= serverBytes * ignoredUnreadFactorMax;
    return ignoresUnread ? this.#countedBytes : this.#countedBytes + this.unreadBytes;
  }

  get #countedBytes(): number {
    const uncounted = this.#uncounted;
    const uncountedBytes = uncounted instanceof ReadReservation ? uncounted.bytes : uncounted?.pendingBytes;
    return this.heldBytes - this.unreadBytes - (uncountedBytes ?? 0);
  }

  /** The largest of the large queued responses or, if there is none, the oldest read that is not idle. */
  get #uncounted(): PendingResponse | ReadReservation | undefined {
    if (this.#large.length > 0) this.#large = this.#large.filter(({ pendingBytes }) => pendingBytes > 0);
    if (this.#large.length > 0) {
      return this.#large.reduce((a, b) => (b.pendingBytes > a.pendingBytes ? b : a));
    }

    for (const read of this.reads) {
      if (!read.isIdle) return read;
    }
    return undefined;
  }

  // ---- accounting ----

  /**
   * Takes the connection out of the server's total, and passes each change of its pending bytes to `charge`
   * instead. A connection without an identity thereby uses up only its own budget. Undefined reverses that.
   */
  chargeTo(charge: ((bytes: number) => void) | undefined): void {
    const { pendingBytes } = this;
    const reservedBytes = this.#reservedBytes;
    this.changePending(-pendingBytes);
    this.changeReserved(-reservedBytes);

    this.#chargeElsewhere = charge;
    this.changeReserved(reservedBytes);
    this.changePending(pendingBytes);
  }

  /** Adds `bytes` to the pending total. A negative value records bytes that were sent or dropped. */
  changePending(bytes: number): void {
    this.pendingBytes += bytes;
    if (bytes < 0) this.drainedBytes -= bytes;
    if (this.#chargeElsewhere === undefined) this.#server.pendingBytes += bytes;
    else this.#chargeElsewhere(bytes);
    this.#changed(bytes);
  }

  changeReserved(bytes: number): void {
    this.#reservedBytes += bytes;
    this.#changed(bytes);
  }

  #changed(bytes: number): void {
    if (this.#chargeElsewhere === undefined) this.#server.changed(this, bytes);
    else if (bytes < 0 && this.waitingCalls > 0) this.#server.notifyWaiting(this);
  }

  /** Records a queued response above `largeResponseBytes`, which may then be the uncounted one. */
  addLarge(response: PendingResponse): void {
    this.#large.push(response);
  }

  // ---- waiting ----

  changePausedReads(count: number): void {
    this.#pausedReads += count;
    if (count > 0) this.#server.notifyWaiting(this);
  }

  /**
   * Runs `run` once there is capacity and the waiters before it have run. The returned function cancels the
   * wait.
   */
  waitFor(producer: QueuedProducer, run: () => void): () => void {
    const waiters = producer === "call" ? this.#calls : this.#streams;
    const waiter = { run, producer };
    waiters.add(waiter);
    this.#server.notifyWaiting(this);
    return () => waiters.delete(waiter);
  }

  /**
   * Resumes streams, then calls, while there is capacity and time. Then resumes one read, since its size is
   * unknown. Returns true if it has resumed something and the time is up, so that a connection that cannot
   * continue never ends a round.
   */
  serve(isLate: () => boolean): boolean {
    const isLateAfterStreams = this.#runWaiters(this.#streams, "message", isLate);
    if (isLateAfterStreams) return true;

    const isLateAfterCalls = this.#runWaiters(this.#calls, "call", isLate);
    if (isLateAfterCalls) return true;

    const read = this.nextRead;
    if (read?.canProceed() !== true) return false;
    read.resume();
    if (this.#pausedReads > 0) this.#server.notifyWaiting(this);
    return isLate();
  }

  /**
   * Runs waiters in order while there is capacity for `smallest`, the producer among them that waits last.
   * Returns true if the time is up after one of them.
   */
  #runWaiters(waiters: Waiters, smallest: QueuedProducer, isLate: () => boolean): boolean {
    for (const waiter of waiters) {
      if (!this.allows(smallest)) return false;
      if (this.#server.isAboveCeiling(waiter.producer)) continue;

      waiters.delete(waiter);
      waiter.run();
      if (isLate()) return true;
    }
    return false;
  }
}
