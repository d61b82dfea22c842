/**
 * What a member starts from: the contents of its disk.
 */
import type { MemberId, RaftIndex, Term } from "../../lib/ids.ts";
import { type ConfState, type Entry, emptyConfState, type SnapshotMetadata } from "../../lib/raft-entry.ts";

export interface LogStart {
  /** Where the log begins, if not at index 1: the entry before the first one, and the state it stands for. */
  readonly snapshot: SnapshotMetadata | undefined;
  /** All entries after `snapshot`, without holes. They are on disk. */
  readonly entries: readonly Entry[];
  /** HardState.commit. It may lag behind `applied`, because a moved commit index alone is not synced. */
  readonly commit: RaftIndex;
  /** The state machine holds everything up to here; only entries after it are handed out to be applied. */
  readonly applied: RaftIndex;
}

/** Everything a member starts from. A new member has `freshStart`. */
export interface RaftStart extends Omit<LogStart, "commit"> {
  readonly hardState:
    | { readonly term: Term; readonly vote: MemberId; readonly commit: RaftIndex }
    | undefined;
  /** The configuration in force at `applied`. */
  readonly confState: ConfState;
}

/** The start of a member with an empty disk, to which a leader will send everything. */
export const freshStart: RaftStart = {
  snapshot: undefined,
  entries: [],
  applied: 0 as RaftIndex,
  hardState: undefined,
  confState: emptyConfState,
};
