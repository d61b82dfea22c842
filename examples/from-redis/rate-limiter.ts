/** A rate limiter with fixed windows. See ../../docs/clients/from-redis.md. */
import type { KeyValues } from "etclite/client";

export interface Limit {
  readonly requests: number;
  /** A whole number, from 1. */
  readonly windowSeconds: number;
}

/** The client's default timeout. A request that has waited so long must still find its window's count. */
const waitSecondsMax = 15;

/** Counts a request of `name`, and returns true, unless that has used up its current window. */
export async function isAllowed(kv: KeyValues, name: string, limit: Limit): Promise<boolean> {
  // The clock ends a window. A TTL is too coarse for that, and only removes the old keys.
  const window = Math.floor(Date.now() / (1000 * limit.windowSeconds));
  const key = `${name}/${window}`;
  const ttlSeconds = limit.windowSeconds + waitSecondsMax;

  // A flood costs one read per request.
  const counted = (await kv.getJson<number>(key)) ?? 0;
  if (counted >= limit.requests) return false;

  // The function may run several times, and its last run decides. By returning undefined, it writes nothing.
  let isBelowLimit = false;
  const countRequest = (count = 0) => {
    isBelowLimit = count < limit.requests;
    return isBelowLimit ? count + 1 : undefined;
  };
  await kv.updateJson<number>(key, countRequest, { ttlSeconds });
  return isBelowLimit;
}
