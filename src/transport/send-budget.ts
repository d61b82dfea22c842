/**
 * The send budget: counts the response bytes that clients have not read yet, and decides which producers may
 * add more. "Memory for responses" in DESIGN.md explains the rules. backpressure.ts applies them to calls.
 */
import type { Clock } from "../lib/clock.ts";
import { forEachYielding, type YieldClock } from "../lib/yielding-queue.ts";

const MiB = 1024 * 1024;

/** Responses up to this size are never exempt from the connection limit. */
export const largeResponseBytes = MiB;

export interface SendLimits {
  /** Maximum bytes buffered per connection, not counting its exempt response. */
  readonly connectionBytes: number;
  /** Maximum bytes buffered across all connections. */
  readonly serverBytes: number;
  /**
   * A read above this size is large: while the server limit is exceeded, its connection's exempt response
   * also counts when deciding whether it may proceed.
   */
  readonly largeBytes: number;
  /** Over the server limit, each client must read `minReadFraction` of its pending bytes within this time. */
  readonly stallTimeoutMs: number;
}

const defaultLimits: SendLimits = {
  connectionBytes: 16 * MiB,
  serverBytes: 256 * MiB,
  largeBytes: largeResponseBytes,
  stallTimeoutMs: 10_000,
};

const minReadFraction = 1 / 8;

/** Fraction of the connection limit above which each kind of producer waits. */
const thresholds = { read: 1 / 2, call: 3 / 4, stream: 1 };

/** A response that is queued for sending. */
export interface PendingResponse {
  /** Bytes still to be sent; 0 once the response has been sent or dropped. */
  readonly pendingBytes: number;
}

type Waiters = Set<{ readonly run: () => void }>;
type BudgetClock = YieldClock & Pick<Clock, "after">;

/** The memory that one read holds until its response is queued. It counts against the budget from `charge` to `end`. */
export class ReadReservation {
  /** Undefined for an in-process call, which is not limited. */
  readonly budget: ConnectionSendBudget | undefined;
  /** Size of the request plus the data read so far. */
  bytes: number;
  isEnded = false;
  /** Set while a streaming read waits for its client, so that the exemption passes to a read that can use it. */
  isIdle = false;
  /** `budget`, while the bytes count against it. */
  #charged: ConnectionSendBudget | undefined;
  #resume: (() => void) | undefined;

  constructor(budget: ConnectionSendBudget | undefined, requestBytes: number) {
    this.budget = budget;
    this.bytes = requestBytes;
  }

  get isPaused(): boolean {
    return this.#resume !== undefined;
  }

  add(bytes: number): void {
    this.bytes += bytes;
    this.#charged?.changeReserved(bytes);
  }

  /** Starts counting against the budget. Returns false if there is no budget, or if this was charged or ended before. */
  charge(): boolean {
    const { budget } = this;
    if (this.isEnded || this.#charged !== undefined || budget === undefined) return false;
    this.#charged = budget;
    budget.reads.add(this);
    budget.changeReserved(this.bytes);
    return true;
  }

  canProceed(): boolean {
    return this.#charged === undefined || this.#charged.allows(thresholds.read, this);
  }

  /** Calls `resume` once there is capacity or the reservation has ended. Requires that `canProceed` is false. */
  wait(resume: () => void): void {
    this.#resume = resume;
    this.budget!.changePausedReads(1);
  }

  resume(): void {
    const resume = this.#resume;
    if (resume === undefined) return;
    this.#resume = undefined;
    this.budget!.changePausedReads(-1);
    resume();
  }

  /** Releases the bytes, because the response has been queued or the call has failed. Idempotent. */
  end(): void {
    const budget = this.#charged;
    this.#charged = undefined;
    this.isEnded = true;
    budget?.reads.delete(this);
    budget?.changeReserved(-this.bytes);
    this.resume();
  }
}

/** One connection's account: its bytes, and the streams, calls and reads that wait to add more. */
export class ConnectionSendBudget {
  /** Bytes queued for sending. */
  pendingBytes = 0;
  /** The part of `pendingBytes` that belongs to streaming responses whose client has not read that stream. */
  unreadBytes = 0;
  /** Total bytes sent or dropped so far. */
  drainedBytes = 0;
  /** Value of `drainedBytes` at the start of the current stall check interval. */
  drainedBytesAtCheck = 0;
  /** Resets the streams that the client does not read. Set by the connection. */
  shed: () => void = () => {};
  /** Charged reads, oldest first. They add and remove themselves. */
  readonly reads = new Set<ReadReservation>();
  readonly #server: ServerSendBudget;
  /** Sum of the bytes of `reads`. */
  #reservedBytes = 0;
  #pausedReads = 0;
  readonly #calls: Waiters = new Set();
  readonly #streams: Waiters = new Set();
  #large: PendingResponse[] = [];

  constructor(server: ServerSendBudget) {
    this.#server = server;
  }

  get heldBytes(): number {
    return this.pendingBytes + this.#reservedBytes;
  }

  /** Number of calls, streams and reads waiting to start or resume. */
  get waitingCalls(): number {
    return this.#streams.size + this.#calls.size + this.#pausedReads;
  }

  /** Whether a new read must wait, for capacity or behind paused reads. */
  get readMustWait(): boolean {
    return this.#pausedReads > 0 || !this.allows(thresholds.read);
  }

  /** Whether a new call must wait, for capacity or behind waiting calls. */
  get callMustWait(): boolean {
    return this.#calls.size > 0 || !this.allows(thresholds.call);
  }

  /** Whether a message on an open stream must wait. */
  get streamMustWait(): boolean {
    return !this.allows(thresholds.stream);
  }

  /** Whether so little of both limits is in use that a stream may queue more than its high-water mark. */
  get hasSurplus(): boolean {
    const { connectionBytes, serverBytes } = this.#server.limits;
    return this.heldBytes < connectionBytes / 4 && this.#server.usedBytes < serverBytes / 8;
  }

  /** Whether unread streams hold so much that each stops at its first unread byte instead of at its high-water mark. */
  get isBacklogged(): boolean {
    return this.unreadBytes > this.#server.limits.connectionBytes / 2;
  }

  /** Adds `bytes` to the pending total. A negative value records bytes that were sent or dropped. */
  changePending(bytes: number): void {
    this.pendingBytes += bytes;
    if (bytes < 0) this.drainedBytes -= bytes;
    this.#server.changed(this, bytes);
  }

  changeReserved(bytes: number): void {
    this.#reservedBytes += bytes;
    this.#server.changed(this, bytes);
  }

  changePausedReads(count: number): void {
    this.#pausedReads += count;
    if (count > 0) this.#server.notifyWaiting(this);
  }

  /** Makes a pending response above `largeResponseBytes` a candidate for the exemption. */
  addLarge(response: PendingResponse): void {
    this.#large.push(response);
  }

  /** Runs `run` once there is capacity and the waiters before it have run. The returned function cancels the wait. */
  waitFor(kind: "call" | "stream", run: () => void): () => void {
    const waiters = kind === "call" ? this.#calls : this.#streams;
    const waiter = { run };
    waiters.add(waiter);
    this.#server.notifyWaiting(this);
    return () => waiters.delete(waiter);
  }

  /** Resumes streams, then calls, while there is capacity and time. Then resumes one read, since its size is unknown. */
  serve(isLate: () => boolean): void {
    for (const kind of ["stream", "call"] as const) {
      const waiters = kind === "call" ? this.#calls : this.#streams;
      for (const waiter of waiters) {
        if (!this.allows(thresholds[kind])) break;
        waiters.delete(waiter);
        waiter.run();
        if (isLate()) return;
      }
    }
    const read = this.nextRead;
    if (read?.canProceed() !== true) return;
    read.resume();
    if (this.#pausedReads > 0) this.#server.notifyWaiting(this);
  }

  /** The oldest paused read, if the connection limit allows it to resume. */
  get nextRead(): ReadReservation | undefined {
    if (this.#pausedReads === 0) return undefined;
    for (const read of this.reads) {
      if (read.isPaused) return this.#connectionAllows(thresholds.read, read) ? read : undefined;
    }
    return undefined;
  }

  /** Whether both limits let a producer with this threshold add bytes. `read` is the producer, if it is a charged read. */
  allows(threshold: number, read?: ReadReservation): boolean {
    if (!this.#connectionAllows(threshold, read)) return false;
    const { largeBytes, serverBytes } = this.#server.limits;
    if (read !== undefined && read.bytes > largeBytes) return this.#server.allows(this.heldBytes, read);
    // At the server limit, unread streams block reads and other streams. They block new calls only once they
    // exceed 1.5 times that limit.
    const ignoresUnread = threshold === thresholds.call && this.unreadBytes <= 1.5 * serverBytes;
    return this.#server.allows(this.#countedBytes + (ignoresUnread ? 0 : this.unreadBytes), read);
  }

  #connectionAllows(threshold: number, read: ReadReservation | undefined): boolean {
    const { connectionBytes } = this.#server.limits;
    if (!this.exceeds(connectionBytes * threshold)) return true;
    const isExempt = read !== undefined && read === this.#exempt;
    return isExempt && this.pendingBytes - this.unreadBytes <= connectionBytes;
  }

  /** Whether the connection holds more than `bytes`, not counting unread streams and its exempt response. */
  exceeds(bytes: number): boolean {
    return this.heldBytes > bytes && this.#countedBytes > bytes;
  }

  get #countedBytes(): number {
    const exempt = this.#exempt;
    const exemptBytes = exempt instanceof ReadReservation ? exempt.bytes : (exempt?.pendingBytes ?? 0);
    return this.heldBytes - this.unreadBytes - exemptBytes;
  }

  /** The largest of the large pending responses or, if there is none, the oldest read that is not idle. */
  get #exempt(): PendingResponse | ReadReservation | undefined {
    if (this.#large.length > 0) this.#large = this.#large.filter(({ pendingBytes }) => pendingBytes > 0);
    if (this.#large.length > 0)
      return this.#large.reduce((a, b) => (b.pendingBytes > a.pendingBytes ? b : a));
    for (const read of this.reads) if (!read.isIdle) return read;
    return undefined;
  }
}

/**
 * The server-wide total of all connections' send budgets. It wakes waiting connections round-robin, and sheds
 * stalled ones while over its limit.
 */
export class ServerSendBudget {
  readonly limits: SendLimits;
  usedBytes = 0;
  readonly #clock: BudgetClock;
  /** Connections that hold responses, mapped to their `drainedBytes`. The longest-stalled connection is first. */
  readonly #connections = new Map<ConnectionSendBudget, number>();
  /** The most recently added key of `#connections`. */
  #lastConnection: ConnectionSendBudget | undefined;
  /** Connections with waiting calls, in the order in which they are served. */
  readonly #waiting = new Set<ConnectionSendBudget>();
  /** Waiting connections that may have capacity again. */
  #ready = new Set<ConnectionSendBudget>();
  /** The one read that may continue above its connection's fair share while the server limit is exceeded. */
  #exempt: ReadReservation | undefined;
  #isServeScheduled = false;
  #isStallCheckScheduled = false;

  constructor(clock: BudgetClock, limits: Partial<SendLimits> = {}) {
    this.#clock = clock;
    this.limits = { ...defaultLimits, ...limits };
  }

  /** Number of calls waiting for capacity. */
  get waitingCalls(): number {
    let count = 0;
    for (const budget of this.#waiting) count += budget.waitingCalls;
    return count;
  }

  get #isOverLimit(): boolean {
    return this.usedBytes > this.limits.serverBytes;
  }

  /** Bytes that each connection may hold while the server limit is exceeded. */
  get #fairShare(): number {
    return this.limits.serverBytes / Math.max(1, this.#connections.size);
  }

  open(): ConnectionSendBudget {
    return new ConnectionSendBudget(this);
  }

  /** Whether a connection that holds `heldBytes` may buffer more, for `read` if that is set. */
  allows(heldBytes: number, read: ReadReservation | undefined): boolean {
    return (
      !this.#isOverLimit || heldBytes <= this.#fairShare || (read !== undefined && read === this.#exempt)
    );
  }

  /** Records that the held bytes of `budget` changed by `bytes`. */
  changed(budget: ConnectionSendBudget, bytes: number): void {
    const wasOverLimit = this.#isOverLimit;
    this.usedBytes += bytes;
    this.#sortByStall(budget);
    if (this.#isOverLimit) this.#scheduleStallCheck();
    if (bytes >= 0 || this.#waiting.size === 0) return;
    if (wasOverLimit && !this.#isOverLimit) this.#serveLater(this.#waiting);
    else if (this.#waiting.has(budget)) this.#serveLater([budget]);
    else if (budget === this.#exempt?.budget) this.#serveLater([]);
  }

  /** Records that a stream, call or read of `budget` is waiting. */
  notifyWaiting(budget: ConnectionSendBudget): void {
    this.#waiting.add(budget);
    // Capacity may be available once this event-loop iteration's output has been written.
    this.#serveLater([budget]);
    this.#scheduleStallCheck();
  }

  #serveLater(budgets: Iterable<ConnectionSendBudget>): void {
    for (const budget of budgets) this.#ready.add(budget);
    if (this.#isServeScheduled) return;
    this.#isServeScheduled = true;
    this.#clock.nextTurn(() => this.#serve());
  }

  #serve(): void {
    this.#isServeScheduled = false;
    const isLate = () => this.#clock.turnBudget.isOver();
    this.#exempt = this.#isOverLimit ? this.#chooseExempt() : undefined;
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

  /**
   * The exemption passes to another read once the current one has ended and its response has drained to the
   * fair share. While the current one is paused, it passes to the oldest paused read of the same connection,
   * which resumes first and would otherwise wait for the exemption forever.
   */
  #chooseExempt(): ReadReservation | undefined {
    const current = this.#exempt;
    const older = current?.isPaused === true ? current.budget!.nextRead : undefined;
    if (older !== undefined) {
      this.#ready.add(older.budget!);
      return older;
    }
    if (current && (!current.isEnded || current.budget!.pendingBytes > this.#fairShare)) return current;
    for (const budget of this.#waiting) {
      const read = budget.nextRead;
      if (read === undefined) continue;
      this.#ready.add(budget);
      return read;
    }
    return undefined;
  }

  #sortByStall(budget: ConnectionSendBudget): void {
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

  #scheduleStallCheck(): void {
    if (this.#isStallCheckScheduled) return;
    this.#isStallCheckScheduled = true;
    for (const budget of this.#connections.keys()) budget.drainedBytesAtCheck = budget.drainedBytes;
    this.#clock.after(this.limits.stallTimeoutMs, () => {
      this.#isStallCheckScheduled = false;
      this.#shedStalled();
      if (this.#waiting.size > 0 || this.#isOverLimit) this.#scheduleStallCheck();
    });
  }

  #shedStalled(): void {
    // While no call is waiting, the largest connection is exempt, because a range response can be of any size.
    let exemptBytes = 0;
    if (this.#waiting.size === 0) {
      for (const budget of this.#connections.keys())
        exemptBytes = Math.max(exemptBytes, budget.heldBytes - budget.unreadBytes);
    }
    let excessBytes = this.usedBytes - this.limits.serverBytes - exemptBytes;
    if (excessBytes <= 0) return;
    const stalled: ConnectionSendBudget[] = [];
    for (const budget of this.#connections.keys()) {
      const { pendingBytes, drainedBytes, drainedBytesAtCheck } = budget;
      const isReading = drainedBytes - drainedBytesAtCheck >= pendingBytes * minReadFraction;
      if (isReading || pendingBytes <= this.#fairShare) continue;
      stalled.push(budget);
      // Some of these bytes may not be released immediately.
      excessBytes -= pendingBytes;
      if (excessBytes <= 0) break;
    }
    forEachYielding(stalled, this.#clock, (budget) => budget.shed());
    this.#serveLater(this.#waiting);
  }
}
