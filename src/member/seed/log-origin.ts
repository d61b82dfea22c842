/** Tells a store that has started empty from one that was restored, imported or joined. See DESIGN.md. */
import { decodeConfChange } from "../../codec/conf-change-wire.ts";
import { EntriesGoneError, type EntrySink, scanEntries } from "../../codec/entry-record.ts";
import { EntryType } from "../../codec/raftpb/entry.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import { sleep } from "../../lib/sleep.ts";
import { electionTimeoutMs } from "../../replication/log.ts";
import { LogTrimmedError } from "../../replication/shared-log/log-reader.ts";
import { LogStoreError } from "../../replication/shared-log/log-store.ts";
import type { EtcdServer } from "../../server/etcd-server.ts";

const beforeFirstEntry = 0 as RaftIndex;
/** Holds the entries that add the initial members. */
const headBytes = 64 * 1024;

/**
 * Whether the entries with which Raft bootstraps a cluster add this member. Only they have the term 1. The
 * log of a restore or an import has a snapshot in their place.
 */
export async function isInitialMember({ log, store, cluster }: EtcdServer): Promise<boolean> {
  let isAdded = false;
  const sink: EntrySink = {
    entry(type, term, _index, payload, from, to) {
      if (type !== EntryType.confChange || term !== 1) return;
      if (decodeConfChange(payload.subarray(from, to)).nodeId === cluster.localId) isAdded = true;
    },
  };

  const { appliedIndex: index, appliedTerm: term } = store.position;
  try {
    const reader = await log.readCommitted(beforeFirstEntry);
    await reader.read({ index, term }, ({ records }) => scanEntries(records, sink), headBytes);
  } catch (error) {
    if (!(error instanceof EntriesGoneError)) throw error;
  }
  return isAdded;
}

/** Whether a shared log has its first entry, which a restored one lacks. Waits for the store. */
export async function hasFirstEntry(
  server: EtcdServer,
  logger: Logger,
  signal: AbortSignal,
): Promise<boolean> {
  for (;;) {
    try {
      await server.log.readCommitted(beforeFirstEntry);
      return true;
    } catch (error) {
      if (error instanceof LogTrimmedError) return false;
      if (!(error instanceof LogStoreError) || error.isPermanent) throw error;

      signal.throwIfAborted();
      logger.warn("failed to read the start of the shared log; retrying", { error: error.message });
    }

    await sleep(server.clock, electionTimeoutMs(server.settings), signal);
  }
}
