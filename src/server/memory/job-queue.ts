/**
 * The order in which heavy jobs start when memory is not spare. A measurement cannot tell what a job will
 * need later, so jobs that all started on the same free memory would stop each other halfway. See DESIGN.md.
 */

import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import type { Clock } from "../../lib/clock.ts";
import { countWaiting, type Sender } from "../sender.ts";
import type { MemoryCeiling } from "./ceiling.ts";

/**
 * A large job keeps the next one of its lane waiting for this long, and longer if they do not fit together.
 */
const turnMs = 5_000;
/** Its client may have stopped reading, so after this long the next one asks for memory in any case. */
const turnMsMax = 60_000;
/** On an overfull member, it also keeps those of other lanes waiting, for at most this long. */
const sharedTurnMs = 1_000;
/**
 * A client that does not read its responses keeps its jobs, so it gets only this part of the limit per lane.
 */
const connectionFraction = 1 / 64;
const checkIntervalMs = 100;

export interface Job {
  readonly sender: Sender;
  /** An estimate of its memory. */
  readonly bytes: number;
  /** Small jobs have a lane of their own, in which only those of one connection wait for each other. */
  readonly isSmall: boolean;
  /** If set, the job fails once it has waited this long behind jobs that are stalled. */
  readonly timeoutMs: number | undefined;
  readonly onTurn: (turn: Turn) => void;
  /** Called instead of `onTurn` if the job expires or is cancelled while it waits. */
  readonly fail: (error: EtcdError) => void;
}

export interface Turn {
  /** The estimates of the started jobs of its lane. */
  laneBytes(): number;
  /** Call when the job has its memory. */
  start(): void;
  /** Call exactly once. */
  end(hasProgressed: boolean): void;
}

/** The jobs of one method, either the small or the large ones. */
class Lane {
  /** In the order in which they get a turn. */
  readonly connections = new Map<object | undefined, ConnectionJobs>();
  /** The large job whose turn came last, until it ends. */
  latest: Holder | undefined = undefined;
  startedBytes = 0;
  /** When a job last started. */
  startedMs = Number.NEGATIVE_INFINITY;
  /** When a job last ended with progress, and without. */
  progressMs = Number.NEGATIVE_INFINITY;
  stalledMs = Number.NEGATIVE_INFINITY;
}

/** The jobs of one connection in one lane. */
class ConnectionJobs {
  /** In arrival order, with the time of arrival. */
  readonly waiting = new Map<Job, number>();
  /** Of the jobs whose turn has come. */
  bytes = 0;
  progressMs = Number.NEGATIVE_INFINITY;
}

interface Holder {
  /** Infinite while the job waits for its memory. */
  startedMs: number;
}

type QueueClock = Pick<Clock, "monotonicMs" | "after" | "nextIteration">;

export class JobQueue {
  /** The estimates of all started jobs. */
  startedBytes = 0;
  readonly #ceiling: MemoryCeiling;
  readonly #clock: QueueClock;
  readonly #lanes = new Map<string, Lane>();
  #waitingCount = 0;
  #isServeScheduled = false;
  #isCheckScheduled = false;

  constructor(ceiling: MemoryCeiling, clock: QueueClock) {
    this.#ceiling = ceiling;
    this.#clock = clock;
  }

  /** Calls `job.onTurn`, possibly at once. `kind` names the jobs that take turns with it. */
  add(kind: string, job: Job): void {
    const { sender } = job;
    const name = job.isSmall ? `small ${kind}` : kind;
    const lane = this.#lanes.get(name) ?? new Lane();
    this.#lanes.set(name, lane);
    const connection = lane.connections.get(sender.peer.account) ?? new ConnectionJobs();
    lane.connections.set(sender.peer.account, connection);

    const mayOvertake = job.isSmall ? connection.waiting.size === 0 : !this.#hasWaiting(lane);
    if (mayOvertake && this.#hasTurn(lane, connection, job)) {
      this.#grant(lane, connection, job);
      return;
    }

    connection.waiting.set(job, this.#clock.monotonicMs());
    this.#countWaiting(job, 1);
    this.#checkLater();
    // The client may retry, so a cancelled write must not be proposed later.
    sender.onCancel(() => {
      if (this.#remove(connection, job)) job.fail(errors.contextCanceled());
    });
  }

  /** Whether a job is about to get the next turn of `lane`. */
  #hasWaiting(lane: Lane): boolean {
    return this.#isServeScheduled && [...lane.connections.values()].some(({ waiting }) => waiting.size > 0);
  }

  #hasTurn(lane: Lane, connection: ConnectionJobs, job: Job): boolean {
    const isWithinShare = connection.bytes < this.#ceiling.limitBytes * connectionFraction;
    if (isWithinShare && (job.isSmall || !this.#isTaken(lane, job))) return true;
    return this.#ceiling.isSpare(this.startedBytes + job.bytes);
  }

  /** An overfull member runs one large job of any kind at a time. */
  #isTaken(lane: Lane, job: Job): boolean {
    const nowMs = this.#clock.monotonicMs();
    const isWithin = ({ latest }: Lane, ms: number) => latest !== undefined && nowMs < latest.startedMs + ms;
    if (isWithin(lane, turnMs)) return true;

    const isRecent = nowMs < lane.startedMs + turnMsMax;
    const mayFit = lane.startedBytes === 0 || this.#ceiling.mayFit(lane.startedBytes + job.bytes);
    if (isRecent && !mayFit) return true;

    return (
      this.#ceiling.isOverfull && [...this.#lanes.values()].some((other) => isWithin(other, sharedTurnMs))
    );
  }

  #grant(lane: Lane, connection: ConnectionJobs, job: Job): void {
    const holder: Holder = { startedMs: Number.POSITIVE_INFINITY };
    if (!job.isSmall) lane.latest = holder;
    connection.bytes += job.bytes;

    let startedBytes = 0;
    const start = (): void => {
      startedBytes = job.bytes;
      lane.startedBytes += startedBytes;
      this.startedBytes += startedBytes;
      holder.startedMs = this.#clock.monotonicMs();
      lane.startedMs = holder.startedMs;
    };
    const end = (hasProgressed: boolean): void => {
      lane.startedBytes -= startedBytes;
      this.startedBytes -= startedBytes;
      connection.bytes -= job.bytes;
      if (lane.latest === holder) lane.latest = undefined;
      if (hasProgressed) {
        lane.progressMs = this.#clock.monotonicMs();
        connection.progressMs = lane.progressMs;
      } else {
        lane.stalledMs = this.#clock.monotonicMs();
      }

      this.#forgetIfIdle(lane, job.sender.peer.account);
      this.#serveLater();
    };
    job.onTurn({ laneBytes: () => lane.startedBytes, start, end });
  }

  #forgetIfIdle(lane: Lane, account: object | undefined): void {
    const connection = lane.connections.get(account);
    if (connection?.bytes === 0 && connection.waiting.size === 0) lane.connections.delete(account);
  }

  #countWaiting({ sender, timeoutMs }: Job, change: 1 | -1): void {
    this.#waitingCount += change;
    if (timeoutMs !== undefined) countWaiting(sender, change);
  }

  #remove(connection: ConnectionJobs, job: Job): boolean {
    const wasWaiting = connection.waiting.delete(job);
    if (wasWaiting) this.#countWaiting(job, -1);
    return wasWaiting;
  }

  /** The caller may be apply, which must not start the next job. */
  #serveLater(): void {
    if (this.#isServeScheduled || this.#waitingCount === 0) return;
    this.#isServeScheduled = true;
    this.#clock.nextIteration(() => {
      this.#isServeScheduled = false;
      this.#serve();
    });
  }

  #checkLater(): void {
    if (this.#isCheckScheduled) return;
    this.#isCheckScheduled = true;
    this.#clock.after(checkIntervalMs, () => {
      this.#isCheckScheduled = false;
      this.#serve();
      if (this.#waitingCount > 0) this.#checkLater();
    });
  }

  /** A lane or a connection that has had a turn moves behind the others. */
  #serve(): void {
    for (const [name, lane] of [...this.#lanes]) {
      for (const [account, connection] of [...lane.connections]) {
        const hasStarted = this.#serveConnection(lane, connection);
        if (hasStarted) {
          moveToEnd(lane.connections, account);
          moveToEnd(this.#lanes, name);
        }
        this.#forgetIfIdle(lane, account);
      }
    }
  }

  /** Returns whether any job has got its turn. */
  #serveConnection(lane: Lane, connection: ConnectionJobs): boolean {
    let hasStarted = false;
    for (const [job, sinceMs] of connection.waiting) {
      if (this.#hasExpired(lane, connection, job, sinceMs)) {
        this.#remove(connection, job);
        job.fail(errors.contextDeadlineExceeded());
        continue;
      }
      if (!this.#hasTurn(lane, connection, job)) break;

      this.#remove(connection, job);
      this.#grant(lane, connection, job);
      hasStarted = true;
    }
    return hasStarted;
  }

  /** Waiting helps neither behind a log that completes nothing, nor behind a client that reads nothing. */
  #hasExpired(lane: Lane, connection: ConnectionJobs, { sender, timeoutMs }: Job, sinceMs: number): boolean {
    if (timeoutMs === undefined) return false;

    const beforeMs = this.#clock.monotonicMs() - timeoutMs;
    if (sinceMs > beforeMs) return false;

    const isLogStalled = lane.stalledMs >= sinceMs && lane.progressMs <= beforeMs;
    const hasUnread = (sender.peer.sendBudget?.pendingBytes ?? 0) > 0;
    const isClientStalled = hasUnread && connection.bytes > 0 && connection.progressMs <= beforeMs;
    return isLogStalled || isClientStalled;
  }
}

function moveToEnd<Key, Value>(map: Map<Key, Value>, key: Key): void {
  const value = map.get(key);
  if (value === undefined) return;

  map.delete(key);
  map.set(key, value);
}
