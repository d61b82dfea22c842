/**
 * Explore.ClusterState: reports the leader and the state of each member. It needs neither consensus nor a
 * leader, so it works during an outage. Only members are contacted: the caller cannot supply an address.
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
