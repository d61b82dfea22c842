/** The delays between the attempts of a recovery. */
import { dayMs } from "./scales.ts";

const minuteMs = 60_000;
/** Failed transfers cost about this much in the long run, or one attempt's bytes if that is more. */
const retryBytesPerDay = 100_000_000;

/**
 * The delay after `failures` consecutive failures: `firstMs` after the first, and then four times as long
 * each time, up to `maxMs`.
 */
export function backoffMs(failures: number, firstMs: number, maxMs: number): number {
  return Math.min(firstMs * 4 ** (failures - 1), maxMs);
}

/**
 * The delay after `failures` consecutive attempts that each transferred `bytes`. It reaches its limit with
 * the fourth.
 */
export function transferRetryMs(failures: number, bytes: number): number {
  const daysPerAttempt = Math.min(1, bytes / retryBytesPerDay);
  const maxMs = Math.max(minuteMs, dayMs * daysPerAttempt);
  const firstMs = maxMs / 4 ** 3;
  return backoffMs(failures, firstMs, maxMs);
}
