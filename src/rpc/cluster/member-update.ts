/** Cluster.MemberUpdate: changes a member's peer URLs. */
import { errors } from "../../errors/table.ts";
import { MemberUpdateRequestSchema, MemberUpdateResponseSchema } from "../../gen/tables/etcdserverpb/rpc.ts";
import type { MemberId } from "../../lib/ids.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import { audited } from "../audited.ts";
import { unaryMessages } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import type { MembersService } from "../rpc-server.ts";
import { checkedUrls, memberHeader, memberMessages } from "./member-messages.ts";

export const memberUpdateMethod: RpcMethod<MembersService> = {
  path: "/etcdserverpb.Cluster/MemberUpdate",
  access: "root",
  learnerServes: "none",
  handler: memberUpdateHandler,
};

function memberUpdateHandler(server: MembersService): SingleRequestHandler {
  return unaryMessages(
    MemberUpdateRequestSchema,
    MemberUpdateResponseSchema,
    audited(server, async ({ ID, peerURLs }) => {
      const members = await server.members.update(ID as MemberId, urlsFor(server, ID as MemberId, peerURLs));
      return { header: memberHeader(server), members: memberMessages(members) };
    }),
  );
}

/**
 * Validates the URLs. etcd accepts unparsable URLs, which are rejected here. As in etcd, an unknown member
 * takes precedence.
 */
function urlsFor(server: MembersService, id: MemberId, texts: readonly string[]): string[] {
  try {
    return checkedUrls(texts);
  } catch (error) {
    if (server.cluster.members().some((member) => member.id === id)) throw error;
    throw errors.memberNotFound();
  }
}
