/**
 * Leadership transfer (dissertation 3.10): the leader stops accepting proposals, brings the target's log up
 * to date, and then sends it MsgTimeoutNow.
 */

import { MessageType } from "../../codec/raftpb/message.ts";
import { type MemberId, noMember } from "../../lib/ids.ts";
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
  progress.appendPending = true;
  raft.appendsPending = true;
  finishTransfer(raft, target, progress);
}

/** Sends MsgTimeoutNow if `from` is the transfer target and its log is up to date. */
export function finishTransfer(raft: Raft, from: MemberId, progress: Progress): void {
  if (from === raft.leadTransferee && progress.match === raft.log.last) sendTimeoutNow(raft, from);
}

export function sendTimeoutNow(raft: Raft, id: MemberId): void {
  raft.send({ type: MessageType.timeoutNow, to: id });
}

/**
 * Returns a recently active voter whose log is up to date. If there are several, it rotates through them by
 * tick.
 */
export function bestSuccessor(raft: Raft): MemberId | undefined {
  const { progress } = raft.tracker;
  const eligible = raft.tracker.config.voters.filter((id) => {
    const peer = progress.get(id);
    return id !== raft.id && peer?.recentActive === true && peer.match === raft.log.last;
  });
  return eligible[raft.ticks % Math.max(1, eligible.length)];
}
