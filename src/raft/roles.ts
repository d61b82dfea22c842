/** Role transitions (Raft paper, figure 4). */

import { EntryType } from "../codec/raftpb/entry.ts";
import { assert } from "../lib/assert.ts";
import { noBytes } from "../lib/bytes.ts";
import { type MemberId, noMember, type RaftIndex, type Term } from "../lib/ids.ts";
import type { Raft } from "./raft.ts";

/** Becomes a follower in `term`. `leader` is `noMember` if unknown. */
export function becomeFollower(raft: Raft, term: Term, leader: MemberId): void {
  raft.reset(term);
  raft.role = "follower";
  raft.leader = leader;
  raft.leaderSinceTerm = undefined;
  raft.config.logger.info(`${raft.name} became follower at term ${raft.term}`);
}

/** Becomes a pre-candidate, without changing the term or vote (dissertation 9.6). */
export function becomePreCandidate(raft: Raft): void {
  assert(raft.role !== "leader", "raft: invalid transition [leader -> pre-candidate]");
  raft.tracker.resetVotes();
  raft.leader = noMember;
  raft.role = "preCandidate";
  raft.config.logger.info(`${raft.name} became pre-candidate at term ${raft.term}`);
}

/** Starts a new term and votes for this member (Raft paper, 5.2). */
export function becomeCandidate(raft: Raft): void {
  assert(raft.role !== "leader", "raft: invalid transition [leader -> candidate]");
  raft.reset((raft.term + 1) as Term);
  raft.castVote(raft.id);
  raft.role = "candidate";
  raft.config.logger.info(`${raft.name} became candidate at term ${raft.term}`);
}

/**
 * Becomes the leader of `raft.term` and appends an empty entry. A leader must commit an entry from its own
 * term to commit earlier entries (Raft paper, 5.4.2) and to learn the commit index (section 8).
 */
export function becomeLeader(raft: Raft): void {
  assert(raft.role === "candidate", `raft: invalid transition [${raft.role} -> leader]`);
  const { log, tracker } = raft;
  raft.reset(raft.term);
  raft.role = "leader";
  raft.leader = raft.id;
  raft.leaderSinceTerm ??= raft.term;
  raft.hasHadLeader = true;
  // Assume that the log contains an uncommitted configuration change, which could be at any index.
  raft.pendingConfIndex = log.last;
  const self = tracker.progress.get(raft.id);
  assert(self !== undefined, "raft: a leader must be a member");
  self.becomeReplicate();
  self.recentActive = true;
  // Only the durable part of the leader's log counts toward the quorum.
  self.acknowledge(log.stable);
  log.append({
    type: EntryType.normal,
    term: raft.term,
    index: (log.last + 1) as RaftIndex,
    data: noBytes,
  });
  for (const [id, progress] of tracker.progress) if (id !== raft.id) progress.appendPending = true;
  raft.appendsPending = true;
  raft.config.logger.info(`${raft.name} became leader at term ${raft.term}`);
}
