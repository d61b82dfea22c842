/** Cluster.MemberPromote: promotes a learner that has caught up to a voter. */
import {
  MemberPromoteRequestSchema,
  MemberPromoteResponseSchema,
} from "../../gen/tables/etcdserverpb/rpc.ts";
import type { MemberId } from "../../lib/ids.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import { audited } from "../audited.ts";
import { tokenOf } from "../caller.ts";
import { unaryMessages } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import type { MembersService } from "../rpc-server.ts";
import { memberHeader, memberMessages } from "./member-messages.ts";

export const memberPromoteMethod: RpcMethod<MembersService> = {
  path: "/etcdserverpb.Cluster/MemberPromote",
  access: "root",
  learnerServes: "none",
  handler: memberPromoteHandler,
};

function memberPromoteHandler(server: MembersService): SingleRequestHandler {
  return unaryMessages(
    MemberPromoteRequestSchema,
    MemberPromoteResponseSchema,
    audited(server, async ({ ID }, call) => {
      const token = server.auth.enabled ? tokenOf(call.metadata) : undefined;
      const members = await server.members.promote(ID as MemberId, token);
      return { header: memberHeader(server), members: memberMessages(members) };
    }),
  );
}
