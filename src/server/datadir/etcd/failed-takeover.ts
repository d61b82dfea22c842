/**
 * Records a takeover that has not fitted. A supervisor restarts the process within seconds, and each start
 * would otherwise fill the disk again.
 */
import { stat } from "node:fs/promises";
import { join } from "node:path";
import { rm, writeFile } from "../../../lib/runtime/disk/claimed-files.ts";
import { nodeDisk } from "../../../lib/runtime/disk/disk.ts";
import { readOptionalState } from "../../../lib/runtime/files/read-state.ts";
import { encodeState } from "../../../lib/state-file.ts";
import { retryFactor, spaceToRun } from "../../../storage/backend/space.ts";
import { CopyTooLargeError, type FreeBytes, freeOnDisk } from "../copy-space.ts";
import { databaseIn } from "../etcd-guard-file.ts";
import { names } from "../layout.ts";

/** Upper bound on the ratio of the copy's size to that of etcd's database, which has no index of its keys. */
const growthMax = 5;

interface FailedTakeover {
  readonly freeBytes: number;
  /** Of etcd's database. */
  readonly mtimeMs: number;
  readonly message: string;
}

/**
 * Runs `takeOver`, unless it has failed on the same database with about as much free space. If even the
 * largest copy would fit, the failure had a cause that the free space does not show, and that may have ended.
 * A record that cannot be written or read costs only another attempt.
 * @throws CopyTooLargeError, or the error of `takeOver`.
 */
export async function unlessFailedBefore(
  member: string,
  takeOver: () => Promise<void>,
  measure: FreeBytes = freeOnDisk,
): Promise<void> {
  const path = join(member, names.failedTakeover);
  const { size, mtimeMs } = await stat(databaseIn(member));
  const freeBytes = await measure(databaseIn(member));

  const failed = await readOptionalState<FailedTakeover>(nodeDisk, path);
  const isUnchanged = failed?.mtimeMs === mtimeMs && freeBytes < retryFactor * failed.freeBytes;
  const mayBeTooSmall = freeBytes < spaceToRun(growthMax * size);
  if (isUnchanged && mayBeTooSmall)
    throw new CopyTooLargeError(`${failed.message}. To try again without more space, delete ${path}`);

  await rm(path, { force: true });
  try {
    await takeOver();
  } catch (error) {
    if (!(error instanceof CopyTooLargeError)) throw error;

    const record: FailedTakeover = { freeBytes, mtimeMs, message: error.message };
    await writeFile(path, encodeState(record), { mode: 0o600 }).catch(() => {});
    throw error;
  }
}
