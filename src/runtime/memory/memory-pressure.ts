/**
 * Keeps garbage from pushing the process over its memory limit. The runtime schedules collections by the size
 * of the heap and does not know the limit. Only Bun can force a collection; on other runtimes this does
 * nothing.
 */
import type { Clock, Timer } from "../../lib/clock.ts";
import { memoryUsage } from "../process/process-stats.ts";
import { anonymousBytes } from "./anonymous-memory.ts";
import { canCollect, collectNow, collectSoon } from "./release-memory.ts";

/** Memory is polled often enough to reach no threshold unnoticed at this allocation rate. */
const allocatedBytesPerMs = 512 * 1024;
const pollIntervalMsMin = 10;
const pollIntervalMsMax = 10_000;
/** Reading the limits takes several files, which is too slow for every poll. */
const limitsIntervalMsMin = 1_000;
/**
 * Memory must grow by this fraction of the limit between collections, so that live data alone causes none.
 */
const growthFraction = 1 / 64;
/** Above the limit, live data must grow by this fraction between blocking collections. */
const overLimitGrowthFraction = 1 / 8;
/** Between batches of work, memory is polled as if it grew at this rate. */
const burstBytesPerMs = 4 * 1024 * 1024;
/** One batch can allocate the largest value and its copies. The kernel needs a part of the limit too. */
const unpolledBytesMax = 8 * 1024 * 1024;
/** Collections on request take at most this fraction of the time while they are not likely to help. */
const repeatedFractionMax = 1 / 5;

export interface PressureLimits {
  readonly limitBytes: number;
  /**
   * Above this, collections run concurrently. They block from a third of the way between this, or the live
   * data, and the limit.
   */
  readonly collectAboveBytes: number;
}

export interface ProcessMemory {
  /** Resident memory that the kernel cannot drop and read back from a file. */
  anonymousBytes(): number;
  /** What this thread's objects held after the last collection, including old ones that are garbage. */
  heapBytes(): number;
  /** The CPU time of all threads. */
  cpuMs(): number;
  collectSoon(): void;
  collectNow(): void;
}

/** This process's memory, or undefined if the runtime cannot force a collection. */
export const processMemory: ProcessMemory | undefined = canCollect
  ? {
      anonymousBytes,
      heapBytes,
      cpuMs() {
        const { user, system } = process.cpuUsage();
        return (user + system) / 1000;
      },
      collectSoon,
      collectNow,
    }
  : undefined;

/** The memory of a process that runs nothing but one member. Sizes are of anonymous memory. */
export interface MemoryGauge {
  /** The current use, after any collection that is due. */
  usedBytes(): number;
  /** The lowest use since the last collection. */
  liveBytes(): number;
  /**
   * Collects garbage now. After a recent collection, it does so only if the growth since is all that keeps
   * the use above `wantedBytes`.
   */
  collect(wantedBytes: number): void;
}

/** The running `PressureCollector`. */
let running: PressureCollector | undefined;
const bytesPerPoll = 2 * 1024 * 1024;
let unpolledBytes = 0;

/**
 * Reports bytes that will soon be garbage. One event-loop iteration can read a thousand sockets before any
 * timer runs.
 */
export function noteGarbage(bytes: number): void {
  unpolledBytes += bytes;
  if (unpolledBytes < bytesPerPoll) return;
  unpolledBytes = 0;
  running?.usedBytes();
}

/**
 * Returns undefined unless a `PressureCollector` is running: the figures would include any amount of garbage,
 * or an application that embeds the server. Also returns undefined if this host has no such measurement.
 */
export function memoryGauge(): MemoryGauge | undefined {
  return running !== undefined && anonymousBytes() > 0 ? running : undefined;
}

export interface PressureOptions {
  /** Called at the start, and then at most once per second, possibly in the middle of a request. */
  readonly readLimits: () => PressureLimits;
  readonly memory: Omit<ProcessMemory, "heapBytes" | "cpuMs">;
  readonly clock: Pick<Clock, "after" | "monotonicMs" | "iterationBudget">;
  /** Shares the collector's wake-ups, which are at most 10 s apart. */
  readonly onTimer?: () => void;
}

/** Collects garbage whenever anonymous memory approaches the limit, until `stop` is called. */
export class PressureCollector implements MemoryGauge {
  readonly #options: PressureOptions;
  readonly #stopBatches: () => void;
  #limits: PressureLimits;
  #limitsReadMs: number;
  #timer: Timer;
  #liveBytes = 0;
  /** The lowest use since the last collection, or since the last request for a concurrent one. */
  #lowestBytes = 0;
  #nextBatchPollMs = 0;
  #repeatFromMs = Number.NEGATIVE_INFINITY;

  constructor(options: PressureOptions) {
    const { readLimits, clock } = options;
    this.#options = options;
    this.#limits = readLimits();
    this.#limitsReadMs = clock.monotonicMs();
    this.#timer = clock.after(pollIntervalMsMin, () => this.#wake());
    this.#stopBatches = clock.iterationBudget.betweenBatches((nowMs) => {
      if (nowMs >= this.#nextBatchPollMs) this.usedBytes();
    });
    running = this;
  }

  stop(): void {
    running = undefined;
    this.#stopBatches();
    this.#timer.cancel();
  }

  usedBytes(): number {
    const { memory, clock } = this.#options;
    const nowMs = clock.monotonicMs();
    if (nowMs - this.#limitsReadMs >= limitsIntervalMsMin) {
      this.#limitsReadMs = nowMs;
      this.#limits = this.#options.readLimits();
    }

    let usedBytes = memory.anonymousBytes();
    this.#liveBytes = Math.min(this.#liveBytes, usedBytes);
    this.#lowestBytes = Math.min(this.#lowestBytes, usedBytes);
    if (this.#hasGrown(this.#liveBytes, usedBytes) && usedBytes > this.#blockAboveBytes) {
      usedBytes = this.#collectNow();
    } else if (this.#hasGrown(this.#lowestBytes, usedBytes) && usedBytes > this.#limits.collectAboveBytes) {
      this.#lowestBytes = usedBytes;
      memory.collectSoon();
    }

    this.#nextBatchPollMs = nowMs + (this.#blockAboveBytes - usedBytes) / burstBytesPerMs;
    return usedBytes;
  }

  liveBytes(): number {
    return this.#liveBytes;
  }

  collect(wantedBytes: number): void {
    const { memory, clock } = this.#options;
    const mayRepeat = clock.monotonicMs() >= this.#repeatFromMs;
    const mayHelp =
      this.#liveBytes <= wantedBytes && this.#hasGrown(this.#liveBytes, memory.anonymousBytes());
    if (mayRepeat || mayHelp) this.#collectNow();
  }

  /**
   * The threshold rises with the live data, which would otherwise block the event loop many times a second,
   * for nothing. Live data above the limit shows that the kernel does not enforce it.
   */
  get #blockAboveBytes(): number {
    const { limitBytes, collectAboveBytes } = this.#limits;
    if (this.#liveBytes > limitBytes) return this.#liveBytes * (1 + overLimitGrowthFraction);

    const fromBytes = Math.max(collectAboveBytes, this.#liveBytes);
    return Math.min(fromBytes + (limitBytes - fromBytes) / 3, limitBytes - unpolledBytesMax);
  }

  #hasGrown(fromBytes: number, toBytes: number): boolean {
    return toBytes >= fromBytes + this.#limits.limitBytes * growthFraction;
  }

  /** Returns the use afterwards. */
  #collectNow(): number {
    const { memory, clock } = this.#options;
    const startMs = clock.monotonicMs();
    memory.collectNow();
    this.#repeatFromMs = startMs + (clock.monotonicMs() - startMs) / repeatedFractionMax;
    this.#liveBytes = memory.anonymousBytes();
    this.#lowestBytes = this.#liveBytes;
    return this.#liveBytes;
  }

  #wake(): void {
    const usedBytes = this.usedBytes();
    const delayMs = (this.#limits.collectAboveBytes - usedBytes) / allocatedBytesPerMs;
    const clampedMs = Math.min(Math.max(delayMs, pollIntervalMsMin), pollIntervalMsMax);
    this.#timer = this.#options.clock.after(clampedMs, () => this.#wake());
    this.#options.onTimer?.();
  }
}

let lastHeapBytes = 0;

function heapBytes(): number {
  lastHeapBytes = memoryUsage()?.heapUsed ?? lastHeapBytes;
  return lastHeapBytes;
}
