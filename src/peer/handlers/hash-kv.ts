import type { Logger } from "../../lib/logger.ts";
import { formatId } from "../../state/membership/member.ts";
import { clusterIdMismatch, type LocalIdentity } from "../cluster-headers.ts";
import type { Exchange } from "../exchange.ts";
import type { PeerLimits } from "../limits.ts";
import type { LocalMember } from "../local-member.ts";

export const hashKvPath = "/members/hashkv";

export interface HashKvContext {
  readonly member: LocalMember;
  readonly local: LocalIdentity;
  readonly limits: PeerLimits;
  readonly logger: Logger;
}

export async function handleHashKv(exchange: Exchange, context: HashKvContext): Promise<void> {
  if (!exchange.allows("GET")) return;
  const { member, local, limits, logger } = context;
  const clusterId = exchange.header("x-etcd-cluster-id");
  if (clusterId !== "" && clusterId !== formatId(local.clusterId)) {
    exchange.sendError(412, clusterIdMismatch);
    return;
  }
  let body: Uint8Array;
  try {
    body = await exchange.readBody(limits.smallBodyBytes);
  } catch {
    exchange.sendError(400, "error reading body");
    return;
  }
  const revision = revisionIn(body);
  if (revision === undefined) {
    logger.warn("failed to unmarshal request");
    exchange.sendError(400, "error unmarshalling request");
    return;
  }
  try {
    const found = await member.hashes.forPeer(revision);
    const response = {
      header: { revision: found.revision },
      hash: found.hash,
      compact_revision: found.compactRevision,
      hash_revision: found.hashRevision,
    };
    const headers = { "X-Etcd-Cluster-ID": formatId(local.clusterId), "Content-Type": "application/json" };
    exchange.respond(200, headers, JSON.stringify(response));
  } catch (error) {
    const message = (error as Error).message.replace("etcdserver: ", "");
    logger.warn("failed to get hashKV", { "requested-revision": revision, error: message });
    exchange.sendError(400, message);
  }
}

/**
 * Parses the requested revision; undefined if the body is malformed. A missing field means 0, because Go
 * omits zero values.
 */
function revisionIn(body: Uint8Array): number | undefined {
  try {
    const { revision = 0 } = JSON.parse(new TextDecoder().decode(body)) as { revision?: unknown };
    return typeof revision === "number" && Number.isSafeInteger(revision) ? revision : undefined;
  } catch {
    return undefined;
  }
}
