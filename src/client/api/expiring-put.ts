/**
 * A put with a TTL. The key gets a lease of its own, whose ID contains a checksum of the key. Any client can
 * therefore tell such a lease from one that an application granted, and revoke it when it replaces the key.
 */
import { hasReason } from "../../codec/errors/etcd-error.ts";
import type * as wire from "../../codec/gen/plain.ts";
import { isLeaseOf, LeaseKind, leaseIdOf, payloadMax } from "../../codec/lease-id.ts";
import { OutcomeUnknownError } from "../client-error.ts";
import { put } from "../methods/kv.ts";
import { leaseGrant, leaseTimeToLive } from "../methods/lease.ts";
import type { RequestOptions } from "../rpc-client.ts";
import { pause, remainingMs } from "../waiting.ts";
import type { ExpiringWrite, Keyspace, Written } from "./keyspace.ts";
import { cleanupWaitMs, revokeOnce } from "./leases.ts";

/** Makes one attempt, counted from 0. Resolves with undefined if it has written nothing. */
type Attempt = (attempt: number) => Promise<Written | undefined>;

/** @throws OutcomeUnknownError if the key may have been written. It then expires as requested. */
export function putExpiring(space: Keyspace, write: ExpiringWrite, call: RequestOptions): Promise<Written> {
  const { embedding } = space.connection;
  if (embedding !== undefined) return embedding.calls.track(embedding.timedPuts.put(space, write, call));

  return withAnyLease(() => putWithNewLease(space, write, randomLeaseId(write.key), call));
}

/** Tries lease IDs until the put can use one. */
export async function withAnyLease(tryPut: Attempt): Promise<Written> {
  for (let attempt = 0; ; attempt++) {
    try {
      const written = await tryPut(attempt);
      if (written !== undefined) return written;
    } catch (error) {
      // The ID was in use, or a failover took so long that the lease expired before the put.
      const needsNewLease = hasReason(error, "leaseExist", "leaseNotFound");
      if (!needsNewLease) throw error;
    }
  }
}

export const randomLeaseId = (key: Uint8Array): bigint =>
  leaseIdOf(LeaseKind.key, key, 1 + Math.floor(Math.random() * payloadMax));

export async function putWithNewLease(
  space: Keyspace,
  { key, value, ttlSeconds }: ExpiringWrite,
  lease: bigint,
  call: RequestOptions,
): Promise<Written> {
  await space.call(leaseGrant, { ID: lease, TTL: BigInt(ttlSeconds) }, call);

  const send = (prev_kv: boolean) => space.call(put, { key, value, lease, prev_kv }, call);
  let response: wire.PutResponse;
  try {
    response = await send(true).catch((error: unknown) => {
      // A user who may only write cannot request the previous key.
      if (hasReason(error, "permissionDenied")) return send(false);
      throw error;
    });
  } catch (error) {
    const mayHaveKey = error instanceof OutcomeUnknownError;
    if (!mayHaveKey) await discard(space, lease, call);
    throw error;
  }

  const replaced = response.prev_kv?.lease ?? 0n;
  const belongsToKey =
    isLeaseOf(LeaseKind.key, key, replaced) || isLeaseOf(LeaseKind.timedKey, key, replaced);
  if (belongsToKey) await discard(space, replaced, call);
  return response;
}

/** Revokes a lease unless it has keys. Never rejects, because a lease that remains still expires. */
function discard(space: Keyspace, ID: bigint, { signal, deadlineMs }: RequestOptions): Promise<void> {
  const revoke = async (): Promise<void> => {
    const call = space.start({});
    const { TTL, keys } = await space.call(leaseTimeToLive, { ID, keys: true }, call);
    // Once the lease is gone, a later put may grant its ID again. The revocation is therefore not retried.
    if (TTL >= 0n && keys.length === 0) await space.call(revokeOnce, { ID }, call);
  };

  // Waiting keeps a fast writer from accumulating revocations.
  const waitMs = Math.min(cleanupWaitMs, remainingMs(deadlineMs));
  return pause(waitMs, signal, space.connection.beforeClose(revoke()));
}
