/**
 * POST /etclite/maintenance/<kind>/<member ID>: a task that a member forwards for a client. etcd does not
 * have this endpoint.
 */
import { EtcdError, GrpcCode } from "../codec/errors/etcd-error.ts";
import { parseEtcdUrl } from "../lib/etcd-url.ts";
import type { MemberId } from "../lib/ids.ts";
import type { MaintenanceTask } from "../server/peers.ts";
import { formatId, type Member } from "../state/membership/member.ts";
import { clusterIdMismatch, type LocalIdentity, namesThisCluster, parseId } from "./cluster-headers.ts";
import type { Exchange } from "./exchange.ts";
import type { LocalMember } from "./local-member.ts";
import { type RequestOptions, textOf } from "./requests/cluster.ts";
import { atFirstUrl, checkStatus } from "./requests/first-url.ts";

export const maintenancePath = "/etclite/maintenance/";

/** Carries the gRPC status code of a task that failed. */
const codeHeader = "x-etclite-code";

/**
 * Defragmenting a large database takes minutes. A leadership transfer times out on the leader much earlier.
 */
const timeoutsMs = { defragment: 600_000, "move-leader": 30_000 } as const;

export async function handleMaintenance(
  exchange: Exchange,
  local: LocalIdentity,
  { maintenance }: Pick<LocalMember, "maintenance">,
): Promise<void> {
  if (!exchange.allows("POST")) return;
  if (!namesThisCluster(exchange, local)) return exchange.sendError(412, clusterIdMismatch);

  const [kind, id = ""] = exchange.path.slice(maintenancePath.length).split("/");
  const memberId = parseId(id) as MemberId | undefined;
  const isKnownKind = kind === "defragment" || kind === "move-leader";
  if (!isKnownKind || memberId === undefined) {
    return exchange.sendError(400, "expected defragment or move-leader, and a hexadecimal member ID");
  }

  try {
    await maintenance.runHere({ kind, memberId });
    exchange.respond(200, { "Content-Type": "text/plain" }, "");
  } catch (error) {
    const { code, message } = EtcdError.from(error);
    exchange.sendError(409, message, { [codeHeader]: String(code) });
  }
}

/**
 * Resolves when `member` has completed `task`. Rejects with a plain error if the member does not respond.
 * @throws EtcdError with the member's own code and message, or `Unimplemented` if it lacks the endpoint.
 */
export function requestMaintenance(
  member: Member,
  { kind, memberId }: MaintenanceTask,
  { clusterId }: Pick<LocalIdentity, "clusterId">,
  { client }: RequestOptions,
): Promise<void> {
  const path = `${maintenancePath}${kind}/${formatId(memberId)}`;
  const request = { method: "POST", path, headers: { "X-Etcd-Cluster-ID": formatId(clusterId) } };
  const limits = { timeoutMs: timeoutsMs[kind], maxBodyBytes: 64 * 1024 };

  return atFirstUrl(member.peerUrls, async (url) => {
    const response = await client.request(parseEtcdUrl(url), request, limits);
    if (response.status === 404) {
      const command = kind === "defragment" ? "defrag" : `move-leader ${formatId(memberId)}`;
      throw new EtcdError(
        GrpcCode.unimplemented,
        `etclite: ${member.name} runs etcd, which accepts this request only from clients; ` +
          `run: etcdctl --endpoints=${member.clientUrls[0]} ${command}`,
      );
    }

    const code = Object.values(GrpcCode).find((known) => String(known) === response.headers.get(codeHeader));
    if (code !== undefined) throw new EtcdError(code, textOf(response).trim());
    checkStatus(response);
  });
}
