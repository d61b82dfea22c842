/**
 * Runs long reads cooperatively in time slices. All reads share a bounded part of each event-loop iteration,
 * round-robin, so they never block other work, whatever their number and size.
 */

import { EtcdError } from "../codec/errors/etcd-error.ts";
import type { Clock } from "../lib/clock.ts";
import type { DiskSteps, Pause } from "../lib/steps.ts";

/**
 * Time that queued reads normally get per event-loop iteration. A write needs about three iterations and is
 * delayed by this much in each.
 */
const baseBudgetMs = 1;
/**
 * A new read starts immediately if more than this is left of the iteration's budget, and otherwise in the
 * next iteration.
 */
const startBudgetMinMs = 1;
/**
 * Under load, reads get as much time as other work took, up to this limit, so that they do not starve. With
 * 400 concurrent transaction clients, this cuts the median latency of small ranges to a third, and almost
 * doubles that of creates.
 */
const shareMaxMs = 5;
/** Time that a job may run before the next job is scheduled. */
const sliceMs = 0.35;
/** A job counts as short until it has run this many slices. */
const shortSlices = 8;
/** Limits the pause that one step earns by waiting for the disk. */
const diskPauseMsMax = 500;

/** Pauses a job, for example while there is no send budget for its results. */
export interface Gate {
  canProceed(): boolean;
  /** Calls `resume` once, when the gate opens or the job is cancelled. */
  wait(resume: () => void): void;
}

interface Job {
  /**
   * Runs one step. Returns true if the job is finished, false if it can continue, or a promise to wait for.
   */
  run(): boolean | Promise<void>;
  isCancelled(): boolean;
  readonly gate: Gate | undefined;
  /** Number of slices run so far. */
  slices: number;
}

export class CooperativeScheduler {
  readonly #clock: Clock;
  /**
   * Every second slice goes to a short job, if there is one, so that short jobs do not queue behind all the
   * long ones.
   */
  readonly #short: Job[] = [];
  readonly #long: Job[] = [];
  #lastWasShort = false;
  #scheduled = false;
  #isThrottled = false;
  /** When the previous iteration ended, if it left jobs queued. */
  #lastIterationEndMs: number | undefined;
  /** Number of paused jobs. */
  #waiting = 0;
  /** When the last pause for the disk ends. Such pauses do not overlap, or other jobs would fill them. */
  #diskPauseEndMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Number of unfinished jobs. */
  get active(): number {
    return this.#queued + this.#waiting;
  }

  get #queued(): number {
    return this.#short.length + this.#long.length;
  }

  /**
   * Runs `steps` to completion over as many event-loop iterations as needed, then calls `done` or `failed`.
   * If `isCancelled` returns true first, the job is abandoned and neither is called. While `gate` is closed,
   * the job is paused and uses no CPU.
   */
  run<T>(
    steps: DiskSteps<T>,
    done: (value: T) => void,
    failed: (error: EtcdError) => void,
    isCancelled: () => boolean,
    gate?: Gate,
  ): void {
    const job: Job = {
      gate,
      slices: 0,
      isCancelled: () => {
        if (!isCancelled()) return false;
        steps.return(undefined as T);
        return true;
      },
      run: () => {
        const step = this.#attempt(steps);
        if ("error" in step) failed(step.error);
        else if (step.result.done) done(step.result.value);
        else return step.result.value ?? false;
        return true;
      },
    };
    const nowMs = this.#clock.monotonicMs();
    const mayStart = this.#clock.iterationBudget.leftMs(nowMs) > startBudgetMinMs;
    if (!mayStart || !this.#runSlice(job, nowMs + sliceMs)) this.#requeue(job);
  }

  /**
   * Limits the next event-loop iteration of queued jobs to one slice, because more urgent work is waiting.
   */
  throttle(): void {
    this.#isThrottled = this.#scheduled;
  }

  /** Runs `steps` to completion. Rejects with an EtcdError. */
  toPromise<T>(steps: DiskSteps<T>): Promise<T> {
    return new Promise((resolve, reject) => this.run(steps, resolve, reject, () => false));
  }

  #requeue(job: Job): void {
    this.#add(job);
    this.#schedule();
  }

  #add(job: Job): void {
    (job.slices < shortSlices ? this.#short : this.#long).push(job);
  }

  #next(): Job | undefined {
    this.#lastWasShort = this.#short.length > 0 && !(this.#lastWasShort && this.#long.length > 0);
    return (this.#lastWasShort ? this.#short : this.#long).shift();
  }

  #schedule(): void {
    if (this.#scheduled) return;
    this.#scheduled = true;
    this.#clock.nextIteration(() => this.#runIteration());
  }

  #runIteration(): void {
    this.#scheduled = false;
    let nowMs = this.#clock.monotonicMs();
    const endMs = nowMs + baseBudgetMs;
    const otherWorkMs = nowMs - (this.#lastIterationEndMs ?? nowMs);
    const shareEndMs = nowMs + Math.min(otherWorkMs, shareMaxMs);
    const isThrottled = this.#isThrottled;
    this.#isThrottled = false;
    this.#lastIterationEndMs = undefined;
    do {
      const job = this.#next();
      if (!job) return;
      if (!this.#runSlice(job, nowMs + sliceMs)) this.#add(job);
      nowMs = this.#clock.monotonicMs();
      this.#clock.iterationBudget.endBatch(nowMs);
    } while (
      !isThrottled &&
      (nowMs < shareEndMs || (nowMs < endMs && !this.#clock.iterationBudget.isOver(nowMs)))
    );
    if (this.#queued === 0) return;
    this.#lastIterationEndMs = nowMs;
    this.#schedule();
  }

  /**
   * Runs one slice. Returns true if the job has finished or is paused, and therefore must not be requeued.
   */
  #runSlice(job: Job, endMs: number): boolean {
    const { gate } = job;
    const { iterationBudget } = this.#clock;
    const { requestedPauseMs } = iterationBudget;
    job.slices++;
    do {
      if (job.isCancelled()) return true;
      if (gate !== undefined && !gate.canProceed()) {
        gate.wait(this.#pause(job));
        return true;
      }
      const result = job.run();
      if (result === true) return true;
      if (result !== false) {
        result.then(this.#pause(job));
        return true;
      }
    } while (this.#clock.monotonicMs() < endMs);

    const pauseMs = Math.min(iterationBudget.requestedPauseMs - requestedPauseMs, diskPauseMsMax);
    if (pauseMs === 0) return false;
    this.#pauseForDisk(job, pauseMs);
    return true;
  }

  #pauseForDisk(job: Job, pauseMs: number): void {
    const nowMs = this.#clock.monotonicMs();
    this.#diskPauseEndMs = Math.max(this.#diskPauseEndMs, nowMs) + pauseMs;
    this.#clock.after(this.#diskPauseEndMs - nowMs, this.#pause(job));
  }

  /** Counts the job as paused and returns the function that resumes it. */
  #pause(job: Job): () => void {
    this.#waiting++;
    return () => {
      this.#waiting--;
      this.#requeue(job);
    };
  }

  #attempt<T>(steps: DiskSteps<T>): { result: IteratorResult<Pause, T> } | { error: EtcdError } {
    try {
      return { result: steps.next() };
    } catch (error) {
      return { error: EtcdError.from(error) };
    }
  }
}
