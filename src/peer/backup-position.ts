/**
 * GET /etclite/backup: a member's backup position (backup/position.ts), as opaque text. etcd does not have
 * this endpoint.
 */
import { parseEtcdUrl } from "../lib/etcd-url.ts";
import type { Member } from "../state/membership/member.ts";
import { formatId } from "../state/membership/member.ts";
import type { LocalIdentity } from "./cluster-headers.ts";
import type { Exchange } from "./exchange.ts";
import { type RequestOptions, textOf } from "./requests/cluster.ts";
import { atFirstUrl } from "./requests/first-url.ts";

export const backupPositionPath = "/etclite/backup";

const limits = { timeoutMs: 2_000, maxBodyBytes: 4096 };

/** Responds with `position`, which is empty on a member without `--backup-to`. */
export function handleBackupPosition(exchange: Exchange, position: string): void {
  if (exchange.allows("GET")) exchange.respond(200, { "Content-Type": "text/plain" }, position);
}

/**
 * Resolves to an empty string if `member` has no position, runs etcd or is in another cluster. Rejects if it
 * does not respond.
 */
export function fetchBackupPosition(
  member: Member,
  { clusterId }: LocalIdentity,
  { client }: RequestOptions,
): Promise<string> {
  const headers = { "X-Etcd-Cluster-ID": formatId(clusterId) };
  return atFirstUrl(member.peerUrls, async (url) => {
    const request = { method: "GET", path: backupPositionPath, headers };
    const response = await client.request(parseEtcdUrl(url), request, limits);
    return response.status === 200 ? textOf(response) : "";
  });
}
