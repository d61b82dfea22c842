/**
 * Generates the leader's appends, snapshots and heartbeats.
 *
 * Message handlers do not send appends directly. They set flags (`appendsPending`, `appendPending`), and the
 * messages are generated with the next Ready. All proposals and acknowledgments of one event-loop iteration
 * thus produce one append per follower.
 */

import { MessageType, noEntries } from "../../codec/raftpb/message.ts";
import { noBytes } from "../../lib/bytes.ts";
import type { MemberId, RaftIndex, Term } from "../../lib/ids.ts";
import { etcliteMarker } from "../etcd-presence.ts";
import type { Raft } from "../raft.ts";
import type { Progress } from "../tracker/progress.ts";
import { catchUp } from "./catch-up.ts";
import { heartbeatContext } from "./read-index.ts";

/**
 * A probe is repeated on every heartbeat response and may be rejected, so it is sent empty if its entries are
 * larger than this.
 */
const probeBytesMax = 256;
const emptySlice = { entries: noEntries, bytes: 0 };

/** Generates all pending messages. */
export function replicate(raft: Raft): void {
  if (raft.readRoundPending) broadcastHeartbeat(raft);
  if (!raft.appendsPending) return;
  raft.appendsPending = false;
  for (const [id, progress] of raft.tracker.progress) {
    if (id !== raft.id) appendTo(raft, id, progress);
  }
}

/** Sends a heartbeat to every other member, in ID order. */
export function broadcastHeartbeat(raft: Raft): void {
  raft.readRoundPending = false;
  const { latest } = raft.readOnly;
  const context = latest > 0 ? heartbeatContext(latest) : noBytes;
  for (const [id, progress] of raft.tracker.progress) {
    if (id === raft.id) continue;
    // Cap the commit index at the match index, because the follower's log may diverge after it.
    const commit = Math.min(progress.match, raft.log.committed) as RaftIndex;
    const logTerm = raft.log.term(commit) ?? (0 as Term);
    raft.send({ type: MessageType.heartbeat, to: id, commit, logTerm, context, vote: etcliteMarker });
    progress.sentCommit = commit;
  }
}

/**
 * Sends one message when probing. When replicating, sends until the entries run out or the window is full.
 */
function appendTo(raft: Raft, id: MemberId, progress: Progress): void {
  for (;;) {
    if (progress.isPaused) return;
    const sent = sendAppend(raft, id, progress);
    if (!sent || progress.state !== "replicate") return;
  }
}

/** Sends one append if needed. Returns whether it carried entries. */
function sendAppend(raft: Raft, to: MemberId, progress: Progress): boolean {
  const { log, config } = raft;
  const full = progress.state === "replicate" && progress.inflights.full;
  const noEntriesToSend = full || progress.next > log.last;
  const hasUpdate = progress.appendPending || progress.canBumpCommit(log.committed);
  if (noEntriesToSend && !hasUpdate) return false;
  if (progress.next < log.first) {
    if (!catchUp(raft, to, progress)) sendSnapshot(raft, to, progress);
    return false;
  }
  let slice = noEntriesToSend
    ? emptySlice
    : log.entriesFrom(progress.next, progress.appendBytes(config.maxMessageBytes))!;
  // A probe is not merely shortened: with only the first bootstrap entry, a member could take itself for the
  // sole voter.
  if (progress.state === "probe" && slice.bytes > probeBytesMax) slice = emptySlice;
  raft.send({
    type: MessageType.app,
    to,
    index: (progress.next - 1) as RaftIndex,
    logTerm: log.term(progress.next - 1)!,
    entries: slice.entries,
    commit: log.committed,
  });
  progress.appendPending = false;
  progress.sentEntries(slice.entries.length, slice.bytes);
  progress.sentCommit = log.committed;
  return slice.entries.length > 0;
}

/** Sends a snapshot to a follower whose next entries are no longer available (Raft paper, section 7). */
function sendSnapshot(raft: Raft, to: MemberId, progress: Progress): void {
  const { snapshotMeta, first } = raft.log;
  // Skip inactive members: the snapshot would be stale by the time they return.
  if (!progress.recentActive) return;
  if (snapshotMeta === undefined || snapshotMeta.index < first - 1) return;
  raft.config.logger.debug(
    `${raft.name} sends snapshot [index: ${snapshotMeta.index}] to ${to.toString(16)}`,
  );
  progress.becomeSnapshot(snapshotMeta.index);
  progress.appendPending = false;
  raft.send({ type: MessageType.snap, to, snapshot: { metadata: snapshotMeta, data: noBytes } });
}
