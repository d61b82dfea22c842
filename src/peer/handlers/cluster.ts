/** The GET handlers that describe this member and its cluster to peers. */

import type { Clock } from "../../lib/clock.ts";
import { versionPage } from "../../lib/versions.ts";
import { formatId, type Member, memberToJson } from "../../state/membership/member.ts";
import { defaultHttp1Limits } from "../../transport/http1/limits.ts";
import type { LocalIdentity } from "../cluster-headers.ts";
import type { Exchange } from "../exchange.ts";
import type { LocalMember } from "../local-member.ts";

/** GET /version: the server, cluster and storage versions. */
export function handleVersion(exchange: Exchange, member: LocalMember): void {
  if (!exchange.allows("GET")) return;
  exchange.respond(200, { "Content-Type": "application/json" }, versionPage(member.status.versions));
}

/** GET /members: the member list, for a joining member. */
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

/** GET /downgrade/enabled: whether a cluster downgrade is in progress. */
export const downgradeEnabledPath = "/downgrade/enabled";

export function handleDowngradeEnabled(exchange: Exchange, local: LocalIdentity, member: LocalMember): void {
  if (!exchange.allows("GET")) return;
  const headers = { "X-Etcd-Cluster-ID": formatId(local.clusterId) };
  member.linearizable(
    () => {
      const { enabled } = member.cluster.downgrade;
      exchange.respond(200, { ...headers, "Content-Type": "text/plain" }, String(enabled));
    },
    (error) => exchange.sendError(500, `failed linearized read: ${error.message}`, headers),
  );
}

/** GET /raft/probing: a liveness probe that also returns this member's wall clock time. */
export function handleProbing(exchange: Exchange, clock: Clock): void {
  const now = new Date(clock.wallMs()).toISOString();
  const headers = {
    "Content-Type": "text/plain; charset=utf-8",
    "Keep-Alive": `timeout=${defaultHttp1Limits.headTimeoutMs / 1000}`,
  };
  exchange.respond(200, headers, `{"OK":true,"Now":"${now}"}\n`);
}
