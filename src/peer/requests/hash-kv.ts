/** GET /members/hashkv: fetches the hash of a peer's data. */

import { parseReason } from "../../codec/errors/reasons.ts";
import { errors } from "../../codec/errors/table.ts";
import { parseEtcdUrl } from "../../lib/etcd-url.ts";
import type { ClusterId } from "../../lib/ids.ts";
import type { PeerHash } from "../../server/peers.ts";
import { formatId } from "../../state/membership/member.ts";
import { clusterIdMismatch } from "../cluster-headers.ts";
import { hashKvPath } from "../handlers/hash-kv.ts";
import type { RequestOptions } from "./cluster.ts";

const responseBytesMax = 64 * 1024;

/**
 * `url` is one of the member's peer URLs; `revision` 0 means its current revision.
 * @throws EtcdError `compacted`, `futureRev` or `clusterIdMismatch` if the member reports it; another error
 *   if the request fails.
 */
export async function fetchHash(
  url: string,
  revision: number,
  clusterId: ClusterId,
  { client, timeoutMs }: RequestOptions,
  signal?: AbortSignal,
): Promise<PeerHash> {
  const response = await client.request(
    parseEtcdUrl(url),
    {
      method: "GET",
      path: hashKvPath,
      headers: { "Content-Type": "application/json", "X-Etcd-Cluster-ID": formatId(clusterId) },
      body: new TextEncoder().encode(JSON.stringify(revision === 0 ? {} : { revision })),
    },
    { timeoutMs, maxBodyBytes: responseBytesMax, signal },
  );
  const text = new TextDecoder().decode(response.body);
  const reason = response.status === 400 && parseReason(text, ["compacted", "futureRev"]);
  if (reason) throw errors[reason]();
  if (response.status === 412 && text.includes(clusterIdMismatch)) throw errors.clusterIdMismatch();
  if (response.status !== 200) throw new Error(`unknown error: ${text.slice(0, 200).trim()}`);
  return parseResponse(text);
}

/** Go omits fields that are zero. */
function parseResponse(text: string): PeerHash {
  const parsed = JSON.parse(text) as Record<string, unknown>;
  const header = (parsed["header"] ?? {}) as Record<string, unknown>;
  return {
    hash: integer(parsed["hash"]),
    compactRevision: integer(parsed["compact_revision"]),
    hashRevision: integer(parsed["hash_revision"]),
    revision: integer(header["revision"]),
  };
}

function integer(value: unknown): number {
  if (value === undefined) return 0;
  if (typeof value !== "number" || !Number.isSafeInteger(value)) throw new Error("malformed hash");
  return value;
}
