/** Handles a follower's response to an append (Raft paper, 5.3). */
import type { Message } from "../../codec/raftpb/message.ts";
import { maybeCommit } from "../commit.ts";
import type { Raft } from "../raft.ts";
import type { Progress } from "../tracker/progress.ts";
import { probeBelow } from "./catch-up.ts";
import { finishTransfer } from "./transfer.ts";

export function handleAppendResponse(raft: Raft, message: Message, progress: Progress): void {
  progress.recentActive = true;
  if (message.reject) handleRejection(raft, message, progress);
  else handleSuccess(raft, message, progress);
}

/**
 * The logs differ at `message.index`. The follower reports an index and its term there (`rejectHint`,
 * `logTerm`). Terms in a log never decrease, so the logs cannot match at any index where the leader's term is
 * higher. The next probe therefore targets the last entry at or before the hint whose term is at most
 * `logTerm`. With both sides skipping in this way, there is at most one probe per term instead of one per
 * entry.
 */
function handleRejection(raft: Raft, message: Message, progress: Progress): void {
  let next: number = message.rejectHint;
  if (message.logTerm > 0) next = raft.log.findConflict(next, message.logTerm).index;

  const isConflictOnDisk = message.logTerm > 0 && next === message.index && raft.log.term(next) === undefined;
  if (isConflictOnDisk && progress.next === next + 1) next = probeBelow(raft, progress, next);

  const hasRetreated = progress.retreat(message.index, next);
  if (!hasRetreated) return;

  if (progress.state === "replicate") progress.becomeProbe();
  progress.appendPending = true;
  raft.appendsPending = true;
}

function handleSuccess(raft: Raft, message: Message, progress: Progress): void {
  const { log } = raft;
  const { index } = message;
  // The follower acknowledged an entry that this log lacks, so one of the two members has since restarted.
  if (index > log.last) {
    // If a majority has lost that entry, the old probe may match forever. One of this term shows the follower
    // the conflict.
    if (progress.state === "probe") progress.next = log.last + 1;
    return;
  }

  // A duplicate acknowledgment still ends a probe: the follower is responsive, so streaming can resume.
  const isNew = progress.acknowledge(index);
  const endsProbe = progress.state === "probe" && progress.match === index;
  if (!isNew && !endsProbe) return;

  if (progress.state === "probe") {
    // Otherwise the entries up to the probe may still be on their way.
    if (progress.next === index + 1) progress.becomeReplicate();
  } else if (progress.state === "replicate") {
    progress.inflights.freeTo(index);
  } else if (progress.match + 1 >= log.first) {
    // The follower has installed a snapshot, possibly from another leader, and this log has all later
    // entries.
    progress.becomeProbe();
    progress.becomeReplicate();
  }

  if (index >= log.committed) progress.inflights.rampBytes = Number.POSITIVE_INFINITY;
  maybeCommit(raft);
  raft.appendsPending = true;
  finishTransfer(raft, message.from, progress);
}
