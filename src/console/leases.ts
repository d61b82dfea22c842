/** Lease operations. Only the leader can serve them. */
import { leaseGrant, leaseRevoke, leaseTimeToLive } from "../client/methods/lease.ts";
import { toBinaryKey } from "../lib/binary-key.ts";
import { call } from "./api.ts";
import { writeAndVerify } from "./outcome.ts";

export const maxConcurrentRequests = 8;

export interface Lease {
  readonly id: bigint;
  readonly grantedTtl: number;
  /** The latest expiry without a renewal, in `performance.now()` time. */
  readonly endsAt: number;
  /** Sorted. Empty unless the keys were requested. */
  readonly keys: readonly string[];
}

export const secondsLeft = ({ endsAt }: Lease): number => Math.max(0, (endsAt - performance.now()) / 1_000);

export const haveSameKeys = (a: readonly string[], b: readonly string[]): boolean =>
  a.length === b.length && a.every((key, at) => key === b[at]);

/** Returns undefined if the lease has expired or was revoked. */
export async function readLease(id: bigint, { withKeys = false } = {}): Promise<Lease | undefined> {
  const { TTL, grantedTTL, keys } = await call(leaseTimeToLive, { ID: id, keys: withKeys });
  if (TTL < 0n) return undefined;

  // The server rounds the time left down.
  const endsAt = performance.now() + Math.min(Number(TTL) + 1, Number(grantedTTL)) * 1_000;
  return { id, grantedTtl: Number(grantedTTL), endsAt, keys: keys.map(toBinaryKey).sort() };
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

/**
 * Grants a lease with the TTL that the user has typed, and returns its ID.
 * @throws Error unless that is a positive integer.
 */
export async function grantLease(seconds: string): Promise<bigint> {
  if (!/^[1-9]\d{0,17}$/.test(seconds))
    throw new Error("the TTL must be a positive integer number of seconds");

  // With an ID from the server, a lease whose response is lost could not be found.
  const ID = (crypto.getRandomValues(new BigUint64Array(1))[0]! >> 1n) | 1n;
  await writeAndVerify(
    () => call(leaseGrant, { ID, TTL: BigInt(seconds) }),
    async () => (await readLease(ID)) !== undefined,
  );
  return ID;
}

export const revokeLease = (ID: bigint): Promise<void> =>
  writeAndVerify(
    () => call(leaseRevoke, { ID }),
    async () => (await readLease(ID)) === undefined,
  );
