/**
 * Releases memory when the server is idle. Garbage collection is triggered by allocation, so the garbage from
 * a burst of requests otherwise stays resident while the server is idle. Only Bun can force a collection; on
 * other runtimes the collect functions do nothing.
 */

interface Collector {
  gc(force: boolean): unknown;
  readonly unsafe: { setJITPolicy?(scale: number): void };
}

const collector = (globalThis as { Bun?: Collector }).Bun;

export const canCollect = collector !== undefined;

/** Runs a synchronous collection. Meant for workers, where blocking the event loop is harmless. */
export function collectNow(): void {
  collector?.gc(true);
}

/** Requests a collection without blocking. */
export function collectSoon(): void {
  collector?.gc(false);
}

/**
 * While delayed, a function must run 30 times as often before it is compiled. Varied load otherwise compiles thousands of
 * functions that are only warm, and no collection frees their code.
 */
export function delayCompilation(isDelayed: boolean): void {
  collector?.unsafe.setJITPolicy?.(isDelayed ? 30 : 1);
}

/**
 * Polling interval of `releaseMemoryWhenIdle`. The server is idle if the work counter is unchanged between
 * two polls.
 */
const pollIntervalMs = 1_000;

/** Idle polls after which the backend has finished flushing and cleaning up, which leaves garbage of its own. */
const cleanedUpPolls = 17;

/**
 * Collects garbage each time the server becomes idle. `work` returns a counter that increases with the work
 * done.
 */
export function releaseMemoryWhenIdle(work: () => number): { stop(): void } {
  let last = work();
  /** Consecutive idle polls; undefined until some work has been done. */
  let idlePolls: number | undefined;
  const timer = setInterval(() => {
    const now = work();
    if (now !== last) idlePolls = 0;
    else if (idlePolls !== undefined) idlePolls++;
    last = now;
    if (idlePolls === 1 || idlePolls === cleanedUpPolls) collectSoon();
  }, pollIntervalMs);
  timer.unref?.();
  return { stop: () => clearInterval(timer) };
}
