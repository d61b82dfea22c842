/** A snapshot that is imported into a store, by `utl snapshot restore` or when received from a leader. */
import assert from "node:assert/strict";
import type { RaftIndex, Revision, Term } from "../../../src/lib/ids.ts";
import { importDatabase } from "../../../src/state/snapshot/import-database.ts";
import { openBytes, snapshotOf } from "../../../src/state/snapshot/testing/snapshot-file.ts";
import { MemoryBackend } from "../../../src/storage/backend/memory/memory-backend.ts";
import { HistoryBuilder } from "../../../src/storage/backend/testing/history-builder.ts";
import { BboltCorruptError } from "../../../src/storage/bbolt/format.ts";
import { repairMetaPages } from "../repair-meta-pages.ts";
import type { Target } from "../target.ts";

export async function open(): Promise<Target> {
  const backend = new MemoryBackend();
  const history = new HistoryBuilder().put("a").put("b").delete("a").put("a").put("b");
  await backend.write(history.memtable());
  const early = snapshotOf(backend);
  await backend.write(history.compactTo(4).memtable());
  await backend.compact(4 as Revision);
  return {
    seeds: [early, snapshotOf(backend)],
    dictionary: [
      "consistent_index",
      "scheduledCompactRev",
      "finishedCompactRev",
      "confState",
      "storageVersion",
    ],
    inputBytesMax: 128 * 1024,
    repair: repairMetaPages,
    run: check,
  };
}

const isOfNewerEtcd = /has storage version \S+, which is newer than the supported version/;

async function check(input: Uint8Array): Promise<void> {
  const backend = new MemoryBackend();
  let position: { index: RaftIndex; term: Term; revision: Revision; versions: number };
  try {
    const file = await openBytes(input);
    position = await importDatabase(file, backend);
    await file.close();
  } catch (error) {
    if (error instanceof BboltCorruptError || isOfNewerEtcd.test((error as Error).message)) return;
    throw error;
  }
  // The imported store must be valid: its own snapshot must import with the same result.
  const again = await importDatabase(await openBytes(snapshotOf(backend)), new MemoryBackend());
  const { index, term, revision, versions } = position;
  assert.deepEqual(
    { index: again.index, term: again.term, revision: again.revision, versions: again.versions },
    { index, term, revision, versions },
  );
}
