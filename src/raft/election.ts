/**
 * Elections (Raft paper, 5.2 and 5.4.1; dissertation 3.10, 4.2.3 and 9.6).
 */

import { EntryType } from "../codec/raftpb/entry.ts";
import { type Message, MessageType } from "../codec/raftpb/message.ts";
import { sameBytes } from "../lib/bytes.ts";
import { noMember, type Term } from "../lib/ids.ts";
import { conditionOf, endsInBump, hintOf, mustBump } from "./known-loss.ts";
import type { Raft } from "./raft.ts";
import { becomeCandidate, becomeFollower, becomeLeader, becomePreCandidate } from "./roles.ts";
import type { Condition } from "./tracker/tracker.ts";

/**
 * The context of a vote request during a leadership transfer. It makes members vote even though they have an
 * active leader. The value is etcd's.
 */
export const transferContext = Uint8Array.from([..."CampaignTransfer"], (letter) => letter.charCodeAt(0));

/**
 * The context of a recovering member's vote, which counts only if all voters grant theirs. It is sent as a
 * rejection, so that a candidate that does not know the context ignores it.
 */
export const conditionalContext = Uint8Array.of(0x43);

/**
 * The context of a vote request from a member that has had a leader since it started. etcd ignores it. See
 * `Raft.requiredIndex`.
 */
const runningContext = Uint8Array.of(0x52);

export type CampaignKind = "preElection" | "election" | "transfer";

/** Starts an election if this member is eligible. */
export function hup(raft: Raft, kind: CampaignKind): void {
  const { logger } = raft.config;
  if (raft.role === "leader" || raft.isStalled) return;
  if (!raft.promotable) {
    logger.warn(`${raft.name} is unpromotable and can not campaign`);
    return;
  }
  // With an unapplied committed change, votes would be counted against a stale configuration.
  if (hasUnappliedConfChange(raft)) {
    logger.warn(
      `${raft.name} cannot campaign at term ${raft.term} with configuration changes still to apply`,
    );
    return;
  }
  logger.info(`${raft.name} is starting a new election at term ${raft.term}`);
  // The pre-vote decides between the peer and the witness.
  campaign(raft, kind === "election" && raft.tracker.witness !== undefined ? "preElection" : kind);
}

/**
 * Whether a pre-vote before the election timeout is harmless: it then succeeds only if a majority has lost
 * the leader. In a pair, the witness would grant it to one follower alone.
 */
const mayCampaignEarly = ({ config, tracker, promotable }: Raft): boolean =>
  config.preVote && config.checkQuorum && promotable && tracker.witness === undefined;

/**
 * Whether this member may replace its leader sooner than etcd would. An etcd leader renews leases without a
 * quorum for up to two election timeouts, and its successor extends them by only one.
 */
const mayReplaceEarly = (raft: Raft): boolean => mayCampaignEarly(raft) && raft.followsEtclite;

/**
 * The ticks after which a member campaigns. `orderPreCandidates` separates the followers of a silent leader,
 * so they need only half of the random delay. A repeated attempt has all of it, because the order has not
 * helped.
 */
export function campaignTicks(raft: Raft): number {
  const ticks = raft.randomizedElectionTicks;
  const isOrdered = raft.leader !== noMember && mayReplaceEarly(raft);
  return isOrdered ? Math.floor((raft.config.electionTicks + ticks) / 2) : ticks;
}

/** Acts as if the election timeout had passed. The leader's next message undoes that. */
export function suspectLeader(raft: Raft): void {
  if (raft.role !== "follower" || !mayReplaceEarly(raft)) return;
  raft.electionElapsed = 0;
  hup(raft, "preElection");
}

/**
 * Orders members that have lost their leader together, so that they neither split the vote nor wait for
 * another timeout.
 */
export function orderPreCandidates(raft: Raft, { from, term, logTerm, index }: Message): void {
  const { role, config } = raft;
  const hasTimedOut =
    role === "preCandidate" || (role === "follower" && raft.electionElapsed >= config.electionTicks);
  const isRival = hasTimedOut && term === raft.term + 1;
  if (!isRival || !mayCampaignEarly(raft)) return;

  const order = compareLogEnd(raft, logTerm, index);
  if (order > 0) {
    hup(raft, "preElection");
    return;
  }

  // Between equal logs, the lower ID goes first.
  const otherGoesFirst = order < 0 || from < raft.id;
  if (role === "preCandidate" && otherGoesFirst && raft.yieldedTerm < term) {
    // The other member may be unable to win, so the timer keeps running, and this happens once.
    raft.yieldedTerm = term;
    raft.role = "follower";
  }
}

/**
 * Positive if this member's log is more up to date than one that ends at the given entry, and 0 if it ends
 * there too.
 */
function compareLogEnd({ log }: Raft, term: number, index: number): number {
  return log.lastTerm === term ? log.last - index : log.lastTerm - term;
}

export function hasUnappliedConfChange(raft: Raft): boolean {
  for (const entry of raft.log.committedAfter(Math.max(raft.log.applied, raft.confIndex))) {
    if (entry.type !== EntryType.normal) return true;
  }
  return false;
}

function campaign(raft: Raft, kind: CampaignKind): void {
  const pre = kind === "preElection";
  if (pre) becomePreCandidate(raft);
  else becomeCandidate(raft);

  // A pre-vote request carries the term that the election would have.
  const term = (pre ? raft.term + 1 : raft.term) as Term;
  const { log, tracker } = raft;
  for (const id of tracker.voterIds()) {
    if (id === raft.id) continue;
    raft.send({
      type: pre ? MessageType.preVote : MessageType.vote,
      to: id,
      term,
      index: log.last,
      logTerm: log.lastTerm,
      ...(raft.hasHadLeader ? { context: runningContext } : {}),
      ...(kind === "transfer" ? { context: transferContext } : {}),
    });
  }

  if (pre || tracker.size === 1) {
    // Count this member's own vote immediately. A pre-vote is not binding, so it need not be persisted. A
    // single member need not wait for the disk either: its term, vote and first entry are persisted together
    // before any of them is externally visible.
    countVote(raft, raft.id, true);
  } else {
    raft.send({ type: MessageType.voteResp, to: raft.id });
  }
}

/** Records a vote for this member's campaign and acts on the result. */
export function countVote(raft: Raft, from: Message["from"], granted: boolean, condition?: Condition): void {
  const { log, tracker } = raft;
  const own = from === raft.id ? conditionOf(raft, { index: log.last, term: log.lastTerm }) : undefined;
  const result = tracker.recordVote(from, granted, condition ?? own);
  if (result === "pending") return;

  if (result === "lost") becomeFollower(raft, raft.term, noMember);
  else handleVictory(raft);
}

/** Acts on a quorum of pre-votes or votes. */
function handleVictory(raft: Raft): void {
  const { peerCommit, log } = raft;
  const { logger } = raft.config;

  // A log without a committed entry can win only if the voters' disks have lost that entry unnoticed.
  const lacksCommitted =
    peerCommit !== undefined && compareLogEnd(raft, peerCommit.term, peerCommit.index) < 0;
  if (lacksCommitted) {
    logger.warn(
      `${raft.name} declines leadership: a majority has lost committed entry ${peerCommit.index}, and a peer still has it. ` +
        "If that peer is gone for good, restart this member",
    );
    becomeFollower(raft, raft.term, noMember);
    return;
  }

  if (raft.role === "preCandidate") {
    campaign(raft, "election");
    return;
  }

  if (mustBump(raft)) {
    raft.knownLoss.mustBump = true;
    return;
  }

  if (raft.tracker.isQuorumConditional && !endsInBump(raft)) {
    logger.warn(
      `a majority cannot confirm that its log ended at entry ${log.last}. If there were later writes, they are lost, and their revisions will be used again. ` +
        "If in doubt, restart the clients that watch or cache keys",
    );
  }
  becomeLeader(raft);
}

/**
 * Whether this member has had leader contact within the minimum election timeout. Vote requests are then
 * ignored, which prevents removed members from disrupting the cluster (dissertation 4.2.3).
 */
export function hasActiveLeader(raft: Raft): boolean {
  const { checkQuorum, electionTicks } = raft.config;
  return checkQuorum && raft.leader !== noMember && raft.electionElapsed < electionTicks;
}

/** Handles a vote or pre-vote request whose term is at least this member's. */
export function handleVoteRequest(raft: Raft, message: Message): void {
  const pre = message.type === MessageType.preVote;
  const isRepeated = raft.vote === message.from;
  const isUndecided = raft.vote === noMember && raft.leader === noMember;
  const isForLaterTerm = pre && message.term > raft.term;
  const canVote = isRepeated || isUndecided || isForLaterTerm;

  // A member that has kept running was not reverted. If it lacks the required entries, they belong to a copy
  // of the cluster.
  const isRunning = sameBytes(message.context, runningContext);
  if (isRunning && message.index < raft.requiredIndex) raft.requiredIndex = 0;
  const hasRequiredEntries = message.index >= raft.requiredIndex;

  // Learners also vote. A learner may not know yet that it was promoted, and its vote may be needed to elect
  // the only leader that can inform it.
  const granted = canVote && hasRequiredEntries && raft.log.isUpToDate(message.logTerm, message.index);
  if (granted && !pre) {
    raft.electionElapsed = 0;
    raft.castVote(message.from);
  }
  raft.config.logger.debug(
    `${raft.name} ${granted ? "granted" : "rejected"} ${pre ? "pre-vote" : "vote"} for ` +
      `${message.from.toString(16)} at term ${message.term}`,
  );
  if (!granted) {
    rejectVote(raft, message);
    return;
  }

  const type = pre ? MessageType.preVoteResp : MessageType.voteResp;
  // A granted pre-vote carries the requested term, not this member's, because the candidate would ignore a
  // response from an older term.
  const condition = conditionOf(raft, { index: message.index, term: message.logTerm });
  const conditional = condition && {
    reject: true,
    context: conditionalContext,
    rejectHint: hintOf(condition),
  };
  raft.send({ type, to: message.from, term: message.term, ...conditional });
}

/**
 * Rejects a vote request and includes this member's commit index and the term at that index (etcd leaves
 * these fields empty and ignores them). Otherwise, a candidate that does not know that a removal of voters is
 * committed could wait forever for their votes: they have longer logs, but cannot campaign themselves.
 */
export function rejectVote(raft: Raft, { type, from }: Message): void {
  const { log } = raft;
  raft.send({
    type: type === MessageType.preVote ? MessageType.preVoteResp : MessageType.voteResp,
    to: from,
    reject: true,
    commit: log.committed,
    logTerm: log.term(log.committed)!,
  });
}

/**
 * Remembers the committed entry that a vote rejection of any term names, if it is later than any known one.
 */
export function recordPeerCommit(raft: Raft, { commit, logTerm }: Message): void {
  if (commit > Math.max(raft.log.committed, raft.peerCommit?.index ?? 0))
    raft.peerCommit = { index: commit, term: logTerm };
}

/** Adopts the commit index in a vote rejection if the logs match at that index (Raft paper, 5.3). */
export function learnCommit(raft: Raft, { commit, logTerm }: Message): void {
  if (commit > raft.log.committed && raft.log.matches(commit, logTerm)) raft.log.commitTo(commit);
}
