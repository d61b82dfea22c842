/** Maintenance.Status: returns all member status fields of etcd 3.7. */
import { StatusRequestSchema, StatusResponseSchema } from "../../gen/tables/etcdserverpb/rpc.ts";
import { statusFields } from "../../server/members/member-report.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import { unaryMessages } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import type { MaintenanceSource } from "../rpc-server.ts";

export const statusMethod: RpcMethod<MaintenanceSource> = {
  path: "/etcdserverpb.Maintenance/Status",
  access: "user",
  learnerServes: "all",
  handler: statusHandler,
};

function statusHandler(server: MaintenanceSource): SingleRequestHandler {
  return unaryMessages(StatusRequestSchema, StatusResponseSchema, async () => statusFields(server));
}
