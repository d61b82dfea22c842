/**
 * ReadIndex: linearizable reads without a log entry (dissertation 6.4). The leader records its commit index,
 * and returns it after confirming that it was still the leader at some point after the request arrived.
 */

import { EntryType } from "../../codec/raftpb/entry.ts";
import { type Message, MessageType } from "../../codec/raftpb/message.ts";
import { type MemberId, noMember, type RaftIndex } from "../../lib/ids.ts";
import type { Raft } from "../raft.ts";
import type { PendingRead } from "../read-only.ts";

/** Queues a read request from this member or a follower. Returns false if too many are pending. */
export function requestRead(raft: Raft, request: Message): boolean {
  if (request.entries.length !== 1) return true;
  if (raft.earlyReads.length + raft.readOnly.pending >= raft.config.maxPendingReads) return false;
  const { log } = raft;
  // A leader does not know the commit index until it commits an entry from its own term (dissertation 6.4,
  // step 1). This also applies to a single voter, whose persisted commit index may lag behind what it has
  // acknowledged.
  if (!log.matches(log.committed, raft.term)) {
    raft.earlyReads.push(request);
    return true;
  }
  startRead(raft, request);
  return true;
}

/** Starts the reads that were waiting for the first commit of this term. */
export function releaseEarlyReads(raft: Raft): void {
  if (raft.earlyReads.length === 0) return;
  const requests = raft.earlyReads;
  raft.earlyReads = [];
  for (const request of requests) startRead(raft, request);
}

function startRead(raft: Raft, request: Message): void {
  const read: PendingRead = {
    from: request.from,
    context: request.entries[0]!.data,
    index: raft.log.committed,
  };
  // The requester confirms its own read: it ignores the response if it has entered a later term. If it forms
  // a quorum with this leader, no later leader can have been elected before the read started.
  if (raft.tracker.quorumOf((id) => (id === raft.id || id === read.from ? 1 : 0)) === 1) {
    completeRead(raft, read);
    return;
  }
  raft.readOnly.add(read);
  raft.readOnly.acknowledge(raft.id, raft.readOnly.latest);
  raft.readRoundPending = true;
}

/**
 * Records that `from` responded to a heartbeat carrying `latestRead`, and completes the reads that a quorum
 * has now confirmed.
 */
export function confirmReads(raft: Raft, from: MemberId, latestRead: number): void {
  const { readOnly, tracker } = raft;
  if (readOnly.pending === 0) return;
  readOnly.acknowledge(from, latestRead);
  const confirmed = tracker.quorumOf((id) => readOnly.ackOf(id));
  for (const read of readOnly.take(confirmed)) completeRead(raft, read);
}

function completeRead(raft: Raft, { from, context, index }: PendingRead): void {
  if (from === noMember || from === raft.id) {
    raft.readStates.push({ index, context });
    return;
  }
  const zero = 0 as RaftIndex;
  const entry = { type: EntryType.normal, term: raft.term, index: zero, data: context };
  raft.send({ type: MessageType.readIndexResp, to: from, index, entries: [entry] });
}

/**
 * Scratch space for the conversions below. A DataView for each context would cost more than the rest of a
 * read.
 */
const scratch = new DataView(new ArrayBuffer(8));
const scratchBytes = new Uint8Array(scratch.buffer);

/** Encodes the sequence number of the latest pending read as a heartbeat context, which followers echo. */
export function heartbeatContext(latestRead: number): Uint8Array {
  scratch.setFloat64(0, latestRead);
  return scratchBytes.slice();
}

/** Decodes a heartbeat context. Returns undefined if it was not created by `heartbeatContext`. */
export function parseHeartbeatContext(context: Uint8Array): number | undefined {
  if (context.length !== 8) return undefined;
  scratchBytes.set(context);
  return scratch.getFloat64(0);
}
