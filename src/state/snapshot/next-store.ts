/** Builds a member's next store from a snapshot. */

import type { ConfState, LogPosition } from "../../codec/raftpb/entry.ts";
import type { Clock } from "../../lib/clock.ts";
import { formatGoDuration } from "../../lib/go-duration.ts";
import { type ClusterId, noMember } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import type { DatabaseFile } from "../../storage/bbolt/database-file.ts";
import { Cluster } from "../membership/cluster.ts";
import { confStateRow } from "../membership/conf-state-row.ts";
import { copyTimes } from "../persistence/revision-times.ts";
import type { BackendPair } from "./backend-pair.ts";
import { memberBuckets } from "./etcd-buckets.ts";
import { type Imported, type ImportOptions, importDatabase } from "./import-database.ts";
import { loadRaftData } from "./raft-data.ts";

/** A snapshot's position in the log, and its database file. */
export interface SnapshotFile extends Pick<ImportOptions, "onProgress"> {
  /** Without `confState`, the file's own configuration is kept. */
  readonly metadata: LogPosition & { readonly confState?: ConfState };
  /** The data of Raft's snapshot. May be empty. */
  readonly data: Uint8Array;
  /** Opens the database file, which may still be arriving (see `DatabaseFile.finish`). */
  open(): Promise<DatabaseFile>;
}

export interface NextStoreOptions {
  readonly stores: BackendPair;
  readonly clock: Pick<Clock, "monotonicMs" | "wallMs">;
  readonly logger: Logger;
}

/** Creates the next store, imports the snapshot into it, syncs it and marks it as complete. */
export async function fillNextStore(
  { stores, clock, logger }: NextStoreOptions,
  snapshot: SnapshotFile,
): Promise<void> {
  const startMs = clock.monotonicMs();
  const file = await snapshot.open();
  try {
    const next = await stores.createNext();
    await copyTimes(stores.current, next, clock);
    const { versions } = await importSnapshot(file, next, snapshot);
    await stores.completeNext();
    const took = formatGoDuration(clock.monotonicMs() - startMs);
    logger
      .at("mvcc")
      .info("received database snapshot", { "snapshot-index": snapshot.metadata.index, versions, took });
  } finally {
    await file.close();
  }
}

/** Imports a peer's snapshot into a backend without keys, and syncs that. */
export async function importSnapshot(
  file: DatabaseFile,
  backend: Backend,
  { metadata, data, onProgress }: Omit<SnapshotFile, "open">,
): Promise<Imported> {
  const rows = metadata.confState ? [confStateRow(metadata.confState)] : [];
  const options = { index: metadata.index, term: metadata.term, rows, keepsLeaseTimes: true, onProgress };
  const imported = await importDatabase(
    file,
    backend,
    data.length === 0 ? options : withMembers(options, data),
  );
  await backend.sync();
  return imported;
}

/** Takes the membership from the Raft snapshot data, the only place where etcd 3.5 keeps it up to date. */
function withMembers(options: ImportOptions, data: Uint8Array): ImportOptions {
  const cluster = new Cluster(0n as ClusterId, noMember, 0);
  return {
    ...options,
    rows: [...(options.rows ?? []), ...loadRaftData(cluster, data)],
    skipBuckets: memberBuckets,
  };
}
