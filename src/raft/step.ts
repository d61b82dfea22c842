/**
 * The entry point for all messages. Applies the term rules common to all roles (Raft paper, 5.1), then
 * dispatches by role.
 */

import { type Message, MessageType } from "../codec/raftpb/message.ts";
import { sameBytes } from "../lib/bytes.ts";
import { type MemberId, noMember } from "../lib/ids.ts";
import { stepCandidate } from "./candidate.ts";
import {
  conditionalContext,
  handleVoteRequest,
  hasActiveLeader,
  learnCommit,
  orderPreCandidates,
  recordPeerCommit,
  rejectVote,
  transferContext,
} from "./election.ts";
import { stepFollower } from "./follower/follower.ts";
import { stepLeader } from "./leader/leader.ts";
import type { Raft } from "./raft.ts";
import { recordTerm } from "./recovery.ts";
import { releaseProposals } from "./release-proposals.ts";
import { becomeFollower } from "./roles.ts";
import { stepWitness } from "./witness.ts";

/** Handles a message from another member (or this member's own vote). */
export function step(raft: Raft, received: Message): void {
  const isVoteResponse = received.type === MessageType.voteResp || received.type === MessageType.preVoteResp;
  const isConditional = isVoteResponse && sameBytes(received.context, conditionalContext);
  const message = isConditional ? { ...received, reject: false, context: conditionalContext } : received;
  const isVoteRequest = message.type === MessageType.vote || message.type === MessageType.preVote;
  // A pre-vote would be followed by a vote that never becomes durable.
  if (isVoteRequest && raft.isStalled) return;
  if (isVoteResponse && message.reject) recordPeerCommit(raft, message);
  if (message.type === MessageType.preVoteResp) recordTerm(raft, message);
  if (message.term > raft.term) {
    if (!handleHigherTerm(raft, message)) return;
  } else if (message.term !== 0 && message.term < raft.term) {
    handleLowerTerm(raft, message);
    return;
  }
  if (isVoteRequest) {
    handleVoteRequest(raft, message);
    if (message.type === MessageType.preVote) orderPreCandidates(raft, message);
    return;
  }
  if (isVoteResponse && message.reject && raft.role !== "leader") learnCommit(raft, message);
  if (raft.tracker.witness === undefined || !stepWitness(raft, message)) stepRole(raft, message);
  releaseProposals(raft);
}

function stepRole(raft: Raft, message: Message): void {
  if (raft.role === "leader") stepLeader(raft, message);
  else if (raft.role === "follower") stepFollower(raft, message);
  else stepCandidate(raft, message);
}

/** Whether the type is sent only by leaders. */
export function isFromLeader(type: MessageType): boolean {
  return type === MessageType.app || type === MessageType.heartbeat || type === MessageType.snap;
}

/** Adopts the message's higher term if required. Returns false if the message must be ignored. */
function handleHigherTerm(raft: Raft, message: Message): boolean {
  const { type } = message;
  const isVoteRequest = type === MessageType.vote || type === MessageType.preVote;
  if (isVoteRequest && hasActiveLeader(raft) && !sameBytes(message.context, transferContext)) return false;
  if (type === MessageType.preVote) return true;
  // A granted pre-vote carries the term of the future election. This member enters that term only after
  // winning the pre-vote.
  if (type === MessageType.preVoteResp && !message.reject) return true;
  const leader: MemberId = isFromLeader(type) ? message.from : noMember;
  becomeFollower(raft, message.term, leader);
  return true;
}

/** Drops a message from an older term. In some cases, the sender is notified of the current term. */
function handleLowerTerm(raft: Raft, message: Message): void {
  const { checkQuorum, preVote } = raft.config;
  const { type, from } = message;
  if ((checkQuorum || preVote) && (type === MessageType.heartbeat || type === MessageType.app)) {
    // The message may simply be delayed. However, if this member advanced its term while partitioned, its
    // peers ignore its vote requests and it ignores the leader. This response breaks that deadlock.
    raft.send({ type: MessageType.appResp, to: from });
  } else if (type === MessageType.preVote) {
    // The candidate must learn the current term. Otherwise, a member with a longer log and one with a higher
    // term could block each other.
    rejectVote(raft, message);
  }
}
