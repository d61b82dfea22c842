/**
 * Replicates entries that were evicted from memory but are still in the leader's durable log. The core
 * requests them in `Ready.logReads`, and the server returns them through `RawNode.logRead`. They are
 * committed, so a result stays valid however late it arrives.
 */

import type { Entry } from "../../codec/raftpb/entry.ts";
import { MessageType, noEntries } from "../../codec/raftpb/message.ts";
import type { MemberId, RaftIndex, Term } from "../../lib/ids.ts";
import { defaultKeepEntries } from "../config.ts";
import type { LogRead, LogReadResult } from "../log/raft-log.ts";
import { entryBytes } from "../log/window.ts";
import type { Raft } from "../raft.ts";
import type { Progress } from "../tracker/progress.ts";

/**
 * Reading pauses when this many messages of `maxMessageBytes` are unacknowledged. This bounds the memory used
 * by a catch-up.
 */
const windowMessages = 8;

/**
 * Serves a follower whose next entry is not in memory. Returns false if it needs a snapshot instead: the
 * durable log lacks the entry, or the server has declined an optional read.
 */
export function catchUp(raft: Raft, to: MemberId, progress: Progress): boolean {
  const { log, config } = raft;
  const after = (progress.next - 1) as RaftIndex;
  if (!config.readsDurableLog || after === progress.unreadableAfter) return false;

  // A new member loads a snapshot faster than the complete log, and an operator who lowers `keepEntries`
  // wants snapshots.
  const isOptional = progress.state !== "replicate" && after < catchUpFloor(raft);
  const prefersSnapshot = after === 0 || config.keepEntries < defaultKeepEntries;
  if (isOptional && prefersSnapshot) return false;

  const isFull = isWindowFull(raft, progress);
  if (isFull && !progress.appendPending) return true;

  // A probe is empty, and so is the append whose response frees a window that was lost. Both need the term at
  // `after`.
  const needsEmptyAppend = isFull || progress.state === "probe";
  if (needsEmptyAppend && progress.lastRead?.index === after) {
    send(raft, to, progress, progress.lastRead.term, noEntries);
    return true;
  }

  if (!progress.isReading && progress.recentActive) {
    progress.isReading = true;
    const index = (log.first - 1) as RaftIndex;
    raft.logReads.push({
      to,
      after,
      prevTerm: log.term(after),
      last: { index, term: log.term(index)! },
      bytesMax: progress.appendBytes(config.maxMessageBytes),
      isOptional,
    });
  }
  return true;
}

/**
 * The lowest index from which a follower catches up from the durable log whatever that costs. As in etcd, it
 * trails the snapshot.
 */
export function catchUpFloor({ log, config }: Raft): number {
  return Math.max((log.snapshotMeta?.index ?? 0) - config.keepEntries, 0);
}

/** Sends the result of a read if the follower still needs it. `result` is undefined if the read failed. */
export function finishLogRead(raft: Raft, { to, after }: LogRead, result: LogReadResult | undefined): void {
  const progress = raft.tracker.progress.get(to);
  if (raft.role !== "leader" || progress === undefined) return;
  progress.isReading = false;
  raft.appendsPending = true;
  const canStream = progress.state === "replicate" && !progress.paused && !isWindowFull(raft, progress);
  if (result === undefined) {
    progress.unreadableAfter = after;
  } else if (progress.next !== after + 1 || !canStream) {
    progress.lastRead = { index: after, term: result.prevTerm };
  } else {
    progress.lastRead = { index: after + result.entries.length, term: result.entries.at(-1)!.term };
    send(raft, to, progress, result.prevTerm, result.entries);
  }
}

/**
 * Returns the next index to probe after a follower reported a conflicting term at `index`, which is not in
 * memory. The leader cannot skip by term there, so it doubles its step. Probing too early is safe: the
 * follower keeps matching entries.
 */
export function probeBelow(raft: Raft, progress: Progress, index: number): number {
  const floor = catchUpFloor(raft);
  progress.probeStep *= 2;
  return Math.max(index - progress.probeStep, index > floor ? floor : 0);
}

function isWindowFull({ config }: Raft, { inflights }: Progress): boolean {
  return inflights.full || inflights.bytes >= windowMessages * config.maxMessageBytes;
}

function send(raft: Raft, to: MemberId, progress: Progress, logTerm: Term, entries: readonly Entry[]): void {
  const { committed } = raft.log;
  raft.send({
    type: MessageType.app,
    to,
    index: (progress.next - 1) as RaftIndex,
    logTerm,
    entries,
    commit: committed,
  });
  progress.appendPending = false;
  progress.sentEntries(
    entries.length,
    entries.reduce((sum, entry) => sum + entryBytes(entry), 0),
  );
  progress.sentCommit = committed;
}
