/**
 * Raft messages (raftpb.Message) as plain objects. They are defined here because `raft`, `transport` and
 * `codec` do not import each other. Type numbers and fields match raftpb, because members interoperate with
 * etcd. See src/raft/DESIGN.md for the meaning of each message.
 */

import { noBytes } from "../../lib/bytes.ts";
import { type MemberId, noMember, type RaftIndex, type Term } from "../../lib/ids.ts";
import type { Entry, SnapshotMetadata } from "./entry.ts";

/** raftpb.MessageType. Types marked "Local" are never sent between members. */
export const MessageType = {
  /** Local: start an election. */
  hup: 0,
  /** Local: send heartbeats. */
  beat: 1,
  prop: 2,
  app: 3,
  appResp: 4,
  vote: 5,
  voteResp: 6,
  snap: 7,
  heartbeat: 8,
  heartbeatResp: 9,
  /** Local: a message to `from` could not be delivered. */
  unreachable: 10,
  /** Local: the result of sending a snapshot to `from`. */
  snapStatus: 11,
  /** Local: check that a quorum is still active. */
  checkQuorum: 12,
  transferLeader: 13,
  timeoutNow: 14,
  readIndex: 15,
  readIndexResp: 16,
  preVote: 17,
  preVoteResp: 18,
  /** Local messages of etcd's raft library. Unused here, where `Ready` and `persisted` replace them. */
  storageAppend: 19,
  storageAppendResp: 20,
  storageApply: 21,
  storageApplyResp: 22,
  forgetLeader: 23,
} as const;
export type MessageType = (typeof MessageType)[keyof typeof MessageType];

/**
 * raftpb.Snapshot. Between members, `data` is empty or small, because the state is transferred as a separate
 * file.
 */
export interface Snapshot {
  readonly metadata: SnapshotMetadata;
  readonly data: Uint8Array;
}

/**
 * raftpb.Message. Every field is always present (zero where raftpb would omit it), so that all messages share
 * one hidden class. Messages are immutable.
 */
export interface Message {
  readonly type: MessageType;
  readonly to: MemberId;
  readonly from: MemberId;
  /** The sender's term; 0 in local messages, unfenced proposals and read requests. */
  readonly term: Term;
  /** app: the term of the entry at `index`. vote: the term of the candidate's last entry. */
  readonly logTerm: Term;
  /** app: the index preceding `entries`. appResp: the last matching index, or the rejected one. */
  readonly index: RaftIndex;
  readonly entries: readonly Entry[];
  readonly commit: RaftIndex;
  /**
   * prop on a shared log: the member that asks to join. heartbeat: see raft/fence.ts. Otherwise only in
   * raftpb's local storage messages.
   */
  readonly vote: MemberId;
  readonly snapshot: Snapshot | undefined;
  readonly reject: boolean;
  /**
   * appResp with `reject`: the index at which the follower's log may still match. `logTerm` is the follower's
   * term at that index.
   */
  readonly rejectHint: RaftIndex;
  readonly context: Uint8Array;
}

export const noEntries: readonly Entry[] = [];

/** Creates a message, filling omitted fields with zero values or with the given sender and term. */
export function createMessage(
  fields: Partial<Message> & { readonly type: MessageType },
  from = noMember,
  term = 0 as Term,
): Message {
  return {
    type: fields.type,
    to: fields.to ?? noMember,
    from: fields.from ?? from,
    term: fields.term ?? term,
    logTerm: fields.logTerm ?? (0 as Term),
    index: fields.index ?? (0 as RaftIndex),
    entries: fields.entries ?? noEntries,
    commit: fields.commit ?? (0 as RaftIndex),
    vote: fields.vote ?? noMember,
    snapshot: fields.snapshot,
    reject: fields.reject ?? false,
    rejectHint: fields.rejectHint ?? (0 as RaftIndex),
    context: fields.context ?? noBytes,
  };
}
