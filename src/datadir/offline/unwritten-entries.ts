/** Finds the writes that a member which was killed has only in its WAL. */

import type { Entry } from "../../codec/raftpb/entry.ts";
import { membersAfter } from "../../replication/raft/start/force-new-cluster.ts";
import { withoutRejected } from "../../replication/raft/start/replay.ts";
import { storedConfState } from "../../state/membership/conf-state-row.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { readWalTail } from "../../storage/wal/verify.ts";
import { takeInventory } from "../inventory.ts";
import { bindingError } from "../plan-start.ts";

/**
 * Returns the committed entries that `backend` lacks. The caller must hold the lock of the data directory.
 * @throws Error if the WAL is elsewhere, is another member's, or cannot be read.
 */
export async function unwrittenEntries(dataDir: string, backend: Backend): Promise<Entry[]> {
  const found = await takeInventory({ dataDir, walDir: undefined });
  if (found.isCache) return [];

  const error = bindingError(found);
  if (error) throw error;

  const { entries, commit } = await readWalTail(found.log, backend.position.appliedIndex);

  // The commit index is written late, but a sole voter commits every entry that it has.
  const confState = storedConfState(backend);
  const isSoleVoter = confState?.voters.length === 1 && membersAfter(confState, entries).voters.size === 1;
  const committed = entries.filter(({ index }) => isSoleVoter || index <= commit);
  return withoutRejected(backend, committed);
}
