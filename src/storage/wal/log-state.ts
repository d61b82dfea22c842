/**
 * The state of the log at one point in time. Each segment starts with a copy, so that older segments can be
 * removed.
 */

import type { HardState, SnapshotMetadata } from "../../codec/raftpb/entry.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import type { TermRuns } from "./term-runs.ts";

export interface LogState {
  /** Index of the last entry, or of a later snapshot record. */
  readonly lastIndex: RaftIndex;
  readonly lastTerm: Term;
  readonly hardState: HardState | undefined;
  readonly snapshot: SnapshotMetadata | undefined;
}

export function emptyLogState(lastIndex: RaftIndex): LogState {
  return { lastIndex, lastTerm: 0 as Term, hardState: undefined, snapshot: undefined };
}

export function sameHardState(a: HardState | undefined, b: HardState): boolean {
  const hasSamePromises = a?.term === b.term && a.vote === b.vote && a.commit === b.commit;
  return hasSamePromises && a.isRecovering === b.isRecovering && a.lostEnd?.index === b.lostEnd?.index;
}

/**
 * Whether a snapshot record replaces the log, which then continues after the snapshot. This is the case if it
 * is past the last entry or its term conflicts with the entry at its index (Raft paper, section 7).
 */
export function snapshotReplacesLog(snapshot: SnapshotMetadata, lastIndex: number, terms: TermRuns): boolean {
  if (snapshot.index > lastIndex) return true;
  const term = terms.at(snapshot.index);
  return term !== undefined && term !== snapshot.term;
}
