/** The errors with which a member of a shared log asks to be restarted. */
import type { Revision, Term } from "../../lib/ids.ts";

/** The position that a member had reached when the log lost some of its entries. */
export interface LostPosition {
  readonly revision: Revision;
  readonly term: Term;
}

/**
 * The member must start again, and may keep its data: it then joins again, and imports a snapshot if it needs
 * one.
 */
export class RestartError extends Error {
  /** Set while the cluster has yet to move past a loss of entries. */
  readonly lostPosition: LostPosition | undefined;

  constructor(message: string, lostPosition: LostPosition | undefined) {
    super(message);
    this.lostPosition = lostPosition;
  }
}

/** The member has applied entries that the log has lost. It must start again without its data. */
export class DivergedError extends RestartError {}
