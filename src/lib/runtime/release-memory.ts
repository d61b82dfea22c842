/** Controls the garbage collector and the JIT of the calling thread. Only Bun can; on other runtimes these do nothing. */

interface Engine {
  gc(force: boolean): unknown;
  shrink(): void;
  readonly unsafe: { setJITPolicy?(scale: number): void };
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

/**
 * Discards the compiled code, which no collection frees while it is in use, and runs a synchronous collection. The code is
 * kept if another collection is in progress.
 */
export function discardCode(): void {
  engine?.shrink();
}

const compilation = { isDelayed: false, isSuspended: false };

/**
 * While delayed, a function must run 30 times as often before it is compiled. Varied load otherwise compiles thousands of
 * functions that are only warm. The binary starts that way (see compile.ts).
 */
export function delayCompilation(isDelayed: boolean): void {
  compilation.isDelayed = isDelayed;
  applyPolicy();
}

/** While suspended, nothing is compiled, and compiled code stays in use. */
export function suspendCompilation(isSuspended: boolean): void {
  compilation.isSuspended = isSuspended;
  applyPolicy();
}

function applyPolicy(): void {
  engine?.unsafe.setJITPolicy?.(compilation.isSuspended ? 1_000_000 : compilation.isDelayed ? 30 : 1);
}
