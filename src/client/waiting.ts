/** Cancelable waits that use only APIs that browsers also have. */

/** The longest delay that `setTimeout` supports. */
export const timerMsMax = 2 ** 31 - 1;

/**
 * Resolves after `delayMs`, when `signal` aborts or when `early` settles, whichever is first. Never rejects, and
 * always handles a rejection of `early`.
 */
export function pause(delayMs: number, signal?: AbortSignal, early?: Promise<unknown>): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", done);
      resolve();
    };
    const timer = setTimeout(done, Math.min(Math.max(0, delayMs), timerMsMax));
    signal?.addEventListener("abort", done);
    early?.then(done, done);
    if (signal?.aborted) done();
  });
}

/** Returns the time until a deadline on the `performance.now()` clock; Infinity if there is none. */
export const remainingMs = (deadlineMs: number | undefined): number =>
  deadlineMs === undefined ? Number.POSITIVE_INFINITY : deadlineMs - performance.now();

/**
 * Returns a controller that also aborts, with the same reason, when one of `parents` does. The caller must
 * abort it eventually, which removes its listeners. `AbortSignal.any` leaves that to the garbage collector.
 */
export function childController(...parents: readonly (AbortSignal | undefined)[]): AbortController {
  const child = new AbortController();
  const follow = (): void => {
    const aborted = parents.find((parent) => parent?.aborted);
    if (aborted) child.abort(aborted.reason);
  };
  for (const parent of parents) parent?.addEventListener("abort", follow);
  child.signal.addEventListener("abort", () => {
    for (const parent of parents) parent?.removeEventListener("abort", follow);
  });
  follow();
  return child;
}
