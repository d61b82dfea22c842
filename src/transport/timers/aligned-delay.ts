/** Timers that end at multiples of the same period share one wake-up of the process. */

/**
 * A runtime timer can fire slightly early. A multiple that is closer than this part of the period counts as
 * reached.
 */
const reachedFraction = 1 / 8;

/** Returns the delay until the next multiple of `periodMs`. */
export function untilNextMultipleMs(nowMs: number, periodMs: number): number {
  return (Math.floor(nowMs / periodMs + reachedFraction) + 1) * periodMs - nowMs;
}

/** Shortens `delayMs`, so that it ends at a multiple of `periodMs`. Returns it unchanged if it spans none. */
export function alignedDelayMs(nowMs: number, delayMs: number, periodMs: number): number {
  const firstMs = untilNextMultipleMs(nowMs, periodMs);
  if (firstMs >= delayMs) return delayMs;

  return firstMs + Math.floor((delayMs - firstMs) / periodMs) * periodMs;
}
