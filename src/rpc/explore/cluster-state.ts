/**
 * Explore.ClusterState: whether there is a leader, and how each member is. It goes neither through the log nor to the leader, so
 * that there is an answer when nothing else answers. Only members are asked: a caller cannot name an address.
 */
import { ClusterStateRequestSchema, ClusterStateResponseSchema } from "../../gen/tables/etclitepb/explore.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import { memberMessage } from "../cluster/member-messages.ts";
import { unaryMessages } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import { responseHeader } from "../response-header.ts";
import type { MaintenanceSource } from "../rpc-server.ts";

export const clusterStateMethod: RpcMethod<MaintenanceSource> = {
  path: "/etclitepb.Explore/ClusterState",
  access: "user",
  learnerServes: "all",
  handler: clusterStateHandler,
};

function clusterStateHandler(server: MaintenanceSource): SingleRequestHandler {
  return unaryMessages(ClusterStateRequestSchema, ClusterStateResponseSchema, async ({ alone }) => {
    const states = alone ? server.memberStates.localOnly() : await server.memberStates.all();
    return {
      header: responseHeader(server),
      authEnabled: server.auth.enabled,
      leader: server.raftStatus().leader,
      leaderMs: BigInt(Math.round(server.leaderMs)),
      members: states.map(({ member, ...state }) => ({ member: memberMessage(member), ...state })),
      alarms: [...server.alarms()],
    };
  });
}
