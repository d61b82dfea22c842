/** The Cluster service. */

import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import { normalizeEtcdUrls, parseEtcdUrl } from "../../lib/etcd-url.ts";
import type { MemberId } from "../../lib/ids.ts";
import type { Reconfiguration } from "../../replication/log.ts";
import { checkUser } from "../../state/auth/permission.ts";
import type { Member } from "../../state/membership/member.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import { asCaller, audited, tokenOf } from "./caller.ts";
import { linearized, unaryMessages } from "./handler.ts";
import type { RpcMethod } from "./method.ts";
import type { ClusterSource, ServerView } from "./server-view.ts";

/** Cluster.MemberAdd: adds a voter or a learner. */
export const memberAddMethod: RpcMethod = {
  path: "/etcdserverpb.Cluster/MemberAdd",
  access: "root",
  learnerServes: "none",
  needsLatestTrust: true,
  handler: memberAddHandler,
};

function memberAddHandler(server: ServerView): SingleRequestHandler {
  return unaryMessages(
    "MemberAddRequest",
    "MemberAddResponse",
    audited(server, async ({ peerURLs, isLearner }) => {
      const { member, members } = await reconfigurationOf(server).add(checkedUrls(peerURLs), isLearner);
      const added = { ...memberMessage(member), name: "", clientURLs: [] };
      return { header: memberHeader(server), member: added, members: memberMessages(members) };
    }),
  );
}

/** Cluster.MemberRemove. */
export const memberRemoveMethod: RpcMethod = {
  path: "/etcdserverpb.Cluster/MemberRemove",
  access: "root",
  learnerServes: "none",
  needsLatestTrust: true,
  handler: memberRemoveHandler,
};

function memberRemoveHandler(server: ServerView): SingleRequestHandler {
  return unaryMessages(
    "MemberRemoveRequest",
    "MemberRemoveResponse",
    audited(server, async ({ ID }) => {
      const members = await reconfigurationOf(server).remove(ID as MemberId);
      return { header: memberHeader(server), members: memberMessages(members) };
    }),
  );
}

/** Cluster.MemberUpdate: changes a member's peer URLs. */
export const memberUpdateMethod: RpcMethod = {
  path: "/etcdserverpb.Cluster/MemberUpdate",
  access: "root",
  learnerServes: "none",
  needsLatestTrust: true,
  handler: memberUpdateHandler,
};

function memberUpdateHandler(server: ServerView): SingleRequestHandler {
  return unaryMessages(
    "MemberUpdateRequest",
    "MemberUpdateResponse",
    audited(server, async ({ ID, peerURLs }) => {
      const members = await reconfigurationOf(server).update(
        ID as MemberId,
        urlsFor(server, ID as MemberId, peerURLs),
      );
      return { header: memberHeader(server), members: memberMessages(members) };
    }),
  );
}

/**
 * Validates the URLs. etcd accepts unparsable URLs, which are rejected here. As in etcd, an unknown member
 * takes precedence.
 */
function urlsFor(server: ServerView, id: MemberId, texts: readonly string[]): string[] {
  try {
    return checkedUrls(texts);
  } catch (error) {
    if (server.cluster.members().some((member) => member.id === id)) throw error;
    throw errors.memberNotFound();
  }
}

/** Cluster.MemberList. */
export const memberListMethod: RpcMethod = {
  path: "/etcdserverpb.Cluster/MemberList",
  access: "in the handler",
  learnerServes: "none",
  handler: memberListHandler,
};

function memberListHandler(server: ServerView): SingleRequestHandler {
  return unaryMessages("MemberListRequest", "MemberListResponse", async (request, call) => {
    if (request.linearizable) await linearized(server);
    await asCaller(server, call, async (caller) => checkUser(server.auth.state, caller));
    return { header: memberHeader(server), members: memberMessages(server.cluster.members()) };
  });
}

/** Cluster.MemberPromote: promotes a learner that has caught up to a voter. */
export const memberPromoteMethod: RpcMethod = {
  path: "/etcdserverpb.Cluster/MemberPromote",
  access: "root",
  learnerServes: "none",
  needsLatestTrust: true,
  handler: memberPromoteHandler,
};

function memberPromoteHandler(server: ServerView): SingleRequestHandler {
  return unaryMessages(
    "MemberPromoteRequest",
    "MemberPromoteResponse",
    audited(server, async ({ ID }, call) => {
      const token = server.auth.enabled ? tokenOf(call.metadata) : undefined;
      const members = await reconfigurationOf(server).promote(ID as MemberId, token);
      return { header: memberHeader(server), members: memberMessages(members) };
    }),
  );
}

/** @throws EtcdError Unimplemented if the log has a fixed membership. */
function reconfigurationOf({ log }: ServerView): Reconfiguration {
  if (log.reconfiguration) return log.reconfiguration;
  throw new EtcdError(GrpcCode.unimplemented, "etclite: the members of this cluster cannot be changed");
}

/** Returns the header of Cluster responses. As in etcd, it has no revision. */
function memberHeader(server: ClusterSource) {
  const { cluster } = server;
  return { clusterId: cluster.id, memberId: cluster.localId, raftTerm: BigInt(server.log.term) };
}

export function memberMessage(member: Member) {
  return {
    ID: member.id,
    name: member.name,
    peerURLs: [...member.peerUrls],
    clientURLs: [...member.clientUrls],
    isLearner: member.isLearner,
  };
}

const memberMessages = (members: readonly Member[]) => members.map(memberMessage);

/**
 * Validates peer URLs and sorts them as etcd does.
 * @throws EtcdError `memberBadUrls`
 */
function checkedUrls(texts: readonly string[]): string[] {
  if (texts.length === 0) throw errors.memberBadUrls();
  try {
    return normalizeEtcdUrls(texts.map(parseEtcdUrl)).map(({ href }) => href);
  } catch {
    throw errors.memberBadUrls();
  }
}
