/**
 * Applies committed entries in order, without holding the event loop: a batch of short ones goes through in one turn, and
 * one that touches many keys is carried on over as many turns as it takes, while nothing after it is applied.
 */

import type { Clock } from "../../lib/clock.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import type { Entry } from "../../lib/raft-entry.ts";
import type { DiskSteps } from "../../lib/steps.ts";
import { YieldingQueue } from "../../lib/yielding-queue.ts";
import type { Applier } from "./applier.ts";
import type { ApplyTimer } from "./apply-timer.ts";

/** How many short entries are applied between two looks at the clock, unless it is said otherwise. */
const defaultEntriesPerLook = 32;

export interface ApplyLoopOptions {
  readonly clock: Clock;
  readonly applier: Pick<Applier, "apply">;
  /** After each turn that applied something. */
  readonly onApplied: (index: RaftIndex) => void;
  /** An entry could not be applied: a bug or corruption, and nothing after it may be applied either. */
  readonly onFatal: (error: Error) => void;
  /** Takes the time of what is applied. */
  readonly timer?: Pick<ApplyTimer, "begin" | "look">;
  readonly entriesPerLook?: number;
}

export class ApplyLoop {
  readonly #options: ApplyLoopOptions;
  #batches: Entry[][] = [];
  #batch: readonly Entry[] = [];
  #next = 0;
  #steps: DiskSteps<void> | undefined;
  /** What the current entry waits for. */
  #blockedBy: Promise<void> | undefined;
  #scheduled = false;
  #running = false;
  #applied: RaftIndex;
  #failed = false;
  #halted = false;
  /** In order of index. */
  #waiters: { index: RaftIndex; run: () => void }[] = [];
  /** Those whose index is applied. There may be a hundred thousand. */
  readonly #due: YieldingQueue<() => void>;

  constructor(applied: RaftIndex, options: ApplyLoopOptions) {
    this.#applied = applied;
    this.#options = options;
    this.#due = new YieldingQueue(options.clock, (run) => run());
  }

  /** The last entry whose effects are all in. */
  get applied(): RaftIndex {
    return this.#applied;
  }

  /** Adds committed entries and applies what fits into this turn. */
  push(entries: readonly Entry[]): void {
    if (entries.length === 0) return;
    this.#batches.push(entries as Entry[]);
    if (!this.#scheduled && !this.#running) this.#run();
  }

  /** Runs `run` once `index` is applied; at once if it is, and nobody is due before. */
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

  /** Nothing more is applied until `resume`. */
  pause(): void {
    this.#halted = true;
  }

  /** Another state is about to take this one's place: lets go of everything that is not applied. */
  halt(): void {
    this.pause();
    this.#steps?.return(undefined);
    this.#steps = undefined;
    this.#batches = [];
    this.#batch = [];
    this.#next = 0;
  }

  /** That state is there, and has everything up to `index`. */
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
      this.#applyUntilTired();
    } catch (error) {
      this.#failed = true;
      this.#options.onFatal(error instanceof Error ? error : new Error(String(error)));
      return;
    } finally {
      this.#running = false;
    }
    // The callbacks below may push entries, which must not resume a blocked entry.
    const blockedBy = this.#blockedBy;
    this.#blockedBy = undefined;
    this.#scheduled = blockedBy !== undefined;
    if (this.#applied !== before) {
      this.#options.onApplied(this.#applied);
      this.#wake();
    }
    if (this.#hasWork) {
      this.#scheduled = true;
      if (blockedBy) void blockedBy.then(() => this.#run());
      else this.#options.clock.nextTurn(() => this.#run());
    }
  }

  get #hasWork(): boolean {
    return this.#steps !== undefined || this.#next < this.#batch.length || this.#batches.length > 0;
  }

  #applyUntilTired(): void {
    const { clock, applier, timer, entriesPerLook = defaultEntriesPerLook } = this.#options;
    if (!this.#steps) timer?.begin(clock.monotonicMs());
    let sinceLook = 0;
    while (this.#hasWork) {
      if (this.#steps) {
        const step = this.#steps.next();
        if (!step.done) {
          this.#blockedBy = step.value;
          if (this.#blockedBy) return;
          if (clock.turnBudget.isOver()) return;
          continue;
        }
        this.#steps = undefined;
        this.#applied = this.#batch[this.#next++]!.index;
        timer?.look(clock.monotonicMs());
      } else if (this.#next >= this.#batch.length) {
        this.#batch = this.#batches.shift()!;
        this.#next = 0;
        continue;
      } else {
        const entry = this.#batch[this.#next]!;
        this.#steps = applier.apply(entry);
        if (this.#steps) {
          timer?.look(clock.monotonicMs());
          continue;
        }
        this.#applied = entry.index;
        this.#next++;
      }
      if (++sinceLook >= entriesPerLook) {
        sinceLook = 0;
        const nowMs = clock.monotonicMs();
        timer?.look(nowMs);
        if (clock.turnBudget.isOver(nowMs)) return;
      }
    }
    timer?.look(clock.monotonicMs());
    this.#batch = [];
    this.#next = 0;
  }

  #wake(): void {
    const waiters = this.#waiters;
    let count = 0;
    while (count < waiters.length && waiters[count]!.index <= this.#applied) count++;
    if (count === 0) return;
    this.#due.add(waiters.splice(0, count).map(({ run }) => run));
  }
}
