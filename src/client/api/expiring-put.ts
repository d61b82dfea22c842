/**
 * A put with a TTL. The key gets a lease of its own, whose ID contains a checksum of the key. Any client can
 * therefore tell such a lease from one that an application granted, and revoke it when it replaces the key.
 */
import { hasReason } from "../../codec/errors/etcd-error.ts";
import type * as wire from "../../codec/gen/plain.ts";
import { belongsToKey, LeaseKind, leaseIdOf, payloadMax } from "../../codec/lease-id.ts";
import { OutcomeUnknownError } from "../client-error.ts";
import { put } from "../methods/kv.ts";
import { leaseGrant, leaseTimeToLive } from "../methods/lease.ts";
import type { RequestOptions } from "../rpc-client.ts";
import { pause, remainingMs } from "../waiting.ts";
import type { ExpiringWrite, Expiry, Keyspace, Written } from "./keyspace.ts";
import { cleanupWaitMs, revokeOnce } from "./leases.ts";

/** Makes one attempt, counted from 0. Resolves with undefined if it has written nothing. */
type Attempt<Result> = (attempt: number) => Promise<Result | undefined>;

/** @throws OutcomeUnknownError if the key may have been written. It then expires as requested. */
export function putExpiring(space: Keyspace, write: ExpiringWrite, call: RequestOptions): Promise<Written> {
  const { embedding } = space.connection;
  if (embedding !== undefined) return embedding.calls.track(embedding.timedPuts.put(space, write, call));

  return withAnyLease(() => putWithNewLease(space, write, randomLeaseId(write.key), call));
}

/**
 * Runs `create`, a transaction that attaches a new key to `lease` if it succeeds.
 * @throws OutcomeUnknownError if the key may have been written. It then expires as requested.
 */
export function createExpiring(
  space: Keyspace,
  expiry: Expiry,
  call: RequestOptions,
  create: (lease: bigint) => Promise<wire.TxnResponse>,
): Promise<wire.TxnResponse> {
  return withAnyLease(async (attempt) => {
    const lease = space.connection.embedding?.timedLeaseId(expiry, attempt) ?? randomLeaseId(expiry.key);
    const response = await grantAndWrite(space, { ...expiry, lease }, call, () => create(lease));
    if (!response.succeeded) await discard(space, lease, call);
    return response;
  });
}

/** Tries lease IDs until the put can use one. */
export async function withAnyLease<Result>(tryPut: Attempt<Result>): Promise<Result> {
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

/** The fields of a `PutRequest` that set the value, or keep it. */
export const valueFields = (value: Uint8Array | undefined) => (value ? { value } : { ignore_value: true });

export async function putWithNewLease(
  space: Keyspace,
  { key, value, ttlSeconds }: ExpiringWrite,
  lease: bigint,
  call: RequestOptions,
): Promise<Written> {
  const send = (prev_kv: boolean) => space.call(put, { key, ...valueFields(value), lease, prev_kv }, call);
  const write = () =>
    send(true).catch((error: unknown) => {
      // A user who may only write cannot request the previous key.
      if (hasReason(error, "permissionDenied")) return send(false);
      throw error;
    });
  const response = await grantAndWrite(space, { lease, ttlSeconds }, call, write);

  const replaced = response.prev_kv?.lease ?? 0n;
  if (belongsToKey(key, replaced)) await discard(space, replaced, call);
  return response;
}

/** Leaves no lease if the write is rejected. */
async function grantAndWrite<Response>(
  space: Keyspace,
  { lease, ttlSeconds }: { readonly lease: bigint; readonly ttlSeconds: number },
  call: RequestOptions,
  write: () => Promise<Response>,
): Promise<Response> {
  await space.call(leaseGrant, { ID: lease, TTL: BigInt(ttlSeconds) }, call);

  try {
    return await write();
  } catch (error) {
    const mayHaveKey = error instanceof OutcomeUnknownError;
    if (!mayHaveKey) await discard(space, lease, call);
    throw error;
  }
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
