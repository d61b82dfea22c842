/** GET /members: the member list, for a joining member. */
import { formatId, type Member, memberToJson } from "../../membership/member.ts";
import type { LocalIdentity } from "../cluster-headers.ts";
import type { Exchange } from "../http1/exchange.ts";
import type { LocalMember } from "../local-member.ts";

export function handleMembers(exchange: Exchange, local: LocalIdentity, member: LocalMember): void {
  if (exchange.allows("GET")) respondWithMembers(exchange, local, member.cluster.members());
}

export function respondWithMembers(
  exchange: Exchange,
  local: LocalIdentity,
  members: readonly Member[],
): void {
  const headers = { "Content-Type": "application/json", "X-Etcd-Cluster-ID": formatId(local.clusterId) };
  exchange.respond(200, headers, `[${members.map((member) => memberToJson(member)).join(",")}]\n`);
}
