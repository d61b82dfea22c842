/** Advances the leader's commit index. */

import { releaseEarlyReads } from "./leader/read-index.ts";
import type { Raft } from "./raft.ts";

/**
 * Commits the highest index that a quorum has persisted, provided that its entry is from the leader's term.
 * Entries from earlier terms are never committed by counting replicas (Raft paper, 5.4.2 and figure 8).
 * Returns whether the commit index advanced.
 */
export function maybeCommit(raft: Raft): boolean {
  const index = raft.tracker.committed();
  if (index <= raft.log.committed || !raft.log.matches(index, raft.term)) return false;
  raft.log.commitTo(index);
  // Followers learn the new commit index from the next append, which may be empty.
  raft.appendsPending = true;
  releaseEarlyReads(raft);
  return true;
}

/** Counts the leader's own log, up to `log.stable`, toward the quorum (dissertation 10.2.1). */
export function acknowledgeSelf(raft: Raft): void {
  const self = raft.tracker.progress.get(raft.id);
  if (self?.acknowledge(raft.log.stable)) maybeCommit(raft);
}
