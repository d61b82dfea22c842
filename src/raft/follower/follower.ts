/**
 * Message handling for followers: processes the leader's messages and forwards client requests to it (Raft
 * paper, 5.1 and 8).
 */

import { type Message, MessageType } from "../../codec/raftpb/message.ts";
import { noBytes } from "../../lib/bytes.ts";
import { noMember } from "../../lib/ids.ts";
import { hup } from "../election.ts";
import { handleLostTail, mayHaveLostTerm } from "../lost-tail.ts";
import type { Raft } from "../raft.ts";
import { handleAppend } from "./append.ts";
import { handleSnapshot } from "./snapshot.ts";

export function stepFollower(raft: Raft, message: Message): void {
  switch (message.type) {
    case MessageType.app:
      recordLeaderContact(raft, message);
      handleAppend(raft, message);
      break;
    case MessageType.heartbeat:
      recordLeaderContact(raft, message);
      raft.etcdDetector.recordHeartbeat(message);
      handleHeartbeat(raft, message);
      break;
    case MessageType.snap:
      recordLeaderContact(raft, message);
      handleSnapshot(raft, message);
      break;
    case MessageType.prop:
      if (raft.leader === noMember) raft.holdProposal(message);
      else raft.forward(message);
      break;
    case MessageType.transferLeader:
    case MessageType.readIndex:
      forwardToLeader(raft, message);
      break;
    case MessageType.readIndexResp:
      if (message.entries.length === 1 && !mayHaveLostTerm(raft)) {
        raft.readStates.push({ index: message.index, context: message.entries[0]!.data });
      }
      break;
    case MessageType.timeoutNow:
      // Skip the pre-vote, because the leader requested this election (dissertation 3.10).
      hup(raft, "transfer");
      break;
  }
}

/** Records the current term's leader and resets the election timer. */
function recordLeaderContact(raft: Raft, message: Message): void {
  raft.electionElapsed = 0;
  raft.leader = message.from;
  raft.hasHadLeader = true;
}

/**
 * Treats the leader's partly received message or snapshot as a heartbeat if the heartbeats are late. On a
 * slow link, they wait behind that data for longer than an election timeout.
 */
export function receivingFromLeader(raft: Raft): void {
  if (raft.electionElapsed < raft.config.electionTicks / 4) return;
  raft.electionElapsed = 0;
  raft.send({ type: MessageType.heartbeatResp, to: raft.leader });
}

function forwardToLeader(raft: Raft, message: Message): void {
  if (raft.leader !== noMember) raft.forward(message);
}

/**
 * Handles a heartbeat. The leader caps the heartbeat's commit index at this member's match index, so it is
 * safe to adopt unless the disk has lost entries.
 */
function handleHeartbeat(raft: Raft, message: Message): void {
  const { log } = raft;
  const { from: to, commit, logTerm, context } = message;

  // Lost entries may have overwritten others, which are then back. etcd sends no term.
  const canCompare = commit > log.committed && logTerm > 0;
  const hasLostEntries = commit > log.last || (canCompare && !log.matches(commit, logTerm));
  if (hasLostEntries) {
    handleLostTail(raft, message);
    return;
  }
  log.commitTo(commit);
  // The context confirms the leader's reads.
  const echoed = mayHaveLostTerm(raft) ? noBytes : context;
  raft.send({ type: MessageType.heartbeatResp, to, context: echoed });
}
