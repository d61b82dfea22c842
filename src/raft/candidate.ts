/**
 * Message handling for candidates and pre-candidates: counts votes, and reverts to follower on a message from
 * the current term's leader (Raft paper, 5.2).
 */
import { type Message, MessageType } from "../codec/raftpb/message.ts";
import { conditionalContext, countVote } from "./election.ts";
import { stepFollower } from "./follower/follower.ts";
import { conditionIn } from "./known-loss.ts";
import type { Raft } from "./raft.ts";
import { becomeFollower } from "./roles.ts";

export function stepCandidate(raft: Raft, message: Message): void {
  switch (message.type) {
    case MessageType.app:
    case MessageType.heartbeat:
    case MessageType.snap:
      becomeFollower(raft, raft.term, message.from);
      stepFollower(raft, message);
      break;
    case MessageType.voteResp:
      if (raft.role === "candidate") countResponse(raft, message);
      break;
    case MessageType.preVoteResp:
      // Ignore late responses to the pre-vote that preceded this candidacy.
      if (raft.role === "preCandidate") countResponse(raft, message);
      break;
    case MessageType.prop:
      raft.holdProposal(message);
      break;
    // Reads are dropped because there is no leader. The caller retries them.
  }
}

function countResponse(raft: Raft, message: Message): void {
  const condition = message.context === conditionalContext ? conditionIn(message) : undefined;
  countVote(raft, message.from, !message.reject, condition);
}
