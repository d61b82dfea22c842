/**
 * Distinguishes a transient read error from corruption. A disk may fail reads for a few seconds, or return
 * wrong bytes once, so the result of one read proves nothing.
 */
import { setTimeout as delay } from "node:timers/promises";
import type { Clock } from "../../lib/clock.ts";
import { sleep } from "../../lib/sleep.ts";
import { systemClock } from "../system-clock.ts";

/** A read that has failed for this long is not a transient error. */
export const transientMsMax = 10_000;

/**
 * The delay before the next attempt at a read that has been failing for `failingMs`: from 20 ms to 10
 * minutes.
 */
export const retryDelayMs = (failingMs: number): number => Math.min(Math.max(20, failingMs / 2), 600_000);

export interface ConfirmOptions<T> {
  readonly clock?: Clock | undefined;
  /**
   * Makes the next attempt read the disk instead of a cache. It counts as a failed attempt if it rejects with
   * EIO.
   */
  readonly dropCaches?: (() => Promise<unknown> | undefined) | undefined;
  /** Selects the errors that need no confirmation. */
  readonly isFinal?: (error: unknown) => boolean;
  /** Describes a result that needs confirmation, as an error does. Undefined accepts it. */
  readonly findingOf?: (result: T) => string | undefined;
}

/**
 * Repeats `read` until it succeeds, or has the same error or finding twice in a row. EIO confirms nothing.
 * The last outcome stands `transientMsMax` after the first EIO or disagreement. The time before that does not
 * count, or a long read would be decided by its first failure.
 */
export async function confirmRead<T>(read: () => Promise<T>, options: ConfirmOptions<T> = {}): Promise<T> {
  const { clock = systemClock, dropCaches, findingOf = () => undefined, isFinal } = options;
  let startMs: number | undefined;
  const failingMs = () => {
    startMs ??= clock.monotonicMs();
    return clock.monotonicMs() - startMs;
  };

  let previous: string | undefined;
  for (;;) {
    const attempt = read();
    let isIoError = false;
    const findingOfError = (error: unknown) => {
      isIoError = mayBeTransient(error);
      return isFinal?.(error) ? undefined : String(error);
    };
    const finding = await attempt.then(findingOf, findingOfError);

    const isConfirmed = finding === previous && !isIoError;
    if (finding === undefined || isConfirmed) return attempt;

    const isUnstable = isIoError || previous !== undefined;
    if (isUnstable && failingMs() >= transientMsMax) return attempt;
    previous = finding;

    // Drop the caches before the next attempt. Wait after each I/O error, from the read or from dropping
    // them.
    do {
      if (isIoError) {
        previous = undefined;
        await wait(clock, retryDelayMs(failingMs()));
      }
      const dropped = dropCaches?.();
      const hasDropFailed = await dropped?.then(() => false, mayBeTransient);
      isIoError = hasDropFailed === true;
    } while (isIoError && failingMs() < transientMsMax);
  }
}

function wait(clock: Clock, delayMs: number): Promise<void> {
  // The timers of a `Clock` do not keep a starting process alive.
  return clock === systemClock ? delay(delayMs) : sleep(clock, delayMs);
}

/** Whether `error` is, or was caused by, EIO or corruption that may be an I/O error. */
function mayBeTransient(error: unknown): boolean {
  if (!(error instanceof Error)) return false;
  const { code, isUnconfirmed } = error as { code?: unknown; isUnconfirmed?: boolean };
  return code === "EIO" || isUnconfirmed === true || mayBeTransient(error.cause);
}
