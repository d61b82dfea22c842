/** The persisted state from which a member starts. */

import {
  type ConfState,
  type Entry,
  emptyConfState,
  type HardState,
  type SnapshotMetadata,
} from "../../codec/raftpb/entry.ts";
import type { RaftIndex } from "../../lib/ids.ts";

export interface LogStart {
  /** The snapshot that precedes the first entry. Undefined if the log starts at index 1. */
  readonly snapshot: SnapshotMetadata | undefined;
  /** The consecutive durable entries after `snapshot`. */
  readonly entries: readonly Entry[];
  /** HardState.commit. It may lag behind `applied`, because a commit index update alone is not synced. */
  readonly commit: RaftIndex;
  /** The state machine's applied index. Only later entries are returned for applying. */
  readonly applied: RaftIndex;
}

/** The complete initial state of a member. A new member uses `freshStart`. */
export interface RaftStart extends Omit<LogStart, "commit"> {
  readonly hardState: HardState | undefined;
  /** The configuration at `applied`. */
  readonly confState: ConfState;
  /** The latest term in which this member has led solo, if any. */
  readonly soloTerm?: number | undefined;
  /** If the log still ends at this index, the member leads it even after a known loss (known-loss.ts). */
  readonly unbumpedIndex?: number | undefined;
}

/** The initial state of a member with an empty disk, which receives everything from the leader. */
export const freshStart: RaftStart = {
  snapshot: undefined,
  entries: [],
  applied: 0 as RaftIndex,
  hardState: undefined,
  confState: emptyConfState,
};
