/**
 * Long-running work split into steps, without clocks or promises.
 *
 * Pure code that may touch many keys is written as a generator that yields every few hundred rows. The caller
 * decides when to yield to the event loop: the server by elapsed time, the simulation by its seed. A caller
 * that knows the work is small runs it to completion with `finish`.
 */
export type Steps<T> = Generator<undefined, T, undefined>;

/**
 * A value yielded by `DiskSteps`. If it is a promise, it resolves when the work should resume and never
 * rejects. Resuming earlier may block the thread on disk I/O.
 */
export type Pause = Promise<void> | undefined;

export function isPause(yielded: unknown): yielded is Pause {
  return yielded === undefined || yielded instanceof Promise;
}

/** Steps that scan large amounts of on-disk data. */
export type DiskSteps<T> = Generator<Pause, T, undefined>;

/** Runs `steps` to completion synchronously. For tests and for work known to be short. */
export function finish<T>(steps: DiskSteps<T>): T {
  for (;;) {
    const next = steps.next();
    if (next.done) return next.value;
  }
}

/**
 * Runs steps to completion and waits for their promises. For offline tools, which need not yield to other
 * work.
 */
export async function finishAsync<T>(steps: DiskSteps<T>): Promise<T> {
  for (;;) {
    const { done, value } = steps.next();
    if (done) return value;
    if (value !== undefined) await value;
  }
}
