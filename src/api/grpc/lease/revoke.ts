/** Lease.LeaseRevoke. */

import { encodeHeader } from "../../../codec/header.ts";
import { decodeLeaseId } from "../../../codec/lease.ts";
import { checkUser } from "../../../state/auth/permission.ts";
import { leaseRevoke } from "../../../state/requests/lease/lease-revoke.ts";
import type { SingleRequestHandler } from "../../../transport/grpc.ts";
import { withCaller } from "../caller.ts";
import { unary } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import type { LeaseSource } from "../server-view.ts";

export const revokeMethod: RpcMethod<LeaseSource> = {
  path: "/etcdserverpb.Lease/LeaseRevoke",
  // Permission to delete the lease's keys is checked at apply time.
  access: "in the handler",
  learnerServes: "none",
  needsLatestTrust: true,
  handler: revokeHandler,
};

function revokeHandler(server: LeaseSource): SingleRequestHandler {
  return unary((call, message) => {
    const request = decodeLeaseId(message);
    withCaller(server, call, (caller, failed) => {
      checkUser(server.auth.state, caller);
      server.propose({ kind: leaseRevoke, request, bytes: message, caller, origin: call }, (error) => {
        if (error) failed(error);
        else call.respond(encodeHeader(server.header()));
      });
    });
  });
}
