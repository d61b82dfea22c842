/** Cancelable waits that use only APIs that browsers also have. */
import { messageOf } from "../lib/caught.ts";
import { limitDelay } from "../lib/sleep.ts";

const abortListeners = new WeakMap<AbortSignal, Set<() => void>>();

/**
 * Calls `listener` when `signal` aborts, or now if it has. Returns a function that removes the listener.
 * Unlike `addEventListener`, both take constant time, which matters when thousands of calls share a signal.
 */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (signal?.aborted) listener();
  if (signal === undefined || signal.aborted) return () => {};

  const listeners = abortListeners.get(signal) ?? new Set();
  abortListeners.set(signal, listeners);
  if (listeners.size === 0) signal.addEventListener("abort", notifyListeners);
  listeners.add(listener);

  return () => {
    listeners.delete(listener);
    if (listeners.size === 0) signal.removeEventListener("abort", notifyListeners);
  };
}

function notifyListeners(this: AbortSignal): void {
  for (const listener of abortListeners.get(this)!) listener();
}

/**
 * Resolves after `delayMs`, when `signal` aborts or when `early` settles, whichever is first. Never rejects,
 * and always handles a rejection of `early`.
 */
export function pause(delayMs: number, signal?: AbortSignal, early?: Promise<unknown>): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", done);
      resolve();
    };
    const timer = setTimeout(done, limitDelay(Math.max(0, delayMs)));
    signal?.addEventListener("abort", done);
    early?.then(done, done);
    if (signal?.aborted) done();
  });
}

/** Returns the time until a deadline on the `performance.now()` clock; Infinity if there is none. */
export const remainingMs = (deadlineMs: number | undefined): number =>
  deadlineMs === undefined ? Number.POSITIVE_INFINITY : deadlineMs - performance.now();

/** When a call times out, on the `performance.now()` clock. */
export interface Deadline {
  /** Undefined if it never does. */
  readonly deadlineMs?: number | undefined;
  /** Returns a time that replaces an earlier `deadlineMs`. It advances while an embedded store restarts. */
  readonly deadlineMsMin?: (() => number) | undefined;
}

/** Returns the deadline as it stands now. */
export function currentDeadline({ deadlineMs, deadlineMsMin }: Deadline): number | undefined {
  if (deadlineMs === undefined || deadlineMsMin === undefined) return deadlineMs;
  return Math.max(deadlineMs, deadlineMsMin());
}

/** Returns the time until the deadline as it stands now; Infinity if there is none. */
export const timeLeftMs = (deadline: Deadline): number => remainingMs(currentDeadline(deadline));

/** Like `pause`, but until a deadline, which may advance meanwhile. */
export async function pauseUntil(
  deadline: Deadline,
  signal: AbortSignal | undefined,
  early: Promise<unknown>,
): Promise<void> {
  let hasSettled = false;
  const settled = Promise.allSettled([early]).then(() => (hasSettled = true));

  for (;;) {
    const deadlineMs = currentDeadline(deadline);
    await pause(remainingMs(deadlineMs), signal, settled);

    const hasAdvanced = currentDeadline(deadline) !== deadlineMs;
    if (hasSettled || signal?.aborted || !hasAdvanced) return;
  }
}

/**
 * Returns a controller that also aborts, with the same reason, when one of `parents` does. The caller must
 * abort it eventually, which removes its listeners. `AbortSignal.any` leaves that to the garbage collector.
 */
export function childController(...parents: readonly (AbortSignal | undefined)[]): AbortController {
  const child = new AbortController();
  const removers = parents.map((parent) => onAbort(parent, () => child.abort(parent!.reason)));
  const detach = (): void => {
    for (const remove of removers) remove();
  };

  if (child.signal.aborted) detach();
  else child.signal.addEventListener("abort", detach);
  return child;
}

/** How long a function of the application may take before it counts as failed, and is called again. */
const applicationTimeoutMs = 15_000;

/**
 * Calls a function that the application supplied. Its error, or its silence, becomes an Error that names it.
 */
export async function callApplication<T>(
  name: string,
  run: () => Promise<T>,
  signal: AbortSignal,
): Promise<T> {
  const result = run();
  await pause(applicationTimeoutMs, signal, result);
  try {
    return await Promise.race([
      result,
      Promise.reject(new Error(`no result within ${applicationTimeoutMs} ms`)),
    ]);
  } catch (cause) {
    throw new Error(`${name} failed: ${messageOf(cause)}`, { cause });
  }
}

const repeatMs = { first: 100, max: 5_000 } as const;

/**
 * Runs `step` until `signal` aborts, and reports its errors. The delay between runs grows while they are
 * short.
 */
export async function repeat(
  step: () => Promise<unknown>,
  signal: AbortSignal,
  report: (error: unknown) => void,
): Promise<void> {
  for (let waitMs = 0; !signal.aborted;) {
    const startedMs = performance.now();
    await step().catch((error: unknown) => signal.aborted || report(error));
    const wasShort = performance.now() - startedMs < repeatMs.max;
    waitMs = (wasShort && Math.min(repeatMs.max, 2 * waitMs)) || repeatMs.first;
    await pause(waitMs * (0.5 + Math.random() / 2), signal);
  }
}
