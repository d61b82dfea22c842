/** Maintenance.MoveLeader: transfers leadership. Must be called on the leader. */
import { errors } from "../../../codec/errors/table.ts";
import type { MemberId } from "../../../lib/ids.ts";
import type { SingleRequestHandler } from "../../../transport/grpc.ts";
import { audited } from "../caller.ts";
import { unaryMessages } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import type { MaintenanceSource } from "../server-view.ts";

export const moveLeaderMethod: RpcMethod<MaintenanceSource> = {
  path: "/etcdserverpb.Maintenance/MoveLeader",
  access: "root",
  learnerServes: "none",
  needsLatestTrust: true,
  handler: moveLeaderHandler,
};

function moveLeaderHandler(server: MaintenanceSource): SingleRequestHandler {
  return unaryMessages(
    "MoveLeaderRequest",
    "MoveLeaderResponse",
    audited(server, async ({ targetID }) => {
      if (!server.isLeader) throw errors.notLeader();
      await server.maintenance.moveLeader(targetID as MemberId);
      return {};
    }),
  );
}
