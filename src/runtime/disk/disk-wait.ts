/**
 * The time that this thread has been blocked in syncs and write-backs. Unlike the duration of the work around
 * them, it does not grow on a slow or throttled CPU. Each thread has its own total.
 */

let totalMs = 0;

/** Makes a system call that blocks until the disk has responded, and adds its duration to the total. */
export function waitForDisk<T>(call: () => T): T {
  const startMs = performance.now();
  try {
    return call();
  } finally {
    totalMs += performance.now() - startMs;
  }
}

/** Returns the total duration of this thread's calls of `waitForDisk`, in milliseconds. */
export const diskWaitMs = (): number => totalMs;
