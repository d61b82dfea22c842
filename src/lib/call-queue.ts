/** Runs `call` after the earlier calls of its queue have settled, and settles as it does. */
export type CallQueue = <T>(call: () => Promise<T>) => Promise<T>;

/**
 * Returns a queue that runs one call at a time. A call on a share that does not respond occupies a thread of
 * the pool until the share returns, so the calls of one queue occupy at most one.
 * @see runtime/process/thread-pool.ts
 */
export function createCallQueue(): CallQueue {
  let lastCall: Promise<unknown> = Promise.resolve();
  return (call) => {
    const result = lastCall.then(call);
    lastCall = result.catch(() => {});
    return result;
  };
}
