/** GET /downgrade/enabled: whether a cluster downgrade is in progress. */
import { formatId } from "../../membership/member.ts";
import type { LocalIdentity } from "../cluster-headers.ts";
import type { Exchange } from "../http1/exchange.ts";
import type { LocalMember } from "../local-member.ts";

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
