/**
 * Imports the snapshot from which a restore starts while it downloads, so that the disk holds only one copy.
 */

import { appendFile, rm } from "node:fs/promises";
import { dirname } from "node:path";
import { createBackendFromFile } from "../../datadir/create-backend.ts";
import type { Logger } from "../../lib/logger.ts";
import { nodeDisk } from "../../runtime/disk/disk.ts";
import { requireFreeSpace } from "../../runtime/disk/disk-space.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import { isOutOfSpace, spaceForCopy } from "../../storage/backend/space.ts";
import { BlockChecksums } from "../../storage/bbolt/block-checksums.ts";
import { DatabaseFile } from "../../storage/bbolt/database-file.ts";
import { receiveDatabase, type TemporaryDatabase } from "../../storage/bbolt/receive-database.ts";
import type { RestorePlan } from "../plan-restore.ts";
import { confirmFile, type SnapshotFile } from "../read-files.ts";
import { CorruptSnapshotError, readSnapshot } from "../read-snapshot.ts";
import { type BackupTarget, BackupTargetError, isRejection } from "../target.ts";

/**
 * Estimates the bytes of the database of the plan's best snapshot from a listing. What the later entries add
 * is unknown until they are applied.
 */
export async function snapshotSize(target: BackupTarget, { snapshots }: RestorePlan): Promise<number> {
  let { name, bytes } = snapshots[0]!;
  try {
    if (bytes === 0) for await (const page of target.scan(name)) bytes ||= page[0]?.bytes ?? 0;
  } catch (error) {
    // The download reports it, or falls back.
    if (!(error instanceof BackupTargetError)) throw error;
  }
  return bytes;
}

/**
 * Creates a backend in `dir` from the plan's best readable snapshot, and returns that. If a snapshot is
 * corrupt, missing, unreadable or archived, falls back to an earlier one, from which more entries must be
 * replayed.
 * @param keptBytes The free disk space to leave.
 * @param onRead Called with the bytes of the current download so far.
 * @throws the error of an outage, or else that of the best snapshot if none can be read.
 */
export async function fetchSnapshot(
  target: BackupTarget,
  { snapshots }: RestorePlan,
  dir: string,
  logger: Logger,
  keptBytes = spaceForCopy(0),
  onRead?: (bytes: number) => void,
): Promise<SnapshotFile> {
  let failure: unknown;
  for (const snapshot of snapshots) {
    logger.info("restoring a backup", { from: target.location, snapshot: snapshot.name });
    try {
      // A full disk needs no confirmation by a second download.
      const diskFull = await confirmFile(() => importSnapshot(target, snapshot, dir, keptBytes, onRead));
      if (diskFull) throw diskFull;
      return snapshot;
    } catch (error) {
      if (!mayConcernOneSnapshot(error)) throw error;
      failure ??= error;
      if (snapshot !== snapshots.at(-1))
        logger.warn("falling back to an earlier snapshot", { error: error.message });
    }
  }
  throw failure;
}

const mayConcernOneSnapshot = (error: unknown): error is Error =>
  error instanceof CorruptSnapshotError || isRejection(error);

/** Resolves with the error if the disk is full. */
async function importSnapshot(
  target: BackupTarget,
  snapshot: SnapshotFile,
  dir: string,
  keptBytes: number,
  onRead: ((bytes: number) => void) | undefined,
): Promise<unknown> {
  await rm(dir, { recursive: true, force: true });
  const source = readSnapshot(target, snapshot.name);

  let readBytes = 0;
  const next = async () => {
    const result = await source.next();
    readBytes += result.value?.length ?? 0;
    onRead?.(readBytes);
    return result;
  };
  // Without `return`, so that the source stays open after an error.
  const chunks = { [Symbol.asyncIterator]: () => ({ next }) };
  const createFile = async () => temporaryDatabase(`${dir}.db`, keptBytes);
  try {
    return await receiveDatabase(chunks, { clock: systemClock, createFile }, async (open) => {
      const file = await open();
      const { index } = await createBackendFromFile(dir, file, { keptBytes }).finally(() => file.close());
      if (index !== snapshot.index) throw new Error(`${snapshot.name} ends with entry ${index}`);
    });
  } catch (error) {
    if (isOutOfSpace(error)) return error;
    // Corrupt bytes can cause any error. The hash at the end shows whether they did.
    while (!(await source.next()).done) {}
    throw error;
  } finally {
    await source.return();
  }
}

/** For a snapshot that cannot be streamed: one with hardly any keys, or with millions of leases. */
function temporaryDatabase(path: string, keptBytes: number): TemporaryDatabase {
  const checksums = new BlockChecksums();
  return {
    async write(bytes) {
      await requireFreeSpace(dirname(path), bytes.length + keptBytes);
      checksums.add(bytes);
      return appendFile(path, bytes, { mode: 0o600 });
    },
    async commit() {},
    openDatabase: () => DatabaseFile.open(nodeDisk, path, checksums),
    remove: () => rm(path, { force: true }),
  };
}
