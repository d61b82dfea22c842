/** Identifies corrupt members by comparing their hashes. */
import { type MemberId, noMember } from "../../lib/ids.ts";
import { quorumOf } from "../../lib/quorum.ts";
import type { Comparison } from "./compare-with-peer.ts";
import type { PeerHashResult } from "./peer-hashes.ts";

export interface ComparedHashes {
  /** Only the members whose hashes can be compared. */
  readonly membersByHash: ReadonlyMap<number, readonly MemberId[]>;
  /** The hash shared by a majority of all members; undefined if there is none. */
  readonly majority: number | undefined;
  /** Members that differ from the majority; `[noMember]` if hashes differ and there is no majority. */
  readonly corrupt: readonly MemberId[];
}

export function findMajority(localId: MemberId, { own, peers }: Comparison): ComparedHashes {
  const comparable = peers.filter(({ result }) => result !== "unknown");
  return groupByHash(localId, own.hash, comparable, peers.length);
}

/** `comparable` are those of the `peerCount` peers whose hashes cover the same versions as `ownHash`. */
export function groupByHash(
  localId: MemberId,
  ownHash: number,
  comparable: readonly PeerHashResult[],
  peerCount: number,
): ComparedHashes {
  const membersByHash = new Map<number, MemberId[]>([[ownHash, [localId]]]);
  for (const { member, hash: remote } of comparable) {
    const same = membersByHash.get(remote!.hash);
    if (same) same.push(member.id);
    else membersByHash.set(remote!.hash, [member.id]);
  }

  const quorum = quorumOf(peerCount + 1);
  const majority = [...membersByHash].find(([, ids]) => ids.length >= quorum)?.[0];
  if (membersByHash.size === 1) return { membersByHash, majority, corrupt: [] };
  if (majority === undefined) return { membersByHash, majority, corrupt: [noMember] };

  const corrupt = [...membersByHash].flatMap(([hash, ids]) => (hash === majority ? [] : ids));
  return { membersByHash, majority, corrupt };
}
