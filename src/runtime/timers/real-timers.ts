/**
 * The runtime's own timers, whatever a test runner puts in their place. The npm package uses these instead of
 * the globals (scripts/package-timers.ts), because a server under fake timers would complete no write. `Date`
 * stays the test's, so that advancing it expires keys.
 */
import timers from "node:timers";
import promises from "node:timers/promises";
import { spareTimers } from "./spare-timers.ts";

type Globals = typeof globalThis;
type TimerName = keyof typeof spareTimers;

/** Vitest and Jest use @sinonjs/fake-timers, whose fakes refer to a clock that keeps the originals. */
function unfaked<Name extends keyof Globals>(name: Name): Globals[Name] {
  const current = globalThis[name] as { clock?: Record<string, unknown> } | undefined;
  return (current?.clock?.[`_${name}`] ?? current) as Globals[Name];
}

/** node:test binds private methods, and keeps the originals to itself. It replaces node:timers too. */
const isNodeMock = ({ name }: { name: string }): boolean => name.startsWith("bound #");

function realTimer<Name extends TimerName>(name: Name): Globals[Name] {
  const timer = unfaked(name) ?? timers[name];
  if (isNodeMock(timer)) return spareTimers[name] as unknown as Globals[Name];

  // The fakes of Bun, and Jest's legacy ones, leave node:timers alone.
  const isFake = "clock" in timer || "_isMockFunction" in timer;
  return isFake ? (timers[name] as Globals[Name]) : timer;
}

export const setTimeout = realTimer("setTimeout");
export const clearTimeout = realTimer("clearTimeout");
export const setInterval = realTimer("setInterval");
export const clearInterval = realTimer("clearInterval");
export const setImmediate = realTimer("setImmediate");
export const clearImmediate = realTimer("clearImmediate");
export const queueMicrotask = unfaked("queueMicrotask");
export const performance = unfaked("performance");

interface WaitOptions {
  readonly signal?: AbortSignal | undefined;
  readonly ref?: boolean | undefined;
}

function wait<T>(
  delayMs: number,
  value?: T,
  { signal, ref = true }: WaitOptions = {},
): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const abort = () => {
      clearTimeout(timer);
      const error = new Error("The operation was aborted", { cause: signal!.reason });
      reject(Object.assign(error, { name: "AbortError", code: "ABORT_ERR" }));
    };
    const timer = setTimeout(() => {
      signal?.removeEventListener("abort", abort);
      resolve(value);
    }, delayMs);

    if (!ref) timer.unref();
    if (signal?.aborted) abort();
    else signal?.addEventListener("abort", abort, { once: true });
  });
}

/** `setTimeout` of node:timers/promises. A runner that has replaced the global may have replaced that too. */
export const promisedTimeout = setTimeout === globalThis.setTimeout ? promises.setTimeout : wait;

/** `setImmediate` of node:timers/promises, without arguments. */
export const promisedImmediate = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
