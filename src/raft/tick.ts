/** Election and heartbeat timers. */
import { noMember } from "../lib/ids.ts";
import { campaignTicks, hup } from "./election.ts";
import { broadcastHeartbeat } from "./leader/replicate.ts";
import { bestSuccessor, sendTimeoutNow } from "./leader/transfer.ts";
import { tickLostTail } from "./lost-tail.ts";
import type { Raft } from "./raft.ts";
import { releaseProposals } from "./release-proposals.ts";
import { becomeFollower } from "./roles.ts";
import { tickWitness } from "./witness.ts";

export function tick(raft: Raft): void {
  if (raft.knownLoss.mustBump) return;

  raft.ticks++;
  raft.writeTicks = raft.log.inFlight.empty ? 0 : raft.writeTicks + 1;
  if (raft.lostTail !== undefined) tickLostTail(raft, raft.lostTail);
  if (raft.role === "leader") tickLeader(raft);
  else tickElection(raft);
  if (raft.tracker.witness !== undefined) tickWitness(raft);
  // A leadership transfer may have timed out.
  releaseProposals(raft);
}

/** Starts an election once the election timeout passes without leader contact (Raft paper, 5.2). */
function tickElection(raft: Raft): void {
  raft.electionElapsed++;
  if (!raft.promotable || raft.electionElapsed < campaignTicks(raft)) return;
  raft.electionElapsed = 0;
  hup(raft, raft.config.preVote ? "preElection" : "election");
}

function tickLeader(raft: Raft): void {
  raft.heartbeatElapsed++;
  raft.electionElapsed++;
  if (raft.electionElapsed >= raft.config.electionTicks) {
    raft.electionElapsed = 0;
    if (raft.config.checkQuorum && !checkQuorum(raft)) return;
    // Abort a transfer that has lasted this long, and accept proposals again (dissertation 3.10).
    raft.leadTransferee = noMember;
  }
  if (raft.leavingTicks > 0 && !tickRemovedLeader(raft)) return;
  if (raft.heartbeatElapsed >= raft.config.heartbeatTicks) {
    raft.heartbeatElapsed = 0;
    broadcastHeartbeat(raft);
  }
}

/**
 * Steps down and returns false if no quorum was active during the last election timeout (dissertation 6.2).
 */
function checkQuorum(raft: Raft): boolean {
  if (!raft.tracker.quorumActive()) {
    raft.config.logger.warn(`${raft.name} stepped down to follower since quorum is not active`);
    becomeFollower(raft, raft.term, noMember);
    return false;
  }
  for (const [id, progress] of raft.tracker.progress) {
    progress.wasActive = progress.recentActive;
    progress.recentActive = id === raft.id;
  }
  return true;
}

/**
 * Runs one tick for a removed leader (dissertation 4.2.2). Until the remaining members learn that the removal
 * is committed, they may need more votes than they can get. The leader therefore keeps sending its commit
 * index and asks each eligible successor in turn to take over. Returns false once it has stepped down.
 */
function tickRemovedLeader(raft: Raft): boolean {
  raft.leavingTicks--;
  if (raft.leavingTicks === 0) {
    becomeFollower(raft, raft.term, noMember);
    return false;
  }
  const successor = bestSuccessor(raft);
  if (successor === undefined) return true;
  sendTimeoutNow(raft, successor);
  // This member will not learn who the next leader is, so forward held proposals to the likely successor.
  raft.heldProposals.offer(raft.ticks, (message) => {
    raft.forwardTo(successor, message);
    return true;
  });
  return true;
}
