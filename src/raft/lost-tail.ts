/**
 * A member whose disk has lost entries, a term or a vote may have made promises that it no longer knows. It
 * stays in the cluster, but nothing may depend on those promises. DESIGN.md ("Lost log tails") has the
 * argument.
 */
import { type Message, MessageType } from "../codec/raftpb/message.ts";
import { type MemberId, noMember, type Term } from "../lib/ids.ts";
import { unrecoveredEnd } from "./known-loss.ts";
import { LostTail, type Raft } from "./raft.ts";
import { becomeFollower } from "./roles.ts";

/**
 * Every member, also of etcd, responds to a pre-vote request for this term with a rejection that carries its
 * own term.
 */
const probeTerm = 1 as Term;

/** Whether this member may have promised to follow a later leader than its current one. */
export const mayHaveLostTerm = ({ lostTail }: Raft): boolean =>
  lostTail !== undefined && lostTail.safeTerm === undefined;

/** The voters whose terms a recovering member still needs. */
export const awaitedVoters = ({ id: self, tracker, lostTail }: Raft): MemberId[] =>
  lostTail ? tracker.voterIds().filter((id) => id !== self && !lostTail.responded.has(id)) : [];

/**
 * Call for every pre-vote response. A grant carries the requested term, so it bounds the voter's term only if
 * that is the lowest.
 */
export function recordTerm({ lostTail }: Raft, { from, reject, term }: Message): void {
  if (reject || term === probeTerm) lostTail?.responded.add(from);
}

/**
 * Call when the leader's heartbeat shows that acknowledged entries are missing. A leader never lowers a match
 * index, and could commit on the strength of the lost acknowledgment, so a higher term makes it step down.
 */
export function handleLostTail(raft: Raft, { from, commit }: Message): void {
  raft.config.logger.warn(`${raft.name} has acknowledged entry ${commit}, but its disk has lost it`);
  raft.falseCredits++;
  raft.lostTail = new LostTail(raft.lostTail?.end);
  becomeFollower(raft, (raft.term + 1) as Term, noMember);
  raft.send({ type: MessageType.appResp, to: from });
}

export function tickLostTail(raft: Raft, lostTail: LostTail): void {
  const { tracker, log, config } = raft;
  const silent = awaitedVoters(raft);
  const isInConfiguration = tracker.progress.has(raft.id);

  if (silent.length > 0 || !isInConfiguration) {
    lostTail.safeTerm = undefined;

    const isProbeDue = lostTail.ticks % config.electionTicks === 0;
    lostTail.ticks++;
    if (!isProbeDue) return;
    for (const to of silent) raft.send({ type: MessageType.preVote, to, term: probeTerm });
  } else if (lostTail.safeTerm === undefined) {
    // If this member is the leader, it was elected after the loss.
    if (raft.role !== "leader") becomeFollower(raft, (raft.term + 1) as Term, noMember);
    lostTail.safeTerm = raft.term;
  } else if ((log.term(log.applied) ?? 0) >= lostTail.safeTerm) {
    raft.knownLoss.end = unrecoveredEnd(raft, lostTail);
    raft.lostTail = undefined;
  }
}
