/** Handles AppendEntries from the leader (Raft paper, 5.3). */

import { type Message, MessageType } from "../../codec/raftpb/message.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import type { Raft } from "../raft.ts";

export function handleAppend(raft: Raft, message: Message): void {
  const { log } = raft;
  const to = message.from;
  if (message.index < log.committed) {
    // The append starts before the commit index, up to which the logs are known to match.
    raft.send({ type: MessageType.appResp, to, index: log.committed });
    return;
  }
  if (log.matches(message.index, message.logTerm)) {
    const index = log.appendFromLeader(message.index, message.entries);
    // Entries after `index` may be uncommitted leftovers from another leader.
    log.commitTo(Math.min(message.commit, index));
    raft.send({ type: MessageType.appResp, to, index });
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
