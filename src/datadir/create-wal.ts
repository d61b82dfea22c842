/** Creates the WAL of a new data directory. */

import type { Entry, HardState, SnapshotMetadata } from "../codec/raftpb/entry.ts";
import type { RaftIndex } from "../lib/ids.ts";
import { openWal } from "../storage/wal/open.ts";

export interface NewLog {
  /** An encoded `etcdserverpb.Metadata` with the member and cluster IDs. */
  readonly metadata: Uint8Array;
  /** The backend's applied position. Undefined if nothing was ever applied. */
  readonly snapshot: SnapshotMetadata | undefined;
  /** The entries after the snapshot. */
  readonly entries: readonly Entry[];
  /** Undefined if the member has no Raft state yet. */
  readonly hardState: HardState | undefined;
}

/** Creates `dir` and writes the WAL. The result is durable when this resolves. */
export async function createWal(dir: string, { metadata, ...batch }: NewLog): Promise<void> {
  const { wal } = await openWal({ dir, metadata }, 0 as RaftIndex);
  try {
    await new Promise<void>((resolve, reject) => {
      wal.save({ ...batch, mustSync: true }, (error) => (error ? reject(error) : resolve()));
    });
  } finally {
    await wal.close();
  }
}
