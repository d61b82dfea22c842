/** POST /members/promote/<id>: a learner promotion that a follower forwards to the leader. */

import { EtcdError } from "../../codec/errors/etcd-error.ts";
import type { ErrorReason } from "../../codec/errors/reasons.ts";
import type { MemberId } from "../../lib/ids.ts";
import { formatId } from "../../state/membership/member.ts";
import type { LocalIdentity } from "../cluster-headers.ts";
import type { Exchange } from "../exchange.ts";
import type { LocalMember } from "../local-member.ts";
import { respondWithMembers } from "./cluster.ts";

export const promotePath = "/members/promote/";
export const memberNotFoundText = "membership: ID not found";

/** Errors that etcd words differently for peers than for clients. etcd members match on these texts. */
const memberTexts: Readonly<Partial<Record<ErrorReason, string>>> = {
  memberNotFound: memberNotFoundText,
  memberNotLearner: "membership: can only promote a learner member",
};

export async function handlePromote(
  exchange: Exchange,
  local: LocalIdentity,
  member: LocalMember,
): Promise<void> {
  if (!exchange.allows("POST")) return;
  const headers = { "X-Etcd-Cluster-ID": formatId(local.clusterId) };
  const id = exchange.path.slice(promotePath.length);
  if (!/^\d{1,20}$/.test(id)) {
    exchange.sendError(404, `member ${id} not found in cluster`, headers);
    return;
  }
  try {
    respondWithMembers(exchange, local, await member.log.reconfiguration.promoteHere(BigInt(id) as MemberId));
  } catch (error) {
    const { message, reason } = EtcdError.from(error);
    const status = reason === "memberNotFound" ? 404 : 412;
    exchange.sendError(status, (reason && memberTexts[reason]) ?? message, headers);
  }
}
