/** Fetches the hash at a revision from all peers. */
import type { Logger } from "../../lib/logger.ts";
import type { Cluster } from "../../membership/cluster.ts";
import { formatId, type Member } from "../../membership/member.ts";
import type { PeerHash, Peers } from "../peers.ts";

export interface PeerHashResult {
  readonly member: Member;
  /** Undefined if the peer was unreachable or rejected the request; `error` then has the reason. */
  readonly hash: PeerHash | undefined;
  readonly error: Error | undefined;
}

export interface PeerHashesOptions {
  readonly cluster: Cluster;
  readonly peers: Pick<Peers, "hashKv">;
  readonly logger: Logger;
}

/** Never rejects. `revision` 0 means each peer's current revision. */
export function fetchPeerHashes(options: PeerHashesOptions, revision: number): Promise<PeerHashResult[]> {
  const { cluster } = options;
  const others = cluster
    .members()
    .filter(({ id, peerUrls }) => id !== cluster.localId && peerUrls.length > 0);
  return Promise.all(others.map((member) => fetchPeerHash(options, member, revision)));
}

async function fetchPeerHash(
  options: PeerHashesOptions,
  member: Member,
  revision: number,
): Promise<PeerHashResult> {
  let error: Error | undefined;
  for (const url of member.peerUrls) {
    try {
      return { member, hash: await options.peers.hashKv(member, url, revision), error: undefined };
    } catch (cause) {
      error = cause instanceof Error ? cause : new Error(String(cause));
      options.logger.warn("failed hash kv request", {
        "local-member-id": formatId(options.cluster.localId),
        "requested-revision": revision,
        "remote-peer-endpoint": url,
        error: error.message,
      });
    }
  }
  return { member, hash: undefined, error };
}
