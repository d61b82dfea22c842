/**
 * Joint consensus (Raft paper, section 6; dissertation 4.3): a decision needs a majority of both voter sets.
 * A non-joint configuration has an empty outgoing set.
 */
import type { MemberId } from "../../lib/ids.ts";
import { majorityIndex, majorityVote, type VoteResult } from "./majority.ts";

/** The two voter sets of a configuration. ConfState satisfies this interface. */
export interface JointVoters {
  readonly voters: readonly MemberId[];
  readonly votersOutgoing: readonly MemberId[];
}

/** Returns the highest index acknowledged by a majority of both sets. */
export function jointIndex(config: JointVoters, acked: (id: MemberId) => number): number {
  const incoming = majorityIndex(config.voters, acked);
  if (config.votersOutgoing.length === 0) return incoming;
  return Math.min(incoming, majorityIndex(config.votersOutgoing, acked));
}

/** The vote is lost if it is lost in either set, and won if it is won in both. */
export function jointVote(config: JointVoters, vote: (id: MemberId) => boolean | undefined): VoteResult {
  const incoming = majorityVote(config.voters, vote);
  if (config.votersOutgoing.length === 0) return incoming;
  const outgoing = majorityVote(config.votersOutgoing, vote);
  if (incoming === outgoing) return incoming;
  return incoming === "lost" || outgoing === "lost" ? "lost" : "pending";
}
