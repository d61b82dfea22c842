/** Helpers for the tests of section 5 of the Raft paper. */

import { createMessage, type Message, type MessageType } from "../../codec/raftpb/message.ts";
import type { MemberId, Term } from "../../lib/ids.ts";
import type { Cluster } from "./cluster.ts";

export const memberId = (id: number) => BigInt(id) as MemberId;
/** Disables etcd's extensions to the paper's algorithm. */
export const plain = { preVote: false, checkQuorum: false };

export function message(
  fields: { type: MessageType; from: number; to: number; term: number } & Record<string, unknown>,
) {
  return createMessage({
    ...fields,
    from: memberId(fields.from),
    to: memberId(fields.to),
    term: fields.term as Term,
  });
}

/** Runs all members and returns the in-flight messages of `type`. */
export function sent(cluster: Cluster, type: MessageType): Message[] {
  for (const id of cluster.members.keys()) cluster.work(id);
  return cluster.wire.filter((m) => m.type === type);
}
