/**
 * Limits the main thread's reads by time, and detects that they wait for the disk. See "Cold reads" in
 * ../read/DESIGN.md.
 */
import type { Clock } from "../../../../lib/clock.ts";
import type { CacheWarmer } from "./cache-warmer.ts";

/** A loop over rows ends after this time. */
const loopMsMax = 4;
const rowsPerClockCheck = 4;
/** A cached lookup takes far less than this. */
const slowMs = 0.5;
/**
 * A read counts as a wait for the disk if it takes this long, and the process has read from a disk since the
 * last such read.
 */
const diskWaitMs = 2;
/** From a wait of this length, scans spend CPU time to avoid further ones. */
const slowDiskWaitMs = 10;
/** Older reads from a disk, such as those of the start, do not explain a slow read. */
const countAgeMsMax = 50;
/** How long the cache counts as cold after a wait for the disk. */
const coldForMs = 10_000;
/**
 * Scans return to batches once they have read for this long without any read from a disk. That covers more
 * data than the kernel reads ahead. Idle time does not count, because it reveals nothing about the cache.
 */
const cachedMsMin = 50;
/** Index entries per statement while the cache is cold: about five pages. */
const coldWalkRows = 256;
/**
 * The pause of a long read, as a multiple of its wait for the disk. It lets requests that take several
 * event-loop iterations complete. While the cache is being loaded, it also leaves most of the disk to that.
 */
const pauseFactor = { normal: 0.25, warming: 4 };

export interface ReadTimerOptions {
  readonly clock: Pick<Clock, "monotonicMs" | "iterationBudget" | "nextIteration">;
  /**
   * Returns a counter of the process's reads from disks. Without one, only the duration of a read decides.
   */
  readonly diskReads: () => number | undefined;
  readonly warmer: CacheWarmer;
}

export class ReadTimer {
  readonly #options: ReadTimerOptions | undefined;
  #diskReads: number | undefined;
  #countedMs = 0;
  #coldUntilMs = 0;
  #slowUntilMs = 0;
  /** The time spent in reads since the process was last seen to read from a disk. */
  #cachedMs = 0;
  #isCold = false;
  #startMs = 0;
  #loopEndMs = 0;
  #loopRows = 0;
  /**
   * The clock checks of the current read, the number of them that it passes at any time, and the first one
   * that it has failed.
   */
  #checks = 0;
  #freeChecks = 0;
  #failedCheck: number | undefined;

  /** Without options, no read is limited. */
  constructor(options: ReadTimerOptions | undefined) {
    this.#options = options;
    this.#diskReads = options?.diskReads();
  }

  /** @see Backend.slowReads */
  get slowReads(): number {
    return this.#options?.clock.iterationBudget.slowCalls ?? 0;
  }

  /** Whether a recent wait for the disk has blocked the event loop for too long. */
  get isDiskSlow(): boolean {
    return this.#nowMs() < this.#slowUntilMs;
  }

  /** Whether reads have stopped missing the cache since the disk was last slow. */
  get isCached(): boolean {
    return this.#slowUntilMs === 0;
  }

  /**
   * Repeats `read` until the clock does not end it early. Each attempt has its own event-loop iteration, and
   * gets further, because the time limit starts where the previous attempt ended. The rows before that are
   * cached by then.
   */
  async complete(read: () => unknown): Promise<void> {
    // With a free check, `walkRows` does not shorten the first attempt either.
    for (let freeChecks = 1; ;) {
      this.#freeChecks = freeChecks;
      try {
        read();
      } finally {
        this.#freeChecks = 0;
      }
      if (this.#failedCheck === undefined) return;

      freeChecks = this.#failedCheck;
      await new Promise<void>((resolve) => this.#options!.clock.nextIteration(resolve));
    }
  }

  startRead(): void {
    this.#checks = 0;
    this.#failedCheck = undefined;
    this.#startMs = this.#nowMs();
    this.#isCold = this.#startMs < this.#coldUntilMs;
    if (this.#startMs < this.#countedMs + countAgeMsMax) return;

    this.#countedMs = this.#startMs;
    this.#countDiskReads();
    // A wait for the CPU passes for a wait for the disk if any thread has read from one meanwhile.
    if (this.#cachedMs >= cachedMsMin) this.#slowUntilMs = 0;
  }

  endRead(): void {
    const nowMs = this.#nowMs();
    const tookMs = nowMs - this.#startMs;
    // A longer read may have waited for pages that an earlier one requested.
    this.#cachedMs += Math.min(tookMs, diskWaitMs);
    if (tookMs < slowMs) return;

    const { clock, warmer } = this.#options!;
    clock.iterationBudget.recordSlowCall(this.#startMs);
    if (tookMs < diskWaitMs) return;

    // A busy CPU or a garbage collection also makes a read slow.
    const mayHaveReadDisk = this.#countDiskReads();
    if (!mayHaveReadDisk) return;

    this.#coldUntilMs = nowMs + coldForMs;
    if (tookMs >= slowDiskWaitMs) this.#slowUntilMs = this.#coldUntilMs;
    warmer.recordWait(tookMs, nowMs);
    clock.iterationBudget.requestPause(
      tookMs * (warmer.isRunning ? pauseFactor.warming : pauseFactor.normal),
    );
  }

  /**
   * Each loop of a read has its own limit. With a common one, a slow CPU would leave one row per read to the
   * last loop.
   */
  startLoop(): void {
    this.#loopEndMs = this.#nowMs() + loopMsMax;
    this.#loopRows = 0;
  }

  /** Whether the loop must end. Call it after each row, so that every read makes progress. */
  isOver(): boolean {
    this.#loopRows++;
    const isCheckDue = this.#isCold || this.#loopRows % rowsPerClockCheck === 0;
    return isCheckDue && this.isLate();
  }

  /** Like `isOver`, but always reads the clock. Call it after each batch. */
  isLate(): boolean {
    this.#checks++;
    if (this.#checks <= this.#freeChecks) this.#loopEndMs = this.#nowMs() + loopMsMax;

    const isLate = this.#nowMs() >= this.#loopEndMs && this.#checks > this.#freeChecks;
    if (isLate) this.#failedCheck ??= this.#checks;
    return isLate;
  }

  /**
   * Returns how many of `rows` index entries one statement may step over. The clock cannot interrupt a
   * statement.
   */
  walkRows(rows: number): number {
    const isRepeated = this.#freeChecks > 0;
    return this.#isCold && !isRepeated ? Math.min(rows, coldWalkRows) : rows;
  }

  /** Returns false if the process is known not to have read from a disk since the last call. */
  #countDiskReads(): boolean {
    const before = this.#diskReads;
    this.#diskReads = this.#options?.diskReads();

    const mayHaveReadDisk = before === undefined || this.#diskReads !== before;
    if (mayHaveReadDisk) this.#cachedMs = 0;
    return mayHaveReadDisk;
  }

  #nowMs(): number {
    return this.#options === undefined ? 0 : this.#options.clock.monotonicMs();
  }
}
