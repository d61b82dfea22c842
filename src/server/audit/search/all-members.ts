/** Only the member that proposed a change logs it, so a search queries every member. */
import type { Cluster } from "../../../state/membership/cluster.ts";
import type { PeerQueries } from "../../peers.ts";
import type { AuditLog } from "../audit-log.ts";
import { currentLines } from "./segments.ts";

export interface AuditSources {
  readonly cluster: Cluster;
  readonly peers: Pick<PeerQueries, "auditLines">;
  readonly audit?: Pick<AuditLog, "linesAt"> | undefined;
}

/** Returns the audit records of `revisions`, merged from all members that respond. Never rejects. */
export async function searchAllMembers(
  { cluster, peers, audit }: AuditSources,
  revisions: readonly number[],
): Promise<string[]> {
  const others = cluster.members().filter(({ id }) => id !== cluster.localId);
  const results = await Promise.allSettled([
    audit?.linesAt(revisions) ?? [],
    ...others.map((member) => peers.auditLines(member, revisions)),
  ]);
  return currentLines(results.map((result) => (result.status === "fulfilled" ? result.value : [])));
}
