/** Downloads the snapshot from which a restore starts. */

import type { Logger } from "../../lib/logger.ts";
import { nodeDisk } from "../../lib/runtime/disk.ts";
import { BlockChecksums } from "../../storage/bbolt/block-checksums.ts";
import type { RestorePlan } from "../plan-restore.ts";
import { confirmFile, type SnapshotFile } from "../read-files.ts";
import { CorruptSnapshotError, readSnapshot } from "../read-snapshot.ts";
import { type BackupTarget, BackupTargetError } from "../target.ts";

/**
 * Writes the plan's best readable snapshot to `path` and returns it. If a snapshot is corrupt, missing,
 * unreadable or archived, falls back to an earlier one, from which more entries must be replayed.
 * @throws the error of the best snapshot if none can be read.
 */
export async function fetchSnapshot(
  target: BackupTarget,
  { snapshots }: RestorePlan,
  path: string,
  logger: Logger,
): Promise<{ snapshot: SnapshotFile; checksums: BlockChecksums }> {
  let failure: unknown;
  for (const snapshot of snapshots) {
    logger.info("restoring a backup", { from: target.location, snapshot: snapshot.name });
    try {
      return { snapshot, checksums: await confirmFile(() => download(target, snapshot.name, path)) };
    } catch (error) {
      if (!(error instanceof CorruptSnapshotError || error instanceof BackupTargetError)) throw error;
      failure ??= error;
      if (snapshot !== snapshots.at(-1))
        logger.warn("falling back to an earlier snapshot", { error: error.message });
    }
  }
  throw failure;
}

async function download(target: BackupTarget, name: string, path: string): Promise<BlockChecksums> {
  const checksums = new BlockChecksums();
  const file = await nodeDisk.open(path, "create");
  try {
    let at = 0;
    for await (const chunk of readSnapshot(target, name)) {
      await file.write(chunk, at);
      checksums.add(chunk);
      at += chunk.length;
    }
    return checksums;
  } finally {
    await file.close();
  }
}
