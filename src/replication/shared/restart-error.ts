/** The errors with which a member of a shared log asks to be restarted. */
import type { Revision, Term } from "../../lib/ids.ts";

/** The state that a member had reached when the log lost some of its entries. */
export interface LostState {
  readonly revision: Revision;
  readonly term: Term;
}

/** The member must start again, and may keep its data: it then joins again, and imports a snapshot if it needs one. */
export class RestartError extends Error {
  /** Set while the cluster has yet to move past a loss of entries. */
  readonly lost: LostState | undefined;

  constructor(message: string, lost: LostState | undefined) {
    super(message);
    this.lost = lost;
  }
}

/** The member has applied entries that the log has lost. It must start again without its data. */
export class DivergedError extends RestartError {}
