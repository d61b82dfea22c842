/** Configuration changes (raftpb.ConfChange and ConfChangeV2) as plain objects. */
import { type MemberId, noMember } from "../lib/ids.ts";

/** raftpb.ConfChangeType. */
export const ConfChangeType = { addNode: 0, removeNode: 1, updateNode: 2, addLearnerNode: 3 } as const;
export type ConfChangeType = (typeof ConfChangeType)[keyof typeof ConfChangeType];

/** raftpb.ConfChangeTransition. */
export const ConfChangeTransition = {
  /** A single change is applied directly. Several use a joint configuration that is left automatically. */
  auto: 0,
  /** Uses a joint configuration and leaves it automatically once it is applied. */
  jointImplicit: 1,
  /** Stays in the joint configuration until an empty change is proposed. */
  jointExplicit: 2,
} as const;
export type ConfChangeTransition = (typeof ConfChangeTransition)[keyof typeof ConfChangeTransition];

export interface ConfChangeSingle {
  readonly type: ConfChangeType;
  /** 0n if the application cancelled the change. */
  readonly nodeId: MemberId;
}

/** The v1 form, with a single change. etcd uses this form. */
export interface ConfChange extends ConfChangeSingle {
  /** An ID that lets the proposer recognize its change. */
  readonly id: bigint;
  readonly context: Uint8Array;
}

/** Any number of changes, applied atomically. An empty list leaves a joint configuration. */
export interface ConfChangeV2 {
  readonly transition: ConfChangeTransition;
  readonly changes: readonly ConfChangeSingle[];
  readonly context: Uint8Array;
}

/** Converts either form to ConfChangeV2. */
export function asV2(change: ConfChange | ConfChangeV2): ConfChangeV2 {
  if ("changes" in change) return change;
  return {
    transition: ConfChangeTransition.auto,
    changes: [{ type: change.type, nodeId: change.nodeId }],
    context: change.context,
  };
}

/** Whether `change` leaves a joint configuration. Only an empty change does; its context is ignored. */
export function leavesJoint(change: ConfChangeV2): boolean {
  return change.transition === ConfChangeTransition.auto && change.changes.length === 0;
}

/** Whether `change` enters a joint configuration and, if so, whether Raft leaves it automatically. */
export function entersJoint(change: ConfChangeV2): { joint: boolean; autoLeave: boolean } {
  const joint = change.transition !== ConfChangeTransition.auto || change.changes.length > 1;
  return { joint, autoLeave: joint && change.transition !== ConfChangeTransition.jointExplicit };
}

/** Whether the change is a no-op, for example because it was cancelled at apply time. */
export function isCancelled(change: ConfChangeSingle): boolean {
  return change.nodeId === noMember;
}
