/** Heavy work that waits at the ceiling. It fails only once waiting has stopped helping. */

import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import type { Clock } from "../../lib/clock.ts";
import { MiB } from "../../lib/scales.ts";
import { countWaiting, type Sender } from "../sender.ts";
import type { Growth, MemoryCeiling } from "./ceiling.ts";
import type { RestartableSteps } from "./restartable-steps.ts";

export const retryMs = 20;
/** A wait fails after this long without progress. Shorter than the timeout of etcdctl. */
const quietMsMax = 4_000;
/**
 * Limits a wait despite progress if its work holds much memory, because that keeps other work waiting too.
 */
const holdingMsMax = 10_000;
/** All waits of a call end this long after its first, however often it has started again. */
const callMsMax = 60_000;
/** After this long without progress, a read lets the work beside it go first, or tries again after that. */
const brieflyMs = 400;
/** After this long without progress, the memory in use is the member's state. */
const settledMs = 1_000;
/** Memory that has fallen by this much is progress, because a client is reading a large response. */
const fallBytesMin = MiB;

export interface Wait {
  readonly sender: Pick<Sender, "cancelled" | "peer">;
  /** Called for each attempt. */
  readonly growth: () => Growth;
  readonly resume: () => void;
  /** Without it, the work is resumed even if it does not fit. */
  readonly fail: ((error: EtcdError) => void) | undefined;
  /** Ends the wait, and frees what the work holds. It then waits again. */
  readonly retreat?: (() => void) | undefined;
}

const holdsMuch = ({ ownBytes, isSmall }: Growth): boolean => ownBytes > 0 && !isSmall;

export class MemoryWaits {
  /** The waits that have failed for lack of memory. */
  rejections = 0;
  /** The number of reservations for large work, which will end without further memory. */
  largeReservations = 0;
  /** The reads that hold a part of their response. */
  readonly partialReads = new Set<RestartableSteps<unknown>>();
  readonly #ceiling: MemoryCeiling;
  readonly #clock: Pick<Clock, "monotonicMs" | "after">;
  /** In arrival order, with the time of arrival. */
  readonly #waits = new Map<Wait, number>();
  readonly #deadlinesMs = new WeakMap<Wait["sender"], number>();
  #progressMs = Number.NEGATIVE_INFINITY;
  #stateMeasuredMs = Number.NEGATIVE_INFINITY;
  /** What counted as state may be a response that its client reads slowly. */
  #stateFellMs = Number.NEGATIVE_INFINITY;
  /** The lowest measurement since the latest wait began. */
  #lowestBytes = 0;
  #isRetryScheduled = false;

  constructor(ceiling: MemoryCeiling, clock: Pick<Clock, "monotonicMs" | "after">) {
    this.#ceiling = ceiling;
    this.#clock = clock;
  }

  /** Calls `wait.resume` once its growth fits, possibly at once. */
  add(wait: Wait): void {
    if (this.#ceiling.fits(wait.growth())) {
      wait.resume();
      return;
    }

    const nowMs = this.#clock.monotonicMs();
    this.#waits.set(wait, nowMs);
    if (!this.#deadlinesMs.has(wait.sender)) this.#deadlinesMs.set(wait.sender, nowMs + callMsMax);
    countWaiting(wait.sender, 1);
    this.#lowestBytes = this.#ceiling.measure() ?? 0;
    this.#retryLater();
  }

  /** For a call that never repeats a step, and so may last for as long as it advances. */
  clearDeadline(sender: Wait["sender"]): void {
    this.#deadlinesMs.delete(sender);
  }

  /** Call when large work starts, grows or ends. */
  progressed(): void {
    this.#progressMs = this.#clock.monotonicMs();
  }

  /** Measures the member's state, unless large work is running. */
  measureState(): void {
    const nowMs = this.#clock.monotonicMs();
    const isSettled = this.largeReservations === 0 && nowMs - this.#progressMs >= settledMs;
    if (!isSettled) return;

    const heldBytes = [...this.#waits.keys()].reduce((bytes, wait) => bytes + wait.growth().ownBytes, 0);
    this.#ceiling.measureState(heldBytes, this.#progressMs >= this.#stateMeasuredMs);
    this.#stateMeasuredMs = nowMs;
  }

  #retryLater(): void {
    if (this.#isRetryScheduled) return;
    this.#isRetryScheduled = true;
    this.#clock.after(retryMs, () => {
      this.#isRetryScheduled = false;
      this.#retry();
      if (this.#waits.size > 0) this.#retryLater();
    });
  }

  /** Any wait that fits ends, so that one which never will blocks no other. */
  #retry(): void {
    const usedBytes = this.#ceiling.measure() ?? 0;
    const hasFallen = usedBytes <= this.#lowestBytes - fallBytesMin;
    if (hasFallen) this.#lowestBytes = usedBytes;
    if (hasFallen && usedBytes <= this.#ceiling.stateBytes) this.#stateFellMs = this.#clock.monotonicMs();
    if (hasFallen || this.largeReservations > 0) this.progressed();
    this.measureState();

    for (const [wait, sinceMs] of [...this.#waits]) {
      const end = this.#endOf(wait, sinceMs);
      if (end === undefined) continue;

      this.#waits.delete(wait);
      countWaiting(wait.sender, -1);
      end();
    }
  }

  /** Returns the function that ends `wait`, or undefined if it continues. */
  #endOf(wait: Wait, sinceMs: number): (() => void) | undefined {
    const { sender, resume, fail, retreat } = wait;
    if (sender.cancelled) return fail === undefined ? resume : () => fail(errors.contextCanceled());

    const growth = wait.growth();
    if (this.#fits(growth, sinceMs)) {
      this.progressed();
      return resume;
    }

    const isLate = this.#clock.monotonicMs() >= this.#deadlinesMs.get(sender)!;
    if (fail === undefined) return isLate || this.#isOverdue(growth, sinceMs, brieflyMs) ? resume : undefined;
    if (isLate) return this.#reject(fail, growth);
    if (this.dropPausedReads()) return undefined;
    if (retreat !== undefined && this.#mustRetreat(growth, sinceMs)) return retreat;

    const mustFree = holdsMuch(growth) && this.#ceiling.isCritical;
    return mustFree || this.#isOverdue(growth, sinceMs, quietMsMax) ? this.#reject(fail, growth) : undefined;
  }

  #reject(fail: (error: EtcdError) => void, growth: Growth): () => void {
    // Its memory may be what the other waits need.
    if (holdsMuch(growth)) this.progressed();
    this.rejections++;
    return () => fail(errors.tooManyRequests());
  }

  #fits(growth: Growth, sinceMs: number): boolean {
    if (this.#ceiling.fits(growth)) return true;

    const isAlone = this.#clock.monotonicMs() - Math.max(sinceMs, this.#progressMs) >= settledMs;
    return isAlone && this.#ceiling.fitsAlone(growth);
  }

  #mustRetreat(growth: Growth, sinceMs: number): boolean {
    const isBlockedByOthers = growth.othersBytes > 0 && this.#isOverdue(growth, sinceMs, brieflyMs);
    return holdsMuch(growth) && (isBlockedByOthers || this.#ceiling.blocksSmall);
  }

  /** Whether a wait has lasted `quietMs` without progress, or too long despite it. */
  #isOverdue(growth: Growth, sinceMs: number, quietMs: number): boolean {
    const nowMs = this.#clock.monotonicMs();
    const progressMs = this.#ceiling.exceedsRoom(growth.bytes) ? this.#stateFellMs : this.#progressMs;
    const isQuiet = nowMs - Math.max(sinceMs, progressMs) >= quietMs;
    return isQuiet || (holdsMuch(growth) && nowMs - sinceMs >= holdingMsMax);
  }

  /**
   * A read that waits for its turn in the send budget frees nothing before the read that has the turn is
   * complete. Returns whether any held memory.
   */
  dropPausedReads(): boolean {
    const paused = [...this.partialReads].filter(({ held }) => held.isPaused);
    for (const read of paused) {
      this.partialReads.delete(read);
      read.drop();
    }
    return paused.length > 0;
  }
}
