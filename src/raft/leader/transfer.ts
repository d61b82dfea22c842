/**
 * Leadership transfer (dissertation 3.10): the leader stops accepting proposals, brings the target's log up
 * to date, and then sends it MsgTimeoutNow.
 */
import { type MemberId, noMember } from "../../lib/ids.ts";
import { MessageType } from "../../lib/raft-message.ts";
import type { Raft } from "../raft.ts";
import type { Progress } from "../tracker/progress.ts";

export function transferLeader(raft: Raft, target: MemberId, progress: Progress): void {
  if (progress.isLearner) return;
  if (raft.leadTransferee === target) return;
  raft.leadTransferee = noMember;
  if (target === raft.id) return;
  raft.config.logger.info(
    `${raft.name} [term ${raft.term}] starts to transfer leadership to ${target.toString(16)}`,
  );
  // The transfer is aborted after one election timeout (see tick.ts).
  raft.electionElapsed = 0;
  raft.leadTransferee = target;
  progress.appendOwed = true;
  raft.appendsOwed = true;
  finishTransfer(raft, target, progress);
}

/** Sends MsgTimeoutNow if `from` is the transfer target and its log is up to date. */
export function finishTransfer(raft: Raft, from: MemberId, progress: Progress): void {
  if (from === raft.leadTransferee && progress.match === raft.log.last) tellToTakeOver(raft, from);
}

export function tellToTakeOver(raft: Raft, id: MemberId): void {
  raft.send({ type: MessageType.timeoutNow, to: id });
}

/**
 * Returns a recently active voter whose log is up to date. If there are several, it rotates through them by
 * tick.
 */
export function bestSuccessor(raft: Raft): MemberId | undefined {
  const { progress } = raft.tracker;
  const fit = raft.tracker.config.voters.filter((id) => {
    const known = progress.get(id);
    return id !== raft.id && known?.recentActive === true && known.match === raft.log.last;
  });
  return fit[raft.ticks % Math.max(1, fit.length)];
}
