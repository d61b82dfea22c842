/**
 * A member whose disk has lost entries, a term or a vote may have made promises that it no longer knows. It
 * stays in the cluster, but nothing may depend on those promises. DESIGN.md ("Lost log tails") has the
 * argument.
 */
import { type Message, MessageType } from "../codec/raftpb/message.ts";
import { type MemberId, noMember, type Term } from "../lib/ids.ts";
import { type Raft, Recovery } from "./raft.ts";
import { becomeFollower } from "./roles.ts";

/**
 * Every member, also of etcd, responds to a pre-vote request for this term with a rejection that carries its
 * own term.
 */
const probeTerm = 1 as Term;

/** Whether this member may have promised to follow a later leader than its current one. */
export const mayHaveLostTerm = ({ recovery }: Raft): boolean =>
  recovery !== undefined && recovery.safeTerm === undefined;

/** The voters whose terms a recovering member still needs. */
export const awaitedVoters = ({ id: self, tracker, recovery }: Raft): MemberId[] =>
  recovery ? tracker.voterIds().filter((id) => id !== self && !recovery.responded.has(id)) : [];

/**
 * Call for every pre-vote response. A grant carries the requested term, so it bounds the voter's term only if
 * that is the lowest.
 */
export function recordTerm({ recovery }: Raft, { from, reject, term }: Message): void {
  if (reject || term === probeTerm) recovery?.responded.add(from);
}

/**
 * Call when the leader's heartbeat shows that acknowledged entries are missing. A leader never lowers a match
 * index, and could commit on the strength of the lost acknowledgment, so a higher term makes it step down.
 */
export function startRecovery(raft: Raft, { from, commit }: Message): void {
  raft.config.logger.warn(`${raft.name} has acknowledged entry ${commit}, but its disk has lost it`);
  raft.recovery = new Recovery();
  becomeFollower(raft, (raft.term + 1) as Term, noMember);
  raft.send({ type: MessageType.appResp, to: from });
}

export function tickRecovery(raft: Raft, recovery: Recovery): void {
  const { tracker, log, config } = raft;
  const silent = awaitedVoters(raft);
  const isInConfiguration = tracker.progress.has(raft.id);

  if (silent.length > 0 || !isInConfiguration) {
    recovery.safeTerm = undefined;

    const isProbeDue = recovery.ticks % config.electionTicks === 0;
    recovery.ticks++;
    if (!isProbeDue) return;
    for (const to of silent) raft.send({ type: MessageType.preVote, to, term: probeTerm });
  } else if (recovery.safeTerm === undefined) {
    // If this member is the leader, it was elected after the loss.
    if (raft.role !== "leader") becomeFollower(raft, (raft.term + 1) as Term, noMember);
    recovery.safeTerm = raft.term;
  } else if ((log.term(log.applied) ?? 0) >= recovery.safeTerm) {
    raft.recovery = undefined;
  }
}
