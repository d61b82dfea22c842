/** Appends proposals to the leader's log (Raft paper, 5.3). */

import { ConfChangeType, type ConfChangeV2, leavesJoint } from "../../codec/conf-change.ts";
import { confChangeOf } from "../../codec/conf-change-wire.ts";
import { type Entry, EntryType } from "../../codec/raftpb/entry.ts";
import type { Message } from "../../codec/raftpb/message.ts";
import { currentBytes } from "../../lib/byte-limit.ts";
import { noBytes } from "../../lib/bytes.ts";
import { type MemberId, noMember, type RaftIndex } from "../../lib/ids.ts";
import { isFenced } from "../fence.ts";
import type { Raft } from "../raft.ts";

/** The reason why a batch of proposals was rejected. No entry of a rejected batch is appended. */
export type ProposalRejection =
  /** No leader is known. */
  | "no leader"
  /** The leader was removed from the cluster. */
  | "removed"
  /** A leadership transfer is in progress. */
  | "transferring"
  /** `maxUncommittedBytes` would be exceeded. */
  | "too many uncommitted bytes"
  /** Another configuration change is pending, or this one is invalid. */
  | "conf change not possible now";

const knownTypes = Object.values(ConfChangeType);

/**
 * Atomically appends a batch to the leader's log and sets each entry's term and index. Returns the reason if
 * the batch is rejected.
 */
export function appendProposals(raft: Raft, entries: readonly Entry[]): ProposalRejection | undefined {
  const rejection = checkLeaderAccepts(raft);
  if (rejection !== undefined) return rejection;
  const { log, term } = raft;
  let bytes = 0;
  for (const entry of entries) bytes += entry.data.length;
  // A batch of any size is accepted if nothing is uncommitted; otherwise an entry above the limit could never
  // be written. Empty entries are always accepted.
  const { uncommittedBytes } = raft;
  if (
    uncommittedBytes > 0 &&
    bytes > 0 &&
    uncommittedBytes + bytes > currentBytes(raft.config.maxUncommittedBytes)
  ) {
    return "too many uncommitted bytes";
  }
  let index = log.last as number;
  for (const entry of entries) {
    entry.term = term;
    entry.index = ++index as RaftIndex;
    if (entry.type === EntryType.normal) log.append(entry);
    else appendConfChange(raft, entry);
  }
  raft.uncommittedBytes += bytes;
  raft.appendsPending = true;
  return undefined;
}

/** Appends or buffers a forwarded proposal. Failures are not reported; the proposer times out. */
export function proposeForwarded(raft: Raft, message: Message): void {
  if (!tryAppendForwarded(raft, message)) raft.holdProposal(message);
}

/**
 * Appends a forwarded proposal, or drops one that was fenced for another term. Returns false if it cannot be
 * appended yet.
 */
export function tryAppendForwarded(raft: Raft, message: Message): boolean {
  const { entries } = message;
  if (isFenced(message) && message.term !== raft.term) return true;
  if (checkLeaderAccepts(raft) !== undefined || waitsForChange(raft, entries)) return false;
  // Copy the entries, because the sender owns the message and it may be delivered twice.
  const copies = entries.map(({ type, term, index, data }) => ({ type, term, index, data }));
  return appendProposals(raft, copies) === undefined;
}

/**
 * Whether `entries` is a single configuration change that must wait for the previous one. A change batched
 * with other entries does not wait, because it would delay them.
 */
function waitsForChange({ pendingConfIndex, log }: Raft, entries: readonly Entry[]): boolean {
  return entries.length === 1 && entries[0]!.type !== EntryType.normal && pendingConfIndex > log.applied;
}

/**
 * Returns the reason why a configuration change cannot be appended now, or undefined if it can. Only one
 * change may be pending (dissertation 4.1), and it remains pending until it is applied.
 */
export function checkConfChange(raft: Raft, entry: Entry): string | undefined {
  let change: ConfChangeV2 | undefined;
  try {
    change = confChangeOf(entry);
  } catch (error) {
    // If appended, a malformed change would crash every member that applies it.
    return `malformed conf change: ${(error as Error).message}`;
  }
  if (change === undefined) return undefined;
  const unknown = change.changes.find(({ type }) => !knownTypes.includes(type));
  if (unknown !== undefined) return `unexpected conf type ${unknown.type}`;
  const { log, pendingConfIndex, tracker } = raft;
  if (pendingConfIndex > log.applied) {
    return `possible unapplied conf change at index ${pendingConfIndex} (applied to ${log.applied})`;
  }
  // Its peer is not eligible, and may be down. A leader without a peer commits nothing until it is solo,
  // which its own removal would prevent.
  const hasPeer = tracker.voterIds().length > 1;
  const reliesOnWitness = tracker.isSolo || (tracker.witness !== undefined && !hasPeer);
  const isNeeded = (id: MemberId) => id === raft.id || (id === tracker.witness && hasPeer);
  if (
    reliesOnWitness &&
    change.changes.some(({ type, nodeId }) => type === ConfChangeType.removeNode && isNeeded(nodeId))
  )
    return "a solo leader needs itself and the witness";
  const leave = leavesJoint(change);
  if (tracker.isJoint && !leave) return "must transition out of joint config first";
  if (!tracker.isJoint && leave) return "not in joint state; refusing empty conf change";
  return undefined;
}

function checkLeaderAccepts(raft: Raft): ProposalRejection | undefined {
  if (!raft.tracker.progress.has(raft.id)) return "removed";
  if (raft.leadTransferee !== noMember) return "transferring";
  return undefined;
}

/**
 * Appends a configuration change. An invalid change is replaced by an empty entry, so that the rest of its
 * batch keeps its indexes.
 */
function appendConfChange(raft: Raft, entry: Entry): void {
  const { log } = raft;
  const problem = checkConfChange(raft, entry);
  if (problem === undefined) {
    log.append(entry);
    raft.pendingConfIndex = entry.index;
    return;
  }
  raft.config.logger.info(`${raft.name} ignoring conf change: ${problem}`);
  log.append({ type: EntryType.normal, term: entry.term, index: entry.index, data: noBytes });
}
