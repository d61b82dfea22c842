/** POST /members/promote/<id>: a learner promotion that a follower forwards to the leader. */
import { EtcdError } from "../../errors/etcd-error.ts";
import { errors } from "../../errors/table.ts";
import type { MemberId } from "../../lib/ids.ts";
import { formatId } from "../../membership/member.ts";
import type { LocalIdentity } from "../cluster-headers.ts";
import type { Exchange } from "../http1/exchange.ts";
import type { LocalMember } from "../local-member.ts";
import { respondWithMembers } from "./cluster.ts";

export const promotePath = "/members/promote/";
export const memberNotFoundText = "membership: ID not found";

/** Errors that etcd words differently for peers than for clients. etcd members match on these texts. */
const memberTexts: Readonly<Record<string, string>> = {
  [errors.memberNotFound.text]: memberNotFoundText,
  [errors.memberNotLearner.text]: "membership: can only promote a learner member",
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
    const { message } = EtcdError.from(error);
    const status = message === errors.memberNotFound.text ? 404 : 412;
    exchange.sendError(status, memberTexts[message] ?? message, headers);
  }
}
