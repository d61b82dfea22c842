/**
 * Keeps garbage from pushing the process over its memory limit. The runtime schedules collections by the size
 * of the heap and does not know the limit. Only Bun can force a collection; on other runtimes this does
 * nothing.
 */
import type { Clock } from "../../lib/clock.ts";
import { memoryUsage, residentBytes } from "../process/process-stats.ts";
import { readOrEmpty } from "../process/reservation-limit.ts";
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
/** A collection is effective if it frees this fraction of the limit. */
const effectiveFraction = 1 / 16;
/** Blocking collections that are not effective take at most this fraction of the time. */
const blockingFractionMax = 1 / 2;
/**
 * They may run ahead of that schedule by this much, because a burst of garbage can follow a collection that
 * found none.
 */
const creditMs = 200;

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

/** The polls of the running `collectUnderPressure` calls. */
const polls = new Set<(upcomingBytes?: number) => void>();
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
  for (const poll of polls) poll();
}

/**
 * Collects now if that would be due after `bytes` more, which the caller allocates before any poll can run.
 */
export function makeRoomFor(bytes: number): void {
  for (const poll of polls) poll(bytes);
}

/**
 * Returns a function that measures anonymous memory after any collection that is due. Returns undefined
 * unless `collectUnderPressure` is running: the figure would include any amount of garbage, or an application
 * that embeds the server. Also returns undefined if this host has no such measurement.
 */
export function memoryGauge(): (() => number) | undefined {
  if (polls.size === 0 || anonymousBytes() === 0) return undefined;
  return () => {
    for (const poll of polls) poll();
    return anonymousBytes();
  };
}

/**
 * Collects garbage whenever anonymous memory approaches the limit, until `stop` is called.
 * @param readLimits Called at the start, and by a poll at most once per second. Polls also run within
 *   `noteGarbage` and the gauge.
 * @param onTimer Shares this function's wake-ups, which are at most 10 s apart.
 */
export function collectUnderPressure(
  readLimits: () => PressureLimits,
  memory: Omit<ProcessMemory, "heapBytes" | "cpuMs">,
  clock: Pick<Clock, "after" | "monotonicMs">,
  onTimer?: () => void,
): { stop(): void } {
  let { limitBytes, collectAboveBytes } = readLimits();
  let limitsReadMs = clock.monotonicMs();
  const thresholdOver = (bytes: number) => bytes + (limitBytes - bytes) / 3;
  let blockAboveBytes = thresholdOver(collectAboveBytes);
  let blockFromMs = Number.NEGATIVE_INFINITY;
  /** The lowest use since the last collection. */
  let lowestBytes = 0;
  let timer = clock.after(pollIntervalMsMin, wake);
  polls.add(poll);
  function wake(): void {
    poll();
    onTimer?.();
  }
  function followLimits(): void {
    if (clock.monotonicMs() - limitsReadMs < limitsIntervalMsMin) return;
    limitsReadMs = clock.monotonicMs();

    const limits = readLimits();
    if (limits.limitBytes === limitBytes) return;

    ({ limitBytes, collectAboveBytes } = limits);
    blockAboveBytes = thresholdOver(collectAboveBytes);
  }
  function poll(upcomingBytes = 0): void {
    // Not in `wake`: under load, each poll postpones the timer before it fires.
    followLimits();
    timer.cancel();
    const usedBytes = memory.anonymousBytes();
    const startMs = clock.monotonicMs();
    lowestBytes = Math.min(lowestBytes, usedBytes);
    blockAboveBytes = Math.min(blockAboveBytes, thresholdOver(Math.max(collectAboveBytes, usedBytes)));
    const hasGrown = usedBytes >= lowestBytes + limitBytes * growthFraction;
    if (hasGrown && usedBytes + upcomingBytes > blockAboveBytes && startMs >= blockFromMs) {
      memory.collectNow();
      lowestBytes = memory.anonymousBytes();
      // Live data just above the threshold would otherwise block the event loop many times a second, for
      // nothing.
      blockAboveBytes = thresholdOver(Math.min(Math.max(collectAboveBytes, lowestBytes), limitBytes));
      // After an effective collection, a delay would only let new garbage exceed the limit.
      const isEffective = lowestBytes <= usedBytes - limitBytes * effectiveFraction;
      const costMs = (clock.monotonicMs() - startMs) / blockingFractionMax;
      if (!isEffective) blockFromMs = Math.max(blockFromMs, startMs - creditMs) + costMs;
    } else if (hasGrown && usedBytes > collectAboveBytes) {
      lowestBytes = usedBytes;
      memory.collectSoon();
    }
    const delayMs = (collectAboveBytes - usedBytes) / allocatedBytesPerMs;
    timer = clock.after(Math.min(Math.max(delayMs, pollIntervalMsMin), pollIntervalMsMax), wake);
  }
  return {
    stop() {
      polls.delete(poll);
      timer.cancel();
    },
  };
}

let lastAnonymousBytes = 0;
let lastHeapBytes = 0;

/**
 * This process's `RssAnon`, or its resident set size on other systems than Linux. If the measurement fails,
 * returns the previous one, or 0.
 */
export function anonymousBytes(): number {
  const kibibytes = /^RssAnon:\s+(\d+)/m.exec(readOrEmpty("/proc/self/status"))?.[1];
  const bytes = kibibytes === undefined ? residentBytes() : Number(kibibytes) * 1024;
  lastAnonymousBytes = bytes ?? lastAnonymousBytes;
  return lastAnonymousBytes;
}

function heapBytes(): number {
  lastHeapBytes = memoryUsage()?.heapUsed ?? lastHeapBytes;
  return lastHeapBytes;
}
