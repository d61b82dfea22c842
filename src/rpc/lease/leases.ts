/** Lease.LeaseLeases. */
import { LeaseLeasesRequestSchema, LeaseLeasesResponseSchema } from "../../gen/tables/etcdserverpb/rpc.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import { stepped, unaryList } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import { responseHeader } from "../response-header.ts";
import type { LeaseSource } from "../rpc-server.ts";
import { checkLeases, checkLeasesReadable } from "./check-keys.ts";

export const leasesMethod: RpcMethod<LeaseSource> = {
  path: "/etcdserverpb.Lease/LeaseLeases",
  access: "in the handler",
  learnerServes: "none",
  handler: leasesHandler,
};

function leasesHandler(server: LeaseSource): SingleRequestHandler {
  return unaryList(server, LeaseLeasesRequestSchema, LeaseLeasesResponseSchema, async (_request, call) => {
    const ids = await stepped(server, call, server.lessor.list());
    await checkLeases(server, call, (caller) => checkLeasesReadable(server, caller, ids));
    return { header: responseHeader(server), leases: ids.map((ID) => ({ ID })) };
  });
}
