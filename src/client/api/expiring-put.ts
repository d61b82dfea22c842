/**
 * A put with a TTL. The key gets a lease of its own, whose ID contains a checksum of the key. Any client can
 * therefore tell such a lease from one that an application granted, and revoke it when it replaces the key.
 * In an embedded store, the ID also carries the time of expiry. See state/lease/DESIGN.md.
 */
import { hasReason } from "../../codec/errors/etcd-error.ts";
import type * as wire from "../../codec/gen/plain.ts";
import {
  isInPayloadRange,
  isLeaseOf,
  LeaseKind,
  leaseIdOf,
  payloadMax,
  timedPayloadOf,
} from "../../codec/lease-id.ts";
import { OutcomeUnknownError } from "../client-error.ts";
import { keepAliveOnce } from "../lease-keep-alive.ts";
import { put, txn } from "../methods/kv.ts";
import { leaseGrant, leaseTimeToLive } from "../methods/lease.ts";
import type { RequestOptions } from "../rpc-client.ts";
import { pause, remainingMs } from "../waiting.ts";
import type { Keyspace } from "./keyspace.ts";
import { cleanupWaitMs, revokeOnce } from "./leases.ts";

interface Write {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly ttlSeconds: number;
}

type Written = Pick<wire.PutResponse, "header">;

/** The LEASE value of `Compare.CompareTarget`. */
const leaseTarget = 4;

/** @throws OutcomeUnknownError if the key may have been written. It then expires as requested. */
export async function putExpiring(space: Keyspace, write: Write, call: RequestOptions): Promise<Written> {
  for (let attempt = 0; ; attempt++) {
    const timedLease = space.rpc.channel.sharesClock ? timedLeaseId(write, attempt) : undefined;
    try {
      if (timedLease === undefined) return await putWithNewLease(space, write, randomLeaseId(write), call);

      const written = await putWithTimedLease(space, write, timedLease, call);
      if (written !== undefined) return written;
    } catch (error) {
      // The ID was in use, or a failover took so long that the lease expired before the put.
      const needsNewLease = hasReason(error, "leaseExist", "leaseNotFound");
      if (!needsNewLease) throw error;
    }
  }
}

function randomLeaseId({ key }: Write): bigint {
  return leaseIdOf(LeaseKind.key, key, 1 + Math.floor(Math.random() * payloadMax));
}

/**
 * A key has one ID per second, so each attempt names a later time: by 0 s, 1 s, 2 to 3 s, 4 to 7 s and so on.
 * The TTL still applies. Returns undefined if the clock is not set, or if an ID cannot hold the time.
 */
function timedLeaseId({ key, ttlSeconds }: Write, attempt: number): bigint | undefined {
  const nowMs = Date.now();
  const delaySeconds = Math.floor(2 ** (attempt - 1) * (1 + Math.random()));
  const expiryMs = nowMs + (ttlSeconds + delaySeconds) * 1000;
  if (!isInPayloadRange(nowMs) || !isInPayloadRange(expiryMs)) return undefined;

  return leaseIdOf(LeaseKind.timedKey, key, timedPayloadOf(expiryMs));
}

/** Returns undefined, and writes nothing, if the lease exists and this put cannot share it. */
async function putWithTimedLease(
  space: Keyspace,
  write: Write,
  lease: bigint,
  call: RequestOptions,
): Promise<Written | undefined> {
  // A grant that fails would cost a log entry.
  const found = await unlessDenied(space.call(leaseTimeToLive, { ID: lease, keys: true }, call));
  if (found === undefined) return undefined;

  const exists = found.TTL >= 0n;
  if (exists && found.keys.length === 0) return undefined;

  if (!exists) {
    try {
      return await putWithNewLease(space, write, lease, call);
    } catch (error) {
      // A concurrent put of the key has granted it.
      if (!hasReason(error, "leaseExist")) throw error;
    }
  }
  return unlessDenied(putWithSameLease(space, write, lease, call));
}

/** A user who may only write can neither inspect the key's lease nor compare it. */
async function unlessDenied<T>(result: Promise<T>): Promise<T | undefined> {
  try {
    return await result;
  } catch (error) {
    if (hasReason(error, "permissionDenied")) return undefined;
    throw error;
  }
}

/** Renews the key's lease, and keeps it. Returns undefined if it has another TTL, or has lost the key. */
async function putWithSameLease(
  space: Keyspace,
  { key, value, ttlSeconds }: Write,
  lease: bigint,
  call: RequestOptions,
): Promise<Written | undefined> {
  const renewal = await keepAliveOnce(space.rpc, lease, call).catch((error: unknown) => {
    throw space.failure(error, call);
  });
  if (renewal.TTL !== BigInt(ttlSeconds)) return undefined;

  // The put that took the key from the lease may be about to revoke it, which would delete this write.
  const compare = [{ key, target: leaseTarget, lease }];
  const response = await space.call(
    txn,
    { compare, success: [{ request_put: { key, value, lease } }] },
    call,
  );
  return response.succeeded ? response : undefined;
}

async function putWithNewLease(
  space: Keyspace,
  { key, value, ttlSeconds }: Write,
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
