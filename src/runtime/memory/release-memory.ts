/** Controls the garbage collector of the calling thread. Only Bun can; on other runtimes these do nothing. */

interface Engine {
  gc(force: boolean): unknown;
}

const engine = (globalThis as { Bun?: Engine }).Bun;

export const canCollect = engine !== undefined;

/** Runs a synchronous collection, which blocks the event loop. */
export function collectNow(): void {
  engine?.gc(true);
}

/** Requests a collection without blocking. */
export function collectSoon(): void {
  engine?.gc(false);
}
