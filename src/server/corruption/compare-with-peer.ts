/**
 * The one comparison of this member's current keys with its peers', while all keep applying entries. Every
 * check of them uses it.
 */
import { messageOf } from "../../lib/caught.ts";
import type { Member } from "../../state/membership/member.ts";
import type { RevisionHash } from "../../state/mvcc/types.ts";
import type { PeerHash } from "../peers.ts";
import {
  type CheckDependencies,
  type Effort,
  fetchPeerHash,
  type PeerHashesOptions,
  type PeerHashResult,
} from "./peer-hashes.ts";

/**
 * "unknown" proves nothing: the peer is unreachable or lags, a compaction has intervened, or a disk is
 * unreadable.
 */
export type PeerComparison =
  { readonly result: "equal" } | { readonly result: "differs" | "unknown"; readonly reason: string };

export type ComparedPeer = PeerHashResult & PeerComparison;

export interface Comparison {
  readonly own: RevisionHash;
  readonly peers: readonly ComparedPeer[];
}

/**
 * All hashes start together, so a compaction that arrives while they run affects none.
 * Rejects if the local data cannot be read.
 */
export async function compareWithPeers(
  deps: Pick<CheckDependencies, "revisions" | "hashAt" | "fetchPeerHashes">,
  effort: Effort,
): Promise<Comparison> {
  const { revision, compactRevision } = deps.revisions();
  // For the revision of a compaction, a member responds with that compaction's hash, which covers other
  // versions. An idle cluster stays at that revision for good.
  const requested = revision > compactRevision ? revision : 0;

  const [own, results] = await Promise.all([deps.hashAt(requested), deps.fetchPeerHashes(requested, effort)]);
  const peers = results.map((result): ComparedPeer => {
    if (result.hash === undefined) return { ...result, result: "unknown", reason: messageOf(result.error) };
    return { ...result, ...compare(own, result.hash, requested) };
  });
  return { own, peers };
}

function compare(own: RevisionHash, remote: PeerHash, requested: number): PeerComparison {
  // etcd before 3.6 does not report the revision of its hash.
  const remoteRevision = remote.hashRevision || requested || remote.revision;
  if (remoteRevision !== own.hashRevision) {
    return {
      result: "unknown",
      reason: `the hashes are of revisions ${own.hashRevision} and ${remoteRevision}`,
    };
  }

  // Both -1 and 0 mean that there has been no compaction.
  if (Math.max(remote.compactRevision, 0) !== Math.max(own.compactRevision, 0)) {
    return {
      result: "unknown",
      reason: `the compact revisions are ${own.compactRevision} and ${remote.compactRevision}`,
    };
  }

  if (remote.hash === own.hash) return { result: "equal" };
  return {
    result: "differs",
    reason: `at revision ${own.hashRevision}, the peer's hash is ${remote.hash}, and the local hash is ${own.hash}`,
  };
}

export type ComparisonDependencies = PeerHashesOptions &
  Pick<CheckDependencies, "revisions" | "hashAt" | "linearize">;

/** Also reports a difference if the peer has revisions that were never committed. Never rejects. */
export async function compareWithPeer(deps: ComparisonDependencies, peer: Member): Promise<PeerComparison> {
  const fetchPeerHashes = async (revision: number, effort: Effort) => [
    await fetchPeerHash(deps, peer, revision, effort),
  ];

  try {
    const compared = (await compareWithPeers({ ...deps, fetchPeerHashes }, "thorough")).peers[0]!;
    if (compared.hash === undefined) return compared;

    // Afterwards, this member has applied everything that the peer had, provided that they share one history.
    await deps.linearize();
    const latest = deps.revisions().revision;
    if (compared.hash.revision <= latest) return compared;

    return {
      result: "differs",
      reason: `the peer is at revision ${compared.hash.revision}, and this member at ${latest}`,
    };
  } catch (error) {
    return { result: "unknown", reason: messageOf(error) };
  }
}
