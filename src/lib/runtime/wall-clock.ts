/** Wall-clock time with microsecond precision, which `Date` lacks. */

let originMs = Number.NaN;
/**
 * If the wall clock and the monotonic clock diverge by this much, the wall clock is considered to have been
 * set.
 */
const skewMsMax = 20;
/** Maximum attempts to read both clocks without the process being paused in between. */
const readsMax = 5;

/**
 * Returns fractional milliseconds since the Unix epoch. Follows the monotonic clock and resynchronizes when
 * the system clock is set, so log timestamps are in order unless the clock is set back.
 */
export function preciseWallMs(): number {
  let beforeMs = performance.now();
  for (let reads = 1; ; reads++) {
    const coarse = Date.now();
    const monotonic = performance.now();
    const precise = originMs + monotonic;
    if (Math.abs(precise - coarse) < skewMsMax) return precise;
    // Resynchronize only if the difference was not caused by a process pause between the two readings.
    if (monotonic - beforeMs < 1 || reads === readsMax) {
      originMs = coarse - monotonic;
      return coarse;
    }
    beforeMs = monotonic;
  }
}

/** Returns the local UTC offset in minutes, positive east of Greenwich. */
export const localZone = (atMs: number): number => -new Date(atMs).getTimezoneOffset();
