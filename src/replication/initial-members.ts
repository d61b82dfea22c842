/** The initial members of a new cluster: their IDs, and the entries that start every member's log. */
import { createHash } from "node:crypto";
import { encodeConfChange } from "../codec/conf-change-wire.ts";
import { type Entry, EntryType } from "../codec/raftpb/entry.ts";
import type { RaftIndex, Term } from "../lib/ids.ts";
import { encodeUtf8 } from "../lib/utf8.ts";
import { ConfChangeType } from "../state/membership/cluster.ts";
import {
  compareIds,
  computeMemberId,
  formatId,
  type Member,
  memberToJson,
} from "../state/membership/member.ts";

export const sha1 = (bytes: Uint8Array): Uint8Array => createHash("sha1").update(bytes).digest();

/** The term of the bootstrap entries, which no leader wrote. */
export const firstTerm = 1 as Term;

/** Returns the members sorted by ID. `urlsByName` is `--initial-cluster`, with each URL list sorted. */
export function initialMembers(urlsByName: ReadonlyMap<string, readonly string[]>, token: string): Member[] {
  const members = [...urlsByName].map(([name, peerUrls]): Member => {
    const id = computeMemberId(sha1, peerUrls, token);
    return { id, name, peerUrls, isLearner: false, clientUrls: [] };
  });
  members.sort((a, b) => compareIds(a.id, b.id));
  for (const [at, { id }] of members.entries()) {
    if (id === members[at + 1]?.id) throw new Error(`member exists with identical ID ${formatId(id)}`);
  }
  return members;
}

/**
 * These entries are never replicated, so every initial member must generate the same ones. They match etcd's
 * byte for byte.
 */
export function bootstrapEntries(members: readonly Member[]): Entry[] {
  return members.map((member, i) => ({
    type: EntryType.confChange,
    term: firstTerm,
    index: (i + 1) as RaftIndex,
    data: encodeConfChange({
      id: 0n,
      type: ConfChangeType.addNode,
      nodeId: member.id,
      context: encodeUtf8(memberToJson(member)),
    }),
  }));
}
