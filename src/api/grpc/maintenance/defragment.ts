/** Maintenance.Defragment: reclaims free space without blocking other requests. */
import type { SingleRequestHandler } from "../../../transport/grpc.ts";
import { audited } from "../caller.ts";
import { unaryMessages } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import type { MaintenanceSource } from "../server-view.ts";

export const defragmentMethod: RpcMethod<MaintenanceSource> = {
  path: "/etcdserverpb.Maintenance/Defragment",
  access: "root",
  learnerServes: "none",
  handler: defragmentHandler,
};

function defragmentHandler(server: MaintenanceSource): SingleRequestHandler {
  return unaryMessages(
    "DefragmentRequest",
    "DefragmentResponse",
    audited(server, async () => {
      await server.machine.defragment();
      return {};
    }),
  );
}
