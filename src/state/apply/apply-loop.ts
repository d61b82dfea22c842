/**
 * Applies committed entries in order without blocking the event loop. A batch of short entries is applied in
 * one event-loop iteration. An entry that touches many keys is spread over several iterations, and later
 * entries wait for it.
 */

import type { Entry } from "../../codec/raftpb/entry.ts";
import { toError } from "../../lib/caught.ts";
import type { Clock } from "../../lib/clock.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import type { DiskSteps } from "../../lib/steps.ts";
import { YieldingQueue } from "../../lib/yielding-queue.ts";
import type { Applier } from "./applier.ts";
import type { ApplyTimer } from "./apply-timer.ts";

/** Default number of short entries applied between two clock reads. */
const defaultEntriesPerClockCheck = 32;

export interface ApplyLoopOptions {
  readonly clock: Clock;
  readonly applier: Pick<Applier, "apply">;
  /** Called before each entry. Returns undefined to proceed, or a promise after which it is called again. */
  readonly beforeApply: () => Promise<void> | undefined;
  /** Called after each event-loop iteration that advanced the applied index. */
  readonly onApplied: (index: RaftIndex) => void;
  /** Called if an entry cannot be applied because of a bug or corruption. No further entries are applied. */
  readonly onFatal: (error: Error) => void;
  /** Measures apply durations. */
  readonly timer?: Pick<ApplyTimer, "start" | "record">;
  readonly entriesPerClockCheck?: number;
}

export class ApplyLoop {
  readonly #options: ApplyLoopOptions;
  #batches: Entry[][] = [];
  #batch: readonly Entry[] = [];
  #next = 0;
  #steps: DiskSteps<void> | undefined;
  /** The promise that the current entry is waiting for. */
  #blockedBy: Promise<void> | undefined;
  #scheduled = false;
  #running = false;
  #applied: RaftIndex;
  #failed = false;
  #halted = false;
  /** Sorted by index. */
  #waiters: { index: RaftIndex; run: () => void }[] = [];
  /** Callbacks whose index has been applied. There may be 100,000 of them. */
  readonly #due: YieldingQueue<() => void>;

  constructor(applied: RaftIndex, options: ApplyLoopOptions) {
    this.#applied = applied;
    this.#options = options;
    this.#due = new YieldingQueue(options.clock, (run) => run());
  }

  /** Index of the last fully applied entry. */
  get applied(): RaftIndex {
    return this.#applied;
  }

  /** Queues committed entries and applies as many as fit in the time budget of this event-loop iteration. */
  push(entries: readonly Entry[]): void {
    if (entries.length === 0) return;
    this.#batches.push(entries as Entry[]);
    if (!this.#scheduled && !this.#running) this.#run();
  }

  /**
   * Calls `run` once `index` is applied. The call is synchronous if it already is and no earlier callbacks
   * are queued.
   */
  whenApplied(index: RaftIndex, run: () => void): void {
    if (this.#applied >= index) {
      if (this.#due.isEmpty) run();
      else this.#due.add([run]);
      return;
    }

    const waiters = this.#waiters;
    let at = waiters.length;
    while (at > 0 && waiters[at - 1]!.index > index) at--;
    waiters.splice(at, 0, { index, run });
  }

  /** Stops applying entries until `resume` is called. */
  pause(): void {
    this.#halted = true;
  }

  /** Pauses and discards all unapplied entries. Call before the state machine is replaced. */
  halt(): void {
    this.pause();
    this.#steps?.return(undefined);
    this.#steps = undefined;
    this.#batches = [];
    this.#batch = [];
    this.#next = 0;
  }

  /** Resumes on a new state machine that contains all entries up to `index`. */
  resume(index: RaftIndex): void {
    this.#halted = false;
    this.#applied = index;
    this.#wake();
  }

  #run(): void {
    this.#scheduled = false;
    if (this.#failed || this.#halted) return;

    this.#running = true;
    const before = this.#applied;
    try {
      this.#applyWithinBudget();
    } catch (error) {
      this.#failed = true;
      this.#options.onFatal(toError(error));
      return;
    } finally {
      this.#running = false;
    }

    // The callbacks below may push entries, which must not start a second run beside the one that is due.
    const mustContinue = this.#hasWork;
    const blockedBy = this.#blockedBy;
    this.#blockedBy = undefined;
    this.#scheduled = mustContinue;
    if (this.#applied !== before) {
      this.#options.onApplied(this.#applied);
      this.#wake();
    }

    if (blockedBy) void blockedBy.then(() => this.#run());
    else if (mustContinue) this.#options.clock.nextIteration(() => this.#run());
  }

  get #hasWork(): boolean {
    return this.#steps !== undefined || this.#next < this.#batch.length || this.#batches.length > 0;
  }

  #applyWithinBudget(): void {
    const { clock, timer, entriesPerClockCheck = defaultEntriesPerClockCheck } = this.#options;
    if (!this.#steps) timer?.start(clock.monotonicMs());
    const { slowCalls } = clock.iterationBudget;
    let sinceClockCheck = 0;

    while (this.#hasWork) {
      const isApplied = this.#applyEntry();
      if (!isApplied) return;

      sinceClockCheck++;
      const hadSlowCall = clock.iterationBudget.slowCalls !== slowCalls;
      if (sinceClockCheck < entriesPerClockCheck && !hadSlowCall) continue;

      sinceClockCheck = 0;
      const nowMs = clock.monotonicMs();
      timer?.record(nowMs);
      if (clock.iterationBudget.isOver(nowMs)) return;
    }

    timer?.record(clock.monotonicMs());
    this.#batch = [];
    this.#next = 0;
  }

  /** Starts or continues an entry. Returns false if it has to wait or is unfinished. */
  #applyEntry(): boolean {
    if (!this.#steps) {
      this.#blockedBy = this.#options.beforeApply();
      if (this.#blockedBy) return false;
      this.#startNextEntry();
    }
    return this.#steps === undefined || this.#runSteps(this.#steps);
  }

  /** Applies the next entry if it is short. Otherwise, leaves its work in `#steps`. */
  #startNextEntry(): void {
    const { clock, applier, timer } = this.#options;
    if (this.#next >= this.#batch.length) {
      this.#batch = this.#batches.shift()!;
      this.#next = 0;
    }

    const entry = this.#batch[this.#next]!;
    this.#steps = applier.apply(entry);
    if (this.#steps) {
      timer?.record(clock.monotonicMs());
      return;
    }
    this.#applied = entry.index;
    this.#next++;
  }

  /**
   * Continues the current entry. Returns false if it is blocked, or if the time budget ends before it does.
   */
  #runSteps(steps: DiskSteps<void>): boolean {
    const { clock, timer } = this.#options;
    for (let step = steps.next(); !step.done; step = steps.next()) {
      this.#blockedBy = step.value;
      if (this.#blockedBy) return false;
      if (clock.iterationBudget.isOver()) return false;
    }

    this.#steps = undefined;
    this.#applied = this.#batch[this.#next]!.index;
    this.#next++;
    timer?.record(clock.monotonicMs());
    return true;
  }

  #wake(): void {
    const waiters = this.#waiters;
    let count = 0;
    while (count < waiters.length && waiters[count]!.index <= this.#applied) count++;
    if (count === 0) return;
    this.#due.add(waiters.splice(0, count).map(({ run }) => run));
  }
}
