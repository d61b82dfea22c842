/**
 * Two members and a witness: a voter that has no log, and that the server runs on a register outside the cluster. DESIGN.md
 * ("Witness") has the rules, which the comments cite by number.
 */
import { ConfChangeType } from "../codec/conf-change.ts";
import { confChangeOf } from "../codec/conf-change-wire.ts";
import { type Message, MessageType } from "../codec/raftpb/message.ts";
import { sameBytes } from "../lib/bytes.ts";
import { type MemberId, noMember, type Term } from "../lib/ids.ts";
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
/**
 * A solo term is a relapse if it starts within this many election timeouts of the previous one's end. The longest wait for the peer
 * must be shorter than about twice that, or a disk that stalls once a minute would keep the leader solo for good.
 */
const relapseTimeouts = 30;
const doublingsMax = 4;
/** Election timeouts for which a candidate waits for the witness. The server rejects the request earlier if it fails. */
const grantTimeouts = 10;

const peerOf = ({ id, tracker }: Raft): MemberId | undefined =>
  tracker.voterIds().find((each) => each !== id);

const mayCampaign = (raft: Raft): boolean =>
  raft.promotable && !raft.isStalled && !hasUnappliedConfChange(raft);

/** A member that has lost entries may lack some that only it had. One that is being removed would lock its peer out. */
function mayGoSolo(raft: Raft): boolean {
  const { log, id } = raft;
  if (!mayCampaign(raft) || raft.recovery !== undefined || raft.isStopping) return false;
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

/** Requests a pre-vote. The role does not change, so a witness that is unreachable or rejects the request disturbs nothing. */
function requestPreVote(raft: Raft): void {
  if (raft.tracker.isSolo || !mayGoSolo(raft)) return;
  raft.awaitsWitness = true;
  sendToWitness(raft, MessageType.preVote, raft.term + 1);
}

/** Notifies the peer that it need not wait for its timeout, because this member is about to be of no use to it. */
export function sendGoSolo(raft: Raft): void {
  const to = peerOf(raft);
  if (to !== undefined && raft.tracker.isVoter(raft.id))
    raft.send({ type: MessageType.timeoutNow, to, context: soloContext });
}

/** Handles a message that is not from an earlier term. Returns false if it has nothing to do with the witness. */
export function stepWitness(raft: Raft, { type, from, term, reject, context }: Message): boolean {
  if (type === MessageType.timeoutNow && (sameBytes(context, soloContext) || peerOf(raft) === undefined))
    requestPreVote(raft);
  else if (from !== raft.tracker.witness) return false;
  else if (type === MessageType.preVoteResp) {
    if (raft.awaitsWitness && term === raft.term + 1 && mayGoSolo(raft)) campaignSolo(raft);
  } else if (raft.role === "candidate") {
    if (reject) becomeFollower(raft, raft.term, noMember);
    else leadSolo(raft);
  }
  return true;
}

/** Rule 1: the peer gets no vote request in this term. */
function campaignSolo(raft: Raft): void {
  becomeFollower(raft, raft.term, noMember);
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
  const { config, tracker, log } = raft;
  const { electionTicks } = config;
  if (raft.role === "preCandidate" && raft.electionElapsed === Math.min(peerFirstTicks, electionTicks - 1))
    requestPreVote(raft);
  if (raft.role !== "leader") return;
  const peer = tracker.progress.get(peerOf(raft) ?? noMember);
  if (peer === undefined) {
    if (!raft.awaitsWitness || raft.electionElapsed === 1) requestPreVote(raft);
    return;
  }
  timePeer(raft, peer);
  if (tracker.isSolo) {
    // Rule 5.
    raft.lastSoloTick = raft.ticks;
    const backoff = 2 ** Math.min(Math.max(raft.relapses - 2, 0), doublingsMax);
    if (peer.keptUpTicks < backoff * keepUpTimeouts * electionTicks || !mayCampaign(raft)) return;
    if (raft.leadTransferee !== noMember) return;
    becomeFollower(raft, raft.term, noMember);
    hup(raft, "transfer");
  } else if (raft.isStalled) {
    // If both disks are stalled, nothing would be gained.
    if (peer.match > log.stable && raft.writeTicks % electionTicks === 0) sendGoSolo(raft);
  } else {
    // Rule 3.
    const stuckTicks = Math.max(peer.silentTicks, peer.stillTicks);
    if (stuckTicks > 0 && stuckTicks % electionTicks === 0) requestPreVote(raft);
  }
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
  const lagTicks = Math.max(peer.awaitedTicks++, peer.silentTicks);
  peer.keptUpTicks = lagTicks < config.electionTicks && peer.match > 0 ? peer.keptUpTicks + 1 : 0;
}
