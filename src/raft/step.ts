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
import { recordTerm } from "./lost-tail.ts";
import type { Raft } from "./raft.ts";
import { releaseProposals } from "./release-proposals.ts";
import { becomeFollower } from "./roles.ts";
import { stepWitness } from "./witness.ts";

/** Handles a message from another member (or this member's own vote). */
export function step(raft: Raft, received: Message): void {
  // No other member can be elected without this one, which is about to bump the revision.
  if (!raft.knownLoss.mustBump) handle(raft, withConditionalGrant(received));
}

function handle(raft: Raft, message: Message): void {
  const { type, term } = message;
  const isRejectedVote = isVoteResponse(type) && message.reject;

  // With a stalled disk, a vote never becomes durable, and a pre-vote would be followed by such a vote.
  if (isVoteRequest(type) && raft.isStalled) return;

  // These responses are informative whatever their term is.
  if (isRejectedVote) recordPeerCommit(raft, message);
  if (type === MessageType.preVoteResp) recordTerm(raft, message);

  if (term !== 0 && term < raft.term) {
    handleLowerTerm(raft, message);
    return;
  }
  if (term > raft.term) {
    const isAccepted = handleHigherTerm(raft, message);
    if (!isAccepted) return;
  }

  if (isVoteRequest(type)) {
    handleVoteRequest(raft, message);
    if (type === MessageType.preVote) orderPreCandidates(raft, message);
    return;
  }

  if (isRejectedVote && raft.role !== "leader") learnCommit(raft, message);
  dispatch(raft, message);
  releaseProposals(raft);
}

/**
 * A conditional vote is sent as a rejection, so that etcd does not count it. Returns it as a grant, and any
 * other message unchanged.
 */
function withConditionalGrant(message: Message): Message {
  const isConditional = isVoteResponse(message.type) && sameBytes(message.context, conditionalContext);
  return isConditional ? { ...message, reject: false, context: conditionalContext } : message;
}

function dispatch(raft: Raft, message: Message): void {
  if (raft.tracker.witness !== undefined) {
    const isHandled = stepWitness(raft, message);
    if (isHandled) return;
  }

  if (raft.role === "leader") stepLeader(raft, message);
  else if (raft.role === "follower") stepFollower(raft, message);
  else stepCandidate(raft, message);
}

function isVoteRequest(type: MessageType): boolean {
  return type === MessageType.vote || type === MessageType.preVote;
}

function isVoteResponse(type: MessageType): boolean {
  return type === MessageType.voteResp || type === MessageType.preVoteResp;
}

/** Whether the type is sent only by leaders. */
export function isFromLeader(type: MessageType): boolean {
  return type === MessageType.app || type === MessageType.heartbeat || type === MessageType.snap;
}

/** Adopts the message's higher term if required. Returns false if the message must be ignored. */
function handleHigherTerm(raft: Raft, message: Message): boolean {
  const { type } = message;
  if (isVoteRequest(type) && hasActiveLeader(raft)) {
    // Only an election that the leader has requested may depose it.
    const isTransfer = sameBytes(message.context, transferContext);
    if (!isTransfer) return false;
  }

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
  const isReplication = type === MessageType.heartbeat || type === MessageType.app;

  if (isReplication && (checkQuorum || preVote)) {
    // The message may simply be delayed. However, if this member advanced its term while partitioned, its
    // peers ignore its vote requests and it ignores the leader. This response breaks that deadlock.
    raft.send({ type: MessageType.appResp, to: from });
  } else if (type === MessageType.preVote) {
    // The candidate must learn the current term. Otherwise, a member with a longer log and one with a higher
    // term could block each other.
    rejectVote(raft, message);
  }
}
