/** The methods that read leases: LeaseTimeToLive and LeaseLeases. */

import { reportExpiredHeader } from "../../../codec/embedded-headers.ts";
import { hasReason } from "../../../codec/errors/etcd-error.ts";
import type { LeaseId } from "../../../lib/ids.ts";
import { checkUser } from "../../../state/auth/permission.ts";
import type { SingleRequestHandler } from "../../../transport/grpc.ts";
import { asCaller } from "../caller.ts";
import { responseHeader, stepped, unaryList } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import type { LeaseSource } from "../server-view.ts";
import { checkLeases, checkLeasesReadable, checkReadable } from "./check-keys.ts";

/** Lease.LeaseTimeToLive. For an unknown lease it returns a TTL of -1 instead of an error. */
export const timeToLiveMethod: RpcMethod<LeaseSource> = {
  path: "/etcdserverpb.Lease/LeaseTimeToLive",
  access: "in the handler",
  learnerServes: "none",
  handler: timeToLiveHandler,
};

function timeToLiveHandler(server: LeaseSource): SingleRequestHandler {
  return unaryList(server, "LeaseTimeToLiveRequest", "LeaseTimeToLiveResponse", async (request, call) => {
    const id = request.ID as LeaseId;
    await asCaller(server, call, async (caller) => checkUser(server.auth.state, caller));

    // The ID of a retired lease would otherwise seem taken, and its former key about to expire.
    const mayBeRetired = server.lessor.isRetired(id) || server.lessor.isExpired(id, server.leases.nowMs());
    if (mayBeRetired) await server.keyLeases?.revokeRetired();

    try {
      const { grantedTtlSeconds, remainingSeconds, keys } = await server.leaseCalls.times(id, request.keys);
      if (request.keys) await checkLeases(server, call, (caller) => checkReadable(server, caller, keys));

      const reportsExpired = call.metadata.get(reportExpiredHeader) !== undefined;
      const isExpired = reportsExpired && server.lessor.isExpired(id, server.leases.nowMs());
      return {
        header: responseHeader(server),
        ID: id,
        TTL: isExpired ? -1n : BigInt(remainingSeconds),
        grantedTTL: BigInt(grantedTtlSeconds),
        keys: [...keys],
      };
    } catch (error) {
      if (!hasReason(error, "leaseNotFound")) throw error;
      return { header: responseHeader(server), ID: id, TTL: -1n };
    }
  });
}

/** Lease.LeaseLeases. */
export const leasesMethod: RpcMethod<LeaseSource> = {
  path: "/etcdserverpb.Lease/LeaseLeases",
  access: "in the handler",
  learnerServes: "none",
  handler: leasesHandler,
};

function leasesHandler(server: LeaseSource): SingleRequestHandler {
  return unaryList(server, "LeaseLeasesRequest", "LeaseLeasesResponse", async (_request, call) => {
    // The write that has retired such a lease has been acknowledged.
    await server.keyLeases?.revokeAllRetired();
    await server.leaseCalls.catchUp();
    const ids = await stepped(server, call, server.lessor.list());
    await checkLeases(server, call, (caller) => checkLeasesReadable(server, caller, ids));
    return { header: responseHeader(server), leases: ids.map((ID) => ({ ID })) };
  });
}
