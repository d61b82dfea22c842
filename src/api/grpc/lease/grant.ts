/** Lease.LeaseGrant. */

import {
  decodeLeaseGrantRequest,
  encodeLeaseGrantRequest,
  encodeLeaseResponse,
} from "../../../codec/lease.ts";
import { noLease } from "../../../lib/ids.ts";
import { checkUser } from "../../../state/auth/permission.ts";
import { leaseGrant } from "../../../state/requests/lease/lease-grant.ts";
import type { SingleRequestHandler } from "../../../transport/grpc.ts";
import { withCaller } from "../caller.ts";
import { unary } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import type { LeaseSource } from "../server-view.ts";

export const grantMethod: RpcMethod<LeaseSource> = {
  path: "/etcdserverpb.Lease/LeaseGrant",
  access: "in the handler",
  learnerServes: "none",
  needsLatestTrust: true,
  handler: grantHandler,
};

function grantHandler(server: LeaseSource): SingleRequestHandler {
  return unary((call, message) => {
    const decoded = decodeLeaseGrantRequest(message);
    // The ID must be in the entry so that every member grants the same lease.
    const request = decoded.id === noLease ? { ...decoded, id: server.leases.newId() } : decoded;
    const bytes = request === decoded ? message : encodeLeaseGrantRequest(request);
    withCaller(server, call, (caller) => {
      // Each of these three checks throws to reject the call.
      checkUser(server.auth.state, caller);
      if (caller !== undefined) server.auth.witnessSites?.admit(caller.username, { kind: leaseGrant, bytes });
      call.peer.account?.admitLease();

      server.propose({ kind: leaseGrant, request, bytes, caller, origin: call }, (error, granted) => {
        if (error) call.fail(error);
        else call.respond(encodeLeaseResponse(server.header(), granted!));
      });
    });
  });
}
