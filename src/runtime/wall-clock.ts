/** Wall-clock time with microsecond precision, which `Date` lacks. */
import { openLibc } from "./libc.ts";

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

/** `struct tm` as 64-bit words, and the index of `tm_gmtoff` in it. */
const tmWords = 7;
const gmtoffWord = 5;

/**
 * Resolves to `localZone`, by the C library if possible: the first local `Date` loads ICU's time zones, which
 * takes 6 ms.
 */
export async function openLocalZone(): Promise<(atMs: number) => number> {
  const libc = await openLibc({ localtime_r: { parameters: ["buffer", "buffer"], result: "i64" } });
  if (libc === undefined) return localZone;
  return (atMs) => {
    const time = BigInt64Array.of(BigInt(Math.floor(atMs / 1000)));
    const tm = new BigInt64Array(tmWords);
    libc.localtime_r(new Uint8Array(time.buffer), new Uint8Array(tm.buffer));
    return Number(tm[gmtoffWord]) / 60;
  };
}
