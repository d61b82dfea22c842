/**
 * Releases memory when the server is idle. Garbage collection is triggered by allocation, so the garbage from
 * a burst of requests otherwise stays resident while the server is idle. Only Bun can force a collection; on
 * other runtimes the collect functions do nothing.
 */
import { releaseExecutablePages } from "./executable-pages.ts";

interface Collector {
  gc(force: boolean): unknown;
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
 * Polling interval of `releaseMemoryWhenIdle`. The server is idle if the work counter is unchanged between
 * two polls.
 */
const pollIntervalMs = 1_000;

/**
 * The executable's pages are released on the second idle poll, and again on the poll with this number. By
 * then the backend has finished flushing and cleaning up, which faults pages back in. Measured after 5,000
 * puts: of 42 MiB, 30 MiB were resident again right after the first release, and 21 MiB remained after the
 * second.
 */
const secondReleasePoll = 18;

/**
 * Minimum interval between releases unless `significantWork` has been done, because many pages are soon
 * faulted back in.
 */
const releaseIntervalMs = 10 * 60_000;
const significantWork = 1_000;

/**
 * Releases memory each time the server becomes idle. `work` returns a counter that increases with the work
 * done. The first poll that finds it unchanged collects garbage. Later polls release the executable's pages,
 * which the collection itself touches.
 *
 * The pages are also released while the server warms up, on the busy polls whose number is a power of two. Much of
 * the code that runs then, such as the compilers, is rarely needed later.
 */
export function releaseMemoryWhenIdle(work: () => number): { stop(): void } {
  let last = work();
  /** Consecutive idle polls; undefined until some work has been done. */
  let idlePolls: number | undefined;
  let releasedAt = { ms: Number.NEGATIVE_INFINITY, work: last };
  let busyPolls = 0;
  let shouldRelease = false;
  const timer = setInterval(() => {
    const now = work();
    if (now !== last) {
      idlePolls = 0;
      if (Number.isInteger(Math.log2(++busyPolls))) void releaseExecutablePages();
    } else if (idlePolls !== undefined) idlePolls++;
    last = now;
    if (idlePolls === 1) {
      shouldRelease =
        now - releasedAt.work >= significantWork || performance.now() - releasedAt.ms >= releaseIntervalMs;
      collectSoon();
    } else if (shouldRelease && idlePolls === secondReleasePoll - 1) {
      collectSoon();
    } else if (shouldRelease && (idlePolls === 2 || idlePolls === secondReleasePoll)) {
      releasedAt = { ms: performance.now(), work: now };
      void releaseExecutablePages();
    }
  }, pollIntervalMs);
  timer.unref?.();
  return { stop: () => clearInterval(timer) };
}
