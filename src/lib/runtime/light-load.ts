/**
 * Keeps a thread small under light load. Compiled code takes as much memory as everything else in a quiet member, and saves it
 * 1% of a core. The JIT therefore runs only while the thread is busy, and its code is discarded some time afterwards.
 */
import type { Clock } from "../clock.ts";

const pollIntervalMs = 1_000;
/** A thread is busy from this many units of work between two polls. Work is counted, not timed, so that a slow CPU is quiet too. */
export const busyWork = 200;
/** The work of one step of a long operation, which handles a few hundred rows. */
export const workPerStep = 5;
/** It is also busy if the process uses this fraction of a core, which covers the work that is not counted. */
const busyCpuFraction = 1 / 2;
/** Quiet polls between collections. The runtime would wait for several MiB of garbage. */
const collectEveryPolls = 4;
/** Quiet polls before code is discarded. Load that recurs sooner keeps its code. */
const discardAfterPolls = 40;
/** Discarding also frees old garbage, but blocks the event loop. Memory must have grown by this much since the last time, */
const growthBytesMin = { compiled: 4 * 1024 * 1024, interpreted: 1024 * 1024 };
/** and the heap must be small enough for a short collection. Next to a larger one, code is negligible. */
const heapBytesMax = 32 * 1024 * 1024;

export interface ThreadEngine {
  /** CPU time and anonymous memory of the process. */
  cpuMs(): number;
  anonymousBytes(): number;
  /** Live data of the thread. */
  heapBytes(): number;
  collectSoon(): void;
  discardCode(): void;
  suspendCompilation(isSuspended: boolean): void;
}

let work = 0;
/** Set while compilation is suspended. */
let resume: (() => void) | undefined;
/** Set while the thread adapts to its load. */
let engineInUse: ThreadEngine | undefined;

/** Reports units of work, such as messages, log entries or milliseconds of a long read. Compilation resumes without waiting for a poll. */
export function noteWork(units: number): void {
  work += units;
  if (work >= busyWork) resume?.();
}

/**
 * Allows compilation until the next poll, at any load and memory limit. Call it before a small amount of code that would
 * block the event loop if it were interpreted, such as a cipher.
 */
export function compileBriefly(): void {
  engineInUse?.suspendCompilation(false);
}

/** Adapts the calling thread's engine to its load, until `stop` is called. Without `mayCompile`, a busy thread is interpreted too. */
export function shrinkUnderLightLoad(
  engine: ThreadEngine,
  clock: Pick<Clock, "after" | "monotonicMs">,
  mayCompile = true,
): { stop(): void } {
  let [lastMs, lastCpuMs] = [clock.monotonicMs(), engine.cpuMs()];
  let quietPolls = 0;
  /** False once an idle thread has been cleaned up. */
  let hasWorked = true;
  /** The lowest use since code was last discarded. Undefined until the next poll sees the result, and 0 at first, to discard the startup code. */
  let baseBytes: number | undefined = 0;
  let timer = clock.after(pollIntervalMs, poll);
  work = 0;
  engineInUse = engine;
  setQuiet(true);
  function setQuiet(isQuiet: boolean): void {
    resume = isQuiet ? () => setQuiet(false) : undefined;
    engine.suspendCompilation(isQuiet || !mayCompile);
  }
  function poll(): void {
    const [nowMs, cpuMs] = [clock.monotonicMs(), engine.cpuMs()];
    const isQuiet = work < busyWork && cpuMs - lastCpuMs < (nowMs - lastMs) * busyCpuFraction;
    hasWorked ||= work > 0;
    [work, lastMs, lastCpuMs] = [0, nowMs, cpuMs];
    timer = clock.after(pollIntervalMs, poll);
    setQuiet(isQuiet);
    quietPolls = isQuiet ? quietPolls + 1 : 0;
    baseBytes ??= engine.anonymousBytes();
    if (!isQuiet) return;
    // Never both, because the engine keeps its code while a collection is in progress.
    if (quietPolls % discardAfterPolls === 0 && isWorthDiscarding()) {
      baseBytes = undefined;
      engine.discardCode();
    } else if (hasWorked && quietPolls % collectEveryPolls === 0) {
      hasWorked = quietPolls < discardAfterPolls;
      engine.collectSoon();
    }
  }
  function isWorthDiscarding(): boolean {
    const usedBytes = engine.anonymousBytes();
    baseBytes = Math.min(baseBytes ?? usedBytes, usedBytes);
    const growthBytes = growthBytesMin[mayCompile ? "compiled" : "interpreted"];
    return usedBytes >= baseBytes + growthBytes && engine.heapBytes() <= heapBytesMax;
  }
  return {
    stop() {
      timer.cancel();
      resume = engineInUse = undefined;
      engine.suspendCompilation(false);
    },
  };
}
