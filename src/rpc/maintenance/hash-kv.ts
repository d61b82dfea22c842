/** Maintenance.HashKV. */
import { HashKVRequestSchema, HashKVResponseSchema } from "../../gen/tables/etcdserverpb/rpc.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import { stepped, unaryMessages } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import { responseHeader } from "../response-header.ts";
import type { MaintenanceSource } from "../rpc-server.ts";

export const hashKvMethod: RpcMethod<MaintenanceSource> = {
  path: "/etcdserverpb.Maintenance/HashKV",
  access: "root",
  learnerServes: "none",
  handler: hashKvHandler,
};

function hashKvHandler(server: MaintenanceSource): SingleRequestHandler {
  return unaryMessages(HashKVRequestSchema, HashKVResponseSchema, async (request, call) => {
    const result = await stepped(server, call, server.hashKv(Number(request.revision)));
    return {
      header: responseHeader(server, result.currentRevision),
      hash: result.hash,
      compactRevision: BigInt(result.compactRevision),
      hashRevision: BigInt(result.hashRevision),
    };
  });
}
