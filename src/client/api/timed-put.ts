/**
 * A put with a TTL in an embedded store, which shares its clock with the client. The lease ID also carries
 * the time of expiry: see state/lease/DESIGN.md. The clients for remote servers and browsers do not load
 * this.
 */
import { hasReason } from "../../codec/errors/etcd-error.ts";
import { isInPayloadRange, LeaseKind, leaseIdOf, timedPayloadOf } from "../../codec/lease-id.ts";
import { CallQueue } from "../concurrency/call-queue.ts";
import { keepAliveOnce } from "../lease-keep-alive.ts";
import { txn } from "../methods/kv.ts";
import { leaseTimeToLive } from "../methods/lease.ts";
import { type RequestOptions, throwIfContextDone } from "../rpc-client.ts";
import { toByteString } from "../text.ts";
import { pause, remainingMs } from "../waiting.ts";
import { putWithNewLease, putWithRandomLease, withAnyLease } from "./expiring-put.ts";
import type { ExpiringWrite, Keyspace, Written } from "./keyspace.ts";

/** The LEASE value of `Compare.CompareTarget`. */
const leaseTarget = 4;

export class TimedPuts {
  /** Concurrent puts of a key would compete for one lease ID, and a retry would overwrite a later put. */
  readonly #queue = new CallQueue(1);

  /** @see putExpiring */
  async put(space: Keyspace, write: ExpiringWrite, call: RequestOptions): Promise<Written> {
    const ticket = this.#queue.enter([toByteString(write.key)]);
    try {
      if (ticket.admitted) await untilAdmitted(space, ticket.admitted, call);

      return await withAnyLease((attempt) => {
        const lease = timedLeaseId(write, attempt);
        if (lease === undefined) return putWithRandomLease(space, write, call);
        return putWithTimedLease(space, write, lease, call);
      });
    } finally {
      ticket.leave();
    }
  }
}

/** Rejects if the call times out or is aborted first. */
async function untilAdmitted(space: Keyspace, admitted: Promise<void>, call: RequestOptions): Promise<void> {
  await pause(remainingMs(call.deadlineMs), call.signal, admitted);
  try {
    throwIfContextDone(call);
  } catch (error) {
    throw space.failure(error, call);
  }
}

/**
 * A key has one ID per second, so each attempt names a later time: by 0 s, 1 s, 2 to 3 s, 4 to 7 s and so on.
 * The TTL still applies. Returns undefined if the clock is not set, or if an ID cannot hold the time.
 */
function timedLeaseId({ key, ttlSeconds }: ExpiringWrite, attempt: number): bigint | undefined {
  const nowMs = Date.now();
  const delaySeconds = Math.floor(2 ** (attempt - 1) * (1 + Math.random()));
  const expiryMs = nowMs + (ttlSeconds + delaySeconds) * 1000;
  if (!isInPayloadRange(nowMs) || !isInPayloadRange(expiryMs)) return undefined;

  return leaseIdOf(LeaseKind.timedKey, key, timedPayloadOf(expiryMs));
}

/** Returns undefined, and writes nothing, if the lease exists and this put cannot share it. */
async function putWithTimedLease(
  space: Keyspace,
  write: ExpiringWrite,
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
  { key, value, ttlSeconds }: ExpiringWrite,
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
