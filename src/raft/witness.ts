/**
 * Two members and a witness: a voter that has no log, and that the server runs on a register outside the
 * cluster. DESIGN.md ("Witness") has the rules, which the comments cite by number.
 */
import { ConfChangeType } from "../codec/conf-change.ts";
import { confChangeOf } from "../codec/conf-change-wire.ts";
import { EntryType, type LogPosition } from "../codec/raftpb/entry.ts";
import { type Message, MessageType } from "../codec/raftpb/message.ts";
import { sameBytes } from "../lib/bytes.ts";
import { type MemberId, noMember, type RaftIndex, type Term } from "../lib/ids.ts";
import { countVote, hasUnappliedConfChange, hup } from "./election.ts";
import type { Raft } from "./raft.ts";
import { becomeCandidate, becomeFollower } from "./roles.ts";
import type { Progress } from "./tracker/progress.ts";

/** The context of a MsgTimeoutNow that requests an election through the witness. */
const soloContext = Uint8Array.of(0x53);
/** How long a pre-candidate waits for its peer. */
const peerFirstTicks = 3;
/** Election timeouts for which the peer of a solo leader must keep up. */
const keepUpTimeouts = 3;
/** A solo term is a relapse if it starts within this many election timeouts of the previous one's end. */
const relapseTimeouts = 30;
/** Repeated relapses multiply `keepUpTimeouts` by up to this. */
const backoffMax = 3;
const emptyEntriesMax = 16;
/**
 * Election timeouts for which a candidate waits for the witness. The server rejects the request earlier if it
 * fails.
 */
const grantTimeouts = 10;

const peerOf = ({ id, tracker }: Raft): MemberId | undefined =>
  tracker.voterIds().find((each) => each !== id);

/** Rule 6: the member with the lower ID is solo in even terms, and its peer in odd ones. */
function nextSoloTerm(raft: Raft): Term {
  const peer = peerOf(raft);
  const hasHigherId = peer !== undefined && raft.id > peer;
  const parity = hasHigherId ? 1 : 0;

  const next = raft.term + 1;
  return (next % 2 === parity ? next : next + 1) as Term;
}

/** The end of a log: the terms of the empty entries that follow `after`. */
export interface EmptyTail {
  readonly after: LogPosition;
  readonly terms: readonly Term[];
}

/**
 * Rule 8. Returns undefined unless this member is solo, and has only empty entries after `sharedIndex` or its
 * peer's log.
 */
export function emptyTail(raft: Raft, sharedIndex: number): EmptyTail | undefined {
  const { log, tracker } = raft;
  const peer = tracker.progress.get(peerOf(raft) ?? noMember);
  if (!tracker.isSolo || peer === undefined) return undefined;

  const from = Math.max(log.first, log.last - emptyEntriesMax + 1);
  const { entries } = log.entriesFrom(from, Number.MAX_SAFE_INTEGER)!;
  const lastWithContent = entries.findLastIndex(
    ({ type, data }) => type !== EntryType.normal || data.length > 0,
  );

  // The peer can rebuild only empty entries, so it must have everything before them.
  const index = (from + lastWithContent) as RaftIndex;
  if (index > Math.max(sharedIndex, peer.match)) return undefined;

  const terms = entries.slice(lastWithContent + 1).map(({ term }) => term);
  return { after: { index, term: log.term(index)! }, terms };
}

const mayCampaign = (raft: Raft): boolean =>
  raft.promotable && !raft.isStalled && !hasUnappliedConfChange(raft);

/**
 * A member that has lost entries may lack some that only it had. One that is being removed would lock its
 * peer out.
 */
function mayGoSolo(raft: Raft): boolean {
  const { log, id } = raft;
  if (!mayCampaign(raft) || raft.lostTail !== undefined || raft.isStopping) return false;

  const uncommitted = log.entriesFrom(log.committed + 1, Number.POSITIVE_INFINITY)?.entries ?? [];
  return !uncommitted.some((entry) =>
    confChangeOf(entry)?.changes.some(
      ({ type, nodeId }) => type === ConfChangeType.removeNode && nodeId === id,
    ),
  );
}

function sendToWitness(raft: Raft, type: MessageType, term: number): void {
  const { log, tracker } = raft;
  raft.send({ type, to: tracker.witness!, term: term as Term, index: log.last, logTerm: log.lastTerm });
}

/**
 * Requests a pre-vote. The role does not change, so a witness that is unreachable or rejects the request
 * disturbs nothing.
 */
function requestPreVote(raft: Raft): void {
  if (raft.tracker.isSolo || !mayGoSolo(raft)) return;
  raft.awaitsWitness = true;
  sendToWitness(raft, MessageType.preVote, nextSoloTerm(raft));
}

/**
 * Notifies the peer that it need not wait for its timeout, because this member is about to be of no use to
 * it.
 */
export function sendGoSolo(raft: Raft): void {
  const to = peerOf(raft);
  if (to !== undefined && raft.tracker.isVoter(raft.id))
    raft.send({ type: MessageType.timeoutNow, to, context: soloContext });
}

/**
 * Handles a message that is not from an earlier term. Returns false if it has nothing to do with the witness.
 */
export function stepWitness(raft: Raft, { type, from, term, reject, context }: Message): boolean {
  if (type === MessageType.timeoutNow) {
    const isSoloRequest = sameBytes(context, soloContext) || peerOf(raft) === undefined;
    if (isSoloRequest) {
      requestPreVote(raft);
      return true;
    }
  }
  if (from !== raft.tracker.witness) return false;

  if (type === MessageType.preVoteResp) {
    const isAwaited = raft.awaitsWitness && term === nextSoloTerm(raft);
    if (isAwaited && mayGoSolo(raft)) campaignSolo(raft);
  } else if (raft.role === "candidate") {
    if (reject) becomeFollower(raft, raft.term, noMember);
    else leadSolo(raft);
  }
  return true;
}

/** Becomes a follower in `term` only to campaign at once, which does not count as stepping down. */
function prepareCampaign(raft: Raft, term: Term): void {
  const { leaderSinceTerm } = raft;
  becomeFollower(raft, term, noMember);
  raft.leaderSinceTerm = leaderSinceTerm;
}

/** Rule 1: the peer gets no vote request in this term. */
function campaignSolo(raft: Raft): void {
  prepareCampaign(raft, (nextSoloTerm(raft) - 1) as Term);
  becomeCandidate(raft);
  raft.randomizedElectionTicks = grantTimeouts * raft.config.electionTicks;
  sendToWitness(raft, MessageType.vote, raft.term);
}

/** Rule 4. This member's own vote was durable before the request was sent. */
function leadSolo(raft: Raft): void {
  countVote(raft, raft.id, true);
  countVote(raft, raft.tracker.witness!, true);
  if (raft.role !== "leader") return;

  raft.tracker.soloLeader = raft.id;
  const isRelapse = raft.ticks - raft.lastSoloTick < relapseTimeouts * raft.config.electionTicks;
  raft.relapses = isRelapse ? raft.relapses + 1 : 0;
}

/** Call at the end of every tick while the configuration has a witness. */
export function tickWitness(raft: Raft): void {
  const { config, tracker } = raft;

  // Rule 1: the peer has had its chance to respond.
  const waitTicks = Math.min(peerFirstTicks, config.electionTicks - 1);
  if (raft.role === "preCandidate" && raft.electionElapsed === waitTicks) requestPreVote(raft);
  if (raft.role !== "leader") return;

  const peer = tracker.progress.get(peerOf(raft) ?? noMember);
  if (peer === undefined) {
    // The only member can commit nothing until it is solo. It repeats the request once per election timeout.
    if (!raft.awaitsWitness || raft.electionElapsed === 1) requestPreVote(raft);
    return;
  }

  timePeer(raft, peer);
  if (tracker.isSolo) tickSoloLeader(raft, peer);
  else tickPairedLeader(raft, peer);
}

/** Rule 5: campaigns through the peer once that has kept up for long enough. */
function tickSoloLeader(raft: Raft, peer: Progress): void {
  raft.lastSoloTick = raft.ticks;

  const backoff = Math.min(Math.max(raft.relapses - 1, 1), backoffMax);
  const requiredTicks = backoff * keepUpTimeouts * raft.config.electionTicks;
  if (peer.keptUpTicks < requiredTicks) return;
  if (!mayCampaign(raft) || raft.leadTransferee !== noMember) return;

  prepareCampaign(raft, raft.term);
  hup(raft, "transfer");
}

/** Lets the member that still works go solo. The request is repeated once per election timeout. */
function tickPairedLeader(raft: Raft, peer: Progress): void {
  const { electionTicks } = raft.config;

  if (raft.isStalled) {
    // If both disks are stalled, nothing would be gained.
    const isPeerAhead = peer.match > raft.log.stable;
    if (isPeerAhead && raft.writeTicks % electionTicks === 0) sendGoSolo(raft);
    return;
  }

  // Rule 3.
  const stuckTicks = Math.max(peer.silentTicks, peer.stillTicks);
  if (stuckTicks > 0 && stuckTicks % electionTicks === 0) requestPreVote(raft);
}

function timePeer({ log, config }: Raft, peer: Progress): void {
  peer.silentTicks++;
  if (peer.match === log.last) peer.stillTicks = 0;
  else peer.stillTicks++;

  // The peer keeps up if it needs less than an election timeout to reach what was the end of the log.
  if (peer.match >= peer.awaitedIndex) {
    peer.awaitedIndex = log.last;
    peer.awaitedTicks = 0;
  }
  const lagTicks = Math.max(peer.awaitedTicks, peer.silentTicks);
  peer.awaitedTicks++;

  const keepsUp = lagTicks < config.electionTicks && peer.match > 0;
  peer.keptUpTicks = keepsUp ? peer.keptUpTicks + 1 : 0;
}
