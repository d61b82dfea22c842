/** The methods that read leases: LeaseTimeToLive and LeaseLeases. */

import { reportExpiredHeader } from "../../../codec/embedded-headers.ts";
import { hasReason } from "../../../codec/errors/etcd-error.ts";
import { errors } from "../../../codec/errors/table.ts";
import { toBinary } from "../../../codec/messages.ts";
import type { LeaseId } from "../../../lib/ids.ts";
import type { Steps } from "../../../lib/steps.ts";
import { leaseKeysLimit } from "../../../server/leases/lease-keys-limit.ts";
import { checkUser } from "../../../state/auth/permission.ts";
import type { GrpcCall, SingleRequestHandler } from "../../../transport/grpc.ts";
import { asCaller } from "../caller.ts";
import { linearized, responseHeader } from "../handler.ts";
import { encodeItems, type Meter, respondWithList, unaryResponding } from "../lists.ts";
import type { RpcMethod } from "../method.ts";
import type { LeaseSource } from "../server-view.ts";
import { type KeyCheck, withReadCheck } from "./check-keys.ts";

/** Lease.LeaseTimeToLive. For an unknown lease it returns a TTL of -1 instead of an error. */
export const timeToLiveMethod: RpcMethod<LeaseSource> = {
  path: "/etcdserverpb.Lease/LeaseTimeToLive",
  access: "in the handler",
  learnerServes: "none",
  handler: timeToLiveHandler,
};

function timeToLiveHandler(server: LeaseSource): SingleRequestHandler {
  return unaryResponding("LeaseTimeToLiveRequest", async (request, call) => {
    const id = request.ID as LeaseId;
    await asCaller(server, call, async (caller) => checkUser(server.auth.state, caller));

    // The ID of a retired lease would otherwise seem taken, and its former key about to expire.
    const mayBeRetired = server.lessor.isRetired(id) || server.lessor.isExpired(id, server.leases.nowMs());
    if (mayBeRetired) await server.keyLeases?.revokeRetired();

    try {
      await respondWithTimes(server, call, id, request.keys);
    } catch (error) {
      if (!hasReason(error, "leaseNotFound")) throw error;
      call.respond(toBinary("LeaseTimeToLiveResponse", { header: responseHeader(server), ID: id, TTL: -1n }));
    }
  });
}

/** @throws EtcdError `leaseNotFound` */
async function respondWithTimes(
  server: LeaseSource,
  call: GrpcCall,
  id: LeaseId,
  withKeys: boolean,
): Promise<void> {
  const { grantedTtlSeconds, remainingSeconds } = await server.leaseCalls.times(id);
  const encodeTimes = () => {
    const reportsExpired = call.metadata.get(reportExpiredHeader) !== undefined;
    const isExpired = reportsExpired && server.lessor.isExpired(id, server.leases.nowMs());
    return toBinary("LeaseTimeToLiveResponse", {
      header: responseHeader(server),
      ID: id,
      TTL: isExpired ? -1n : BigInt(remainingSeconds),
      grantedTTL: BigInt(grantedTtlSeconds),
    });
  };
  if (!withKeys) {
    call.respond(encodeTimes());
    return;
  }

  // A follower reads the keys itself, because no budget could pace the leader's responses.
  await linearized(server);
  await respondWithReadable(server, call, function* (check, meter) {
    const encodeUpTo = (keptBytesMax: number) => encodeKeys(server, id, check, meter, keptBytesMax);
    const keys = (yield* encodeUpTo(uncountedBytesMax)) ?? (yield* encodeUpTo(Number.POSITIVE_INFINITY))!;
    if (!server.lessor.has(id)) throw errors.leaseNotFound();
    return [encodeTimes(), ...keys];
  });
}

const batchMax = { keys: 1024, bytes: 64 * 1024 };
/** A longer list is counted to its end first, so that one above the limit takes no memory. */
const uncountedBytesMax = 8 * 1024 * 1024;

/**
 * Encodes the keys as they are read, because an array for each takes far more memory than a short key. Above
 * `keptBytesMax`, it only checks them, and returns undefined.
 */
function* encodeKeys(
  server: LeaseSource,
  id: LeaseId,
  check: KeyCheck | undefined,
  meter: Meter,
  keptBytesMax: number,
): Steps<Uint8Array[] | undefined> {
  const countTowardsLimit = leaseKeysLimit(server.settings);
  let totalBytes = 0;
  const parts: Uint8Array[] = [];
  let batch = { keys: [] as Uint8Array[], bytes: 0 };
  const encodeBatch = () => {
    const part = toBinary("LeaseTimeToLiveResponse", { keys: batch.keys });
    countTowardsLimit(part.length);
    totalBytes += part.length;
    if (totalBytes > keptBytesMax) parts.length = 0;
    else {
      meter(part.length);
      parts.push(part);
    }
    batch = { keys: [], bytes: 0 };
  };

  yield* server.store.visitKeysOfLease(id, (key) => {
    check?.(key);
    batch.keys.push(key);
    batch.bytes += key.length;
    if (batch.keys.length >= batchMax.keys || batch.bytes >= batchMax.bytes) encodeBatch();
  });
  if (batch.keys.length > 0) encodeBatch();
  return totalBytes > keptBytesMax ? undefined : parts;
}

/** Lease.LeaseLeases. */
export const leasesMethod: RpcMethod<LeaseSource> = {
  path: "/etcdserverpb.Lease/LeaseLeases",
  access: "in the handler",
  learnerServes: "none",
  handler: leasesHandler,
};

function leasesHandler(server: LeaseSource): SingleRequestHandler {
  return unaryResponding("LeaseLeasesRequest", async (_request, call) => {
    // The write that has retired such a lease has been acknowledged.
    await server.keyLeases?.revokeAllRetired();
    await server.leaseCalls.catchUp();

    await respondWithReadable(server, call, function* (check, meter) {
      const ids = yield* server.lessor.list(meter);
      if (check !== undefined) yield* checkKeysOf(server, ids, check);

      const fieldOf = (some: LeaseId[]) => ({ leases: some.map((ID) => ({ ID })) });
      const leases = yield* encodeItems("LeaseLeasesResponse", ids, fieldOf, meter);
      return [toBinary("LeaseLeasesResponse", { header: responseHeader(server) }), ...leases];
    });
  });
}

function* checkKeysOf(server: LeaseSource, ids: readonly LeaseId[], check: KeyCheck): Steps<void> {
  for (const id of ids) {
    yield* server.store.visitKeysOfLease(id, check);
    yield;
  }
}

/** Responds with a list that requires read permission on the keys that `build` passes to its check. */
function respondWithReadable(
  server: LeaseSource,
  call: GrpcCall,
  build: (check: KeyCheck | undefined, meter: Meter) => Steps<Uint8Array[]>,
): Promise<void> {
  return asCaller(server, call, (caller) =>
    respondWithList(server, call, (meter) => withReadCheck(server, caller, (check) => build(check, meter))),
  );
}
