/**
 * A put with a TTL. The key gets a lease of its own, whose ID contains a checksum of the key. Any client can
 * therefore tell such a lease from one that an application granted, and revoke it when it replaces the key.
 */
import { hasReason } from "../../codec/errors/etcd-error.ts";
import type * as wire from "../../codec/gen/plain.ts";
import { OutcomeUnknownError } from "../client-error.ts";
import { put } from "../methods/kv.ts";
import { leaseGrant, leaseRevoke, leaseTimeToLive } from "../methods/lease.ts";
import type { RequestOptions } from "../rpc-client.ts";
import { pause, remainingMs } from "../waiting.ts";
import type { Keyspace } from "./keyspace.ts";
import { cleanupWaitMs } from "./leases.ts";

interface Write {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/**
 * Returns the lease ID whose upper 31 bits are `salt`, and whose lower 32 bits are the salted FNV-1a hash of
 * `key`.
 */
function leaseIdFor(key: Uint8Array, salt: number): bigint {
  let hash = 0x811c9dc5 ^ salt;
  for (const byte of key) hash = Math.imul(hash ^ byte, 0x01000193);
  return (BigInt(salt) << 32n) | BigInt(hash >>> 0);
}

const isLeaseFor = (key: Uint8Array, id: bigint): boolean => id === leaseIdFor(key, Number(id >> 32n));

/** @throws OutcomeUnknownError if the key may have been written. It then expires as requested. */
export async function putExpiring(
  space: Keyspace,
  write: Write,
  ttlSeconds: number,
  call: RequestOptions,
): Promise<wire.PutResponse> {
  for (;;) {
    const salt = 1 + Math.floor(Math.random() * (2 ** 31 - 1));
    const lease = leaseIdFor(write.key, salt);
    try {
      await space.call(leaseGrant, { ID: lease, TTL: BigInt(ttlSeconds) }, call);
      return await putWithLease(space, write, lease, call);
    } catch (error) {
      // The ID was in use, or a failover took so long that the lease expired before the put.
      const needsNewLease = hasReason(error, "leaseExist", "leaseNotFound");
      if (!needsNewLease) throw error;
    }
  }
}

async function putWithLease(
  space: Keyspace,
  write: Write,
  lease: bigint,
  call: RequestOptions,
): Promise<wire.PutResponse> {
  const send = (prev_kv: boolean) => space.call(put, { ...write, lease, prev_kv }, call);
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
  if (replaced > 0n && isLeaseFor(write.key, replaced)) await discard(space, replaced, call);
  return response;
}

/** Revokes a lease unless it has keys. Never rejects, because a lease that remains still expires. */
function discard(space: Keyspace, ID: bigint, { signal, deadlineMs }: RequestOptions): Promise<void> {
  const revoke = async (): Promise<void> => {
    const call = space.start({});
    const { keys } = await space.call(leaseTimeToLive, { ID, keys: true }, call);
    if (keys.length === 0) await space.call(leaseRevoke, { ID }, call);
  };

  // Waiting keeps a fast writer from accumulating revocations.
  const waitMs = Math.min(cleanupWaitMs, remainingMs(deadlineMs));
  return pause(waitMs, signal, space.connection.beforeClose(revoke()));
}
