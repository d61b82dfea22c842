/**
 * Runs long reads in slices, a part of each turn of the event loop for all of them together, each getting its share in turn:
 * however many and large they are, everything else goes on.
 */
import { EtcdError } from "../../errors/etcd-error.ts";
import type { Clock } from "../../lib/clock.ts";
import type { DiskSteps, Pause } from "../../lib/steps.ts";

/** What reads that go on may take of a turn at most. A write needs about three turns, and each of them waits for this. */
const goOnMs = 1;
/** A read begins at once while more than this is left of the turn, and in the next turn otherwise. */
const leftForOthersMs = 1;
/**
 * Where others fill the turns, reads take as long as these did, up to so much: or else they would hardly get on. With transactions from
 * 400 clients at once the median of small ranges went from 512 ms to 165, and that of creates from 60 to 112.
 */
const shareMaxMs = 5;
/** What one job may use up before the next gets its share. */
const sliceMs = 0.35;
/** A job with fewer slices behind it counts as short. */
const shortSlices = 8;

/** Says when a job has to stand still, as when there is no room for what it reads. */
export interface Gate {
  mayGoOn(): boolean;
  /** Calls `resume` once when it may, or when the job is cancelled. */
  wait(resume: () => void): void;
}

interface Job {
  /** Runs a piece; true when there is no more to do, or what to wait for. */
  run(): boolean | Promise<void>;
  isCancelled(): boolean;
  readonly gate: Gate | undefined;
  /** How many it had. */
  slices: number;
}

export class Slices {
  readonly #clock: Clock;
  /** Every other slice is for a short job, if there is one: so that it need not wait for all the long ones. */
  readonly #short: Job[] = [];
  readonly #long: Job[] = [];
  #lastWasShort = false;
  #scheduled = false;
  #isThrottled = false;
  /** When the last turn ended, if it left work. */
  #leftMs: number | undefined;
  /** Jobs that stand still. */
  #waiting = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** How many jobs are under way. */
  get active(): number {
    return this.#queued + this.#waiting;
  }

  get #queued(): number {
    return this.#short.length + this.#long.length;
  }

  /**
   * Runs `steps` to its end over as many turns as it takes, starting now. `done` or `failed` is called at the end, neither
   * if `isCancelled` says so before: then the work stops where it is. While `gate` is closed it stands still and costs
   * nothing.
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
    const mayBegin = this.#clock.turnBudget.leftMs(nowMs) > leftForOthersMs;
    if (!mayBegin || !this.#runSlice(job, nowMs + sliceMs)) this.#goOnLater(job);
  }

  /** Limits the next event-loop iteration of queued jobs to one slice, because more urgent work is waiting. */
  throttle(): void {
    this.#isThrottled = this.#scheduled;
  }

  #goOnLater(job: Job): void {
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
    this.#clock.nextTurn(() => this.#turn());
  }

  #turn(): void {
    this.#scheduled = false;
    let nowMs = this.#clock.monotonicMs();
    const endMs = nowMs + goOnMs;
    const takenMs = nowMs - (this.#leftMs ?? nowMs);
    const shareEndMs = nowMs + Math.min(takenMs, shareMaxMs);
    const isThrottled = this.#isThrottled;
    this.#isThrottled = false;
    this.#leftMs = undefined;
    do {
      const job = this.#next();
      if (!job) return;
      if (!this.#runSlice(job, nowMs + sliceMs)) this.#add(job);
      nowMs = this.#clock.monotonicMs();
    } while (
      !isThrottled &&
      (nowMs < shareEndMs || (nowMs < endMs && !this.#clock.turnBudget.isOver(nowMs)))
    );
    if (this.#queued === 0) return;
    this.#leftMs = nowMs;
    this.#schedule();
  }

  /** True when the job is over, or waits: then nothing is to be done for it here. */
  #runSlice(job: Job, endMs: number): boolean {
    const { gate } = job;
    job.slices++;
    do {
      if (job.isCancelled()) return true;
      if (gate !== undefined && !gate.mayGoOn()) {
        gate.wait(this.#whenAgain(job));
        return true;
      }
      const end = job.run();
      if (end === true) return true;
      if (end !== false) {
        end.then(this.#whenAgain(job));
        return true;
      }
    } while (this.#clock.monotonicMs() < endMs);
    return false;
  }

  /** The job stands still until the answer is called. */
  #whenAgain(job: Job): () => void {
    this.#waiting++;
    return () => {
      this.#waiting--;
      this.#goOnLater(job);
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
