/** Lease lookups. Only the leader can serve them. */
import { leaseTimeToLive } from "../client/methods/lease.ts";
import { toBinaryKey } from "../lib/binary-key.ts";
import { call } from "./api.ts";

const maxConcurrentRequests = 8;

export interface Lease {
  readonly id: bigint;
  readonly grantedTtl: number;
  /** The expiry in `performance.now()` time. */
  readonly endsAt: number;
  /** Empty unless the keys were requested. */
  readonly keys: readonly string[];
}

export const secondsLeft = ({ endsAt }: Lease): number => Math.max(0, (endsAt - performance.now()) / 1_000);

/** Returns undefined if the lease has expired or was revoked. */
export async function readLease(id: bigint, { withKeys = false } = {}): Promise<Lease | undefined> {
  const { TTL, grantedTTL, keys } = await call(leaseTimeToLive, { ID: id, keys: withKeys });
  if (TTL < 0n) return undefined;
  const endsAt = performance.now() + Number(TTL) * 1_000;
  return { id, grantedTtl: Number(grantedTTL), endsAt, keys: keys.map(toBinaryKey) };
}

/** Returns those of the leases that exist. */
export async function readLeases(ids: readonly bigint[], { withKeys = false } = {}): Promise<Lease[]> {
  const found: Lease[] = [];
  for (let at = 0; at < ids.length; at += maxConcurrentRequests) {
    const some = ids.slice(at, at + maxConcurrentRequests).map((id) => readLease(id, { withKeys }));
    found.push(...(await Promise.all(some)).filter((lease) => lease !== undefined));
  }
  return found;
}
