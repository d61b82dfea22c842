/** What rebuild/ reports about a new database, and decide-copy.ts evaluates. */

import type { LeaseId, RaftIndex, Revision } from "../lib/ids.ts";
import type { BackendPosition, KeyMetadata } from "../storage/backend/backend.ts";
import type { Doubt } from "../storage/backend/sqlite/check/salvage.ts";

/** `etclite utl repair --write-out json` prints all of it. */
export interface RepairReport extends Losses {
  readonly source: "wal" | "database" | "base";
  /** With a base: its source. */
  readonly base?: string;
  /**
   * Set for a member of a cluster. Its WAL is applied when it runs, so the revisions are those of the base.
   */
  readonly hasPeers?: true;
  /** With `hasPeers`: whether the member starts as one that may have lost the end of its WAL. */
  readonly isRecovering?: boolean;
  /**
   * Set if the old database was intact, and has been kept: how many readable entries were dropped with the
   * corrupt tail of the WAL.
   */
  readonly droppedEntries?: number;
  /** Set if only the first MiB of that tail has been saved, for lack of disk space. */
  readonly isCopyPartial?: boolean;
  /** The revision of the old database. Undefined if it is unreadable. */
  readonly revisionBefore: Revision | undefined;
  readonly revision: Revision;
  /** The last entry that the member keeps. */
  readonly recoveredIndex: RaftIndex;
  /** What is wrong with the WAL, if writes after `recoveredIndex` may have been lost with it. */
  readonly walLoss: string | undefined;
  /** Where the corrupt database or the dropped tail now is. Undefined until the result is installed. */
  readonly quarantine: string | undefined;
}

/** The text of the problem `data-loss`. */
export const describeLostWrites = (revision: number): string =>
  `may have lost acknowledged writes: its WAL was readable only up to revision ${revision}`;

/** What a rebuild could not preserve. */
export interface Losses {
  /** Keys that were deleted because their latest value is lost. */
  readonly keys: readonly KeyMetadata[];
  /** Rows whose keys are unknown. */
  readonly unidentifiedRows: readonly string[];
  /** Writes in the WAL that needed a lost value. They may have been acknowledged. */
  readonly writes: readonly string[];
  readonly recreatedLeases: readonly LeaseId[];
  readonly incompleteBuckets: readonly string[];
  /** The parts that may be from an earlier time: what was deleted may be back, and recent changes missing. */
  readonly doubts: readonly Doubt[];
  /** The history before this revision was discarded. Undefined if it is complete. */
  readonly historyBefore: Revision | undefined;
  /** The last revision that was recovered, before any was skipped. */
  readonly recoveredRevision: Revision;
}

/** What it takes to weigh the lost keys against an intact copy that ends earlier. */
export interface LostWrites {
  /** The revision of each lost write that may be its key's latest, in ascending order. */
  readonly lost: readonly number[];
  /** The revisions of the last readable writes, the latest first, and at most as many as are lost. */
  readonly latestReadable: readonly number[];
  /**
   * Up to here, the history does not show all writes: compaction removes deletions and overwritten values.
   */
  readonly compactRevision: number;
}

/** Changes of users and roles take no revision, so they are compared separately. */
export interface AuthVersion {
  readonly isEnabled: boolean;
  /** The auth revision, which every such change raises. */
  readonly revision: number;
}

/** A new database that is complete, and not installed yet. */
export interface Candidate {
  readonly report: RepairReport;
  readonly auth: AuthVersion;
  readonly lostWrites: LostWrites;
  /** Whether it is rid of corrupt values only because it has no history, and has fixed nothing else. */
  readonly onlyDropsHistory?: boolean;
}

/** What the old database shows without a repair. */
export interface OldState {
  /** Undefined if not even that is readable. */
  readonly position: BackendPosition | undefined;
  /**
   * Whether a start could load its members, users, leases and alarms, and the seal does not contradict them.
   */
  readonly isLoadable: boolean;
  /** That of a new store if those rows are lost. */
  readonly auth: AuthVersion;
}
