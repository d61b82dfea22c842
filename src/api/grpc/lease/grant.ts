/** Lease.LeaseGrant. */

import {
  decodeLeaseGrantRequest,
  encodeLeaseGrantRequest,
  encodeLeaseResponse,
  type LeaseGrantRequest,
} from "../../../codec/lease.ts";
import { noLease } from "../../../lib/ids.ts";
import { checkUser } from "../../../state/auth/permission.ts";
import { leaseGrant } from "../../../state/requests/lease/lease-grant.ts";
import type { ProposalDone, ProposedRequest } from "../../../state/requests/request-kind.ts";
import type { SingleRequestHandler } from "../../../transport/grpc.ts";
import { withCaller } from "../caller.ts";
import { unary } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import type { LeaseSource, ServerView } from "../server-view.ts";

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

      proposeGrant(server, { request, bytes, caller, origin: call }, (error, granted) => {
        if (error) call.fail(error);
        else call.respond(encodeLeaseResponse(server.header(), granted!));
      });
    });
  });
}

/** Every grant must be proposed through this function: see `KeyLeases.isUnused`. */
export function proposeGrant(
  server: ServerView,
  grant: Omit<ProposedRequest<LeaseGrantRequest>, "kind">,
  done: ProposalDone<LeaseGrantRequest>,
): void {
  const completed = server.keyLeases?.granting(grant.request.id);
  server.propose({ kind: leaseGrant, ...grant }, (error, granted) => {
    completed?.();
    done(error, granted);
  });
}
