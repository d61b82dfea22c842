/** Majority quorums (Raft paper, 5.2 for votes and 5.3 for entries). */
import type { MemberId } from "../../lib/ids.ts";
import { quorumOf } from "../../lib/quorum.ts";

export type VoteResult = "won" | "lost" | "pending";

/**
 * Returns the highest index acknowledged by a majority of `voters`. `acked` returns a voter's acknowledged
 * index, or 0. An empty set yields Infinity, so that a joint quorum reduces to its other set.
 */
export function majorityIndex(voters: readonly MemberId[], acked: (id: MemberId) => number): number {
  const count = voters.length;
  if (count === 0) return Number.POSITIVE_INFINITY;
  if (count === 1) return acked(voters[0]!);
  if (count === 3) {
    const a = acked(voters[0]!);
    const b = acked(voters[1]!);
    return Math.max(Math.min(a, b), Math.min(Math.max(a, b), acked(voters[2]!)));
  }
  const sorted: number[] = [];
  for (const id of voters) {
    const index = acked(id);
    let at = sorted.length;
    while (at > 0 && sorted[at - 1]! > index) at--;
    sorted.splice(at, 0, index);
  }
  // The values are ascending, so a quorum has reached the one at this position.
  return sorted[count - quorumOf(count)]!;
}

/**
 * Tallies a vote among `voters`. `vote` returns undefined for a voter that has not responded. An empty set
 * counts as won.
 */
export function majorityVote(
  voters: readonly MemberId[],
  vote: (id: MemberId) => boolean | undefined,
): VoteResult {
  if (voters.length === 0) return "won";
  let granted = 0;
  let missing = 0;
  for (const id of voters) {
    const response = vote(id);
    if (response === true) granted++;
    else if (response === undefined) missing++;
  }
  const needed = quorumOf(voters.length);
  if (granted >= needed) return "won";
  return granted + missing >= needed ? "pending" : "lost";
}
