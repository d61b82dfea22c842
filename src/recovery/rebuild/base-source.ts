/** A base is an intact database that a member's own WAL continues. See DESIGN.md. */

import type { Backend } from "../../storage/backend/backend.ts";
import type { CopyLimits } from "../../storage/backend/space.ts";
import type { WalFiles } from "../../storage/wal/salvage.ts";
import type { WalSurvey } from "./survey-wal.ts";

export interface WantedBase {
  readonly files: WalFiles;
  readonly wal: WalSurvey;
  /** @see RepairSite.rejected */
  readonly rejected?: readonly number[];
  /** A base that ends before this index is of no use. */
  readonly indexMin: number;
  /** Whether the base would replace rows that a repair can use. */
  readonly replacesRows?: boolean;
  /** Set if the WAL will not continue the base: the revision that the base must reach by itself. */
  readonly revisionMin?: number | undefined;
}

/** Where a new database is built. Each call discards what an earlier one has left, which must be closed. */
export interface Staging {
  /** Returns an empty backend for a bulk load. */
  createBackend(): Promise<Backend>;
  /** Returns the path for a backend that the caller creates itself, and the limits to open it with. */
  createPath(): Promise<{ readonly dir: string } & CopyLimits>;
}

export interface BaseSource {
  /** Completes "rebuilt the database from". */
  readonly name: string;
  /** Set for the database of a running peer. */
  readonly isPeer?: true;
  /** Set if an earlier source may reach further, so that this one must wait until all those are unfit. */
  readonly isLastResort?: true;
  /**
   * Builds a base in `staging`, from a history that the WAL does not contradict. The caller closes it.
   * @throws UnfitBaseError if the source certainly has none; any other error if it may have one.
   */
  fetch(wanted: WantedBase, staging: Staging): Promise<Backend>;
}

/** The WAL does not continue a base, or anything that its source has. */
export class UnfitBaseError extends Error {}

/** A peer has read its entire database for a base, and has then failed to send it. */
export class UnsentBaseError extends Error {}
