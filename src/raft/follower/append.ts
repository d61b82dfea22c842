/** Handles AppendEntries from the leader (Raft paper, 5.3). */

import { type Message, MessageType } from "../../codec/raftpb/message.ts";
import { LostEntriesError } from "../../lib/assert.ts";
import type { MemberId, RaftIndex } from "../../lib/ids.ts";
import { mayHaveLostTerm } from "../lost-tail.ts";
import type { Raft } from "../raft.ts";

export function handleAppend(raft: Raft, message: Message): void {
  const { log } = raft;
  const to = message.from;
  if (contradictsCommitted(raft, message))
    throw new LostEntriesError(
      `raft: the leader's append at ${message.index} conflicts with a committed entry`,
    );
  if (message.index < log.committed) {
    // The append starts before the commit index, up to which the logs are known to match.
    acknowledge(raft, to, log.committed, message.commit);
    return;
  }
  if (log.matches(message.index, message.logTerm)) {
    const index = log.appendFromLeader(message.index, message.entries);
    // Entries after `index` may be uncommitted leftovers from another leader.
    log.commitTo(Math.min(message.commit, index));
    acknowledge(raft, to, index, message.commit);
    return;
  }
  // The logs differ at `message.index`, and at every earlier entry whose local term exceeds
  // `message.logTerm`.
  const from = Math.min(message.index, log.last) as RaftIndex;
  const hint = log.findConflict(from, message.logTerm);
  raft.send({
    type: MessageType.appResp,
    to,
    index: message.index,
    reject: true,
    rejectHint: hint.index,
    logTerm: hint.term,
  });
}

/**
 * Acknowledges the entries up to `index`. A leader that may have been replaced gets no help to commit beyond
 * `leaderCommit`.
 */
export function acknowledge(raft: Raft, to: MemberId, index: RaftIndex, leaderCommit: RaftIndex): void {
  const isCapped = mayHaveLostTerm(raft) && index > leaderCommit;
  raft.send({ type: MessageType.appResp, to, index: isCapped ? leaderCommit : index });
}

/** Whether the append contradicts an entry that this member knows to be committed. */
export function contradictsCommitted({ log }: Raft, { index, logTerm, entries }: Message): boolean {
  if (index > log.committed) return false;
  const at = Math.min(log.committed, index + entries.length);
  const term = at === index ? logTerm : entries[at - index - 1]!.term;
  const local = log.term(at);
  return at > 0 && (local === undefined ? term > log.term(log.committed)! : term !== local);
}
