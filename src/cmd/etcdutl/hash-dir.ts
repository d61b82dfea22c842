/** Computes HashKV of a stopped member's data directory. */

import { openStopped } from "../../datadir/offline/open-stopped.ts";
import { unwrittenEntries } from "../../datadir/offline/unwritten-entries.ts";
import { silentLogger } from "../../lib/logger.ts";
import { finish } from "../../lib/steps.ts";
import { Replay } from "../../replication/raft/start/replay.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import { MvccStore } from "../../state/mvcc/store.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import type { CommandOutput } from "../flags/command.ts";
import type { HashKv } from "./hash-file.ts";

/** Includes the writes that a killed member has only in its WAL, but does not write them to the backend. */
export async function hashDir(
  dataDir: string,
  revision: number,
  timeoutMs: number,
  output: CommandOutput,
): Promise<HashKv> {
  const { backend, close } = await openStopped(dataDir, timeoutMs);
  try {
    const replayed = await withWalTail(dataDir, backend).catch((error: Error) => {
      output.err(`Warning: hashing only the database, which lags after a crash: ${error.message}\n`);
    });
    const store = replayed ?? new MvccStore({ backend, leases: { has: () => false } });
    const { hash, hashRevision, compactRevision } = finish(store.hashByRevision(revision));
    return { hash, hashRevision, compactRevision: compactRevision > 0 ? compactRevision : -1 };
  } finally {
    await close();
  }
}

/** Resolves with undefined if the backend lacks nothing. */
async function withWalTail(dataDir: string, backend: Backend): Promise<MvccStore | undefined> {
  const entries = await unwrittenEntries(dataDir, backend);
  if (entries.length === 0) return undefined;

  return new Replay({ backend, clock: systemClock, logger: silentLogger }).preview(entries);
}
