/**
 * POST /etclite/witness: makes a member read the witness's record, and returns its view as JSON. etcd does
 * not have this endpoint.
 */
import { parseEtcdUrl } from "../lib/etcd-url.ts";
import type { WitnessStatus } from "../replication/raft/witness/store.ts";
import { formatId, type Member } from "../state/membership/member.ts";
import { clusterIdMismatch, type LocalIdentity, namesThisCluster } from "./cluster-headers.ts";
import type { Exchange } from "./exchange.ts";
import type { LocalRaftLog } from "./local-member.ts";
import { type RequestOptions, textOf } from "./requests/cluster.ts";
import { atFirstUrl, checkStatus } from "./requests/first-url.ts";

export const witnessPath = "/etclite/witness";

/** The member waits up to 5 s for the witness. */
const limits = { timeoutMs: 6_000, maxBodyBytes: 64 * 1024 };

export async function handleWitness(
  exchange: Exchange,
  local: LocalIdentity,
  witness: NonNullable<LocalRaftLog["witness"]>,
): Promise<void> {
  if (!exchange.allows("POST")) return;
  if (!namesThisCluster(exchange, local)) return exchange.sendError(412, clusterIdMismatch);

  const status = await witness.inspectHere();
  exchange.respond(200, { "Content-Type": "application/json" }, JSON.stringify(status));
}

/** Resolves with undefined if `member` lacks the endpoint. Rejects if it does not respond. */
export function fetchWitnessStatus(
  member: Member,
  { clusterId }: LocalIdentity,
  { client }: RequestOptions,
): Promise<WitnessStatus | undefined> {
  const request = {
    method: "POST",
    path: witnessPath,
    headers: { "X-Etcd-Cluster-ID": formatId(clusterId) },
  };

  return atFirstUrl(member.peerUrls, async (url) => {
    const response = await client.request(parseEtcdUrl(url), request, limits);
    if (response.status === 404) return undefined;

    checkStatus(response);
    return JSON.parse(textOf(response)) as WitnessStatus;
  });
}
