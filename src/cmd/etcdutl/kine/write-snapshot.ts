/** Writes buckets to a new snapshot file, in the format of `etcdctl snapshot save`. */

import { createHash } from "node:crypto";
import { type FileHandle, link, open, rename, rm } from "node:fs/promises";
import { dirname } from "node:path";
import { withSpaceFor } from "../../../datadir/copy-space.ts";
import { finishAsync, isPause } from "../../../lib/steps.ts";
import { nodeDisk } from "../../../runtime/disk/disk.ts";
import { requireFreeSpace } from "../../../runtime/disk/disk-space.ts";
import { syncHandle } from "../../../runtime/disk/drive-cache.ts";
import { exists } from "../../../runtime/files/exists.ts";
import { rejectStreamPath } from "../../../runtime/files/stream-path.ts";
import { spaceToRun } from "../../../storage/backend/space.ts";
import type { BucketSource } from "../../../storage/bbolt/database-source.ts";
import { hashBytes } from "../../../storage/bbolt/hash-trailer.ts";
import { planDatabase } from "../../../storage/bbolt/plan-database.ts";
import { writeDatabase } from "../../../storage/bbolt/write-database.ts";
import { goFileError } from "../exit-codes.ts";

/**
 * Creates `path` atomically and durably, readable only by its owner, and returns its size in bytes. `verify`
 * is called when all rows have been read; if it rejects, no file is created.
 * @throws Error if `path` exists or is a stream, or its disk has too little space. Errors of the buckets are
 * passed through.
 */
export async function writeSnapshot(
  path: string,
  buckets: readonly BucketSource[],
  verify: () => Promise<void>,
): Promise<number> {
  await rejectStreamPath(path, "a snapshot");
  await rejectExisting(path);
  const part = `${path}.part`;
  const file = await open(part, "wx", 0o600).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== "EEXIST") throw goFileError("open", part, error);
    throw new Error(`${part} already exists; if an earlier import was interrupted, delete it`);
  });
  try {
    const bytes = await fill(file, part, buckets).finally(() => file.close());
    await verify();
    await publish(part, path);
    return bytes;
  } finally {
    await rm(part, { force: true });
  }
}

async function rejectExisting(path: string): Promise<void> {
  if (await exists(path)) throw new Error(`${path} already exists; delete it or choose another path`);
}

async function fill(file: FileHandle, part: string, buckets: readonly BucketSource[]): Promise<number> {
  const plan = await finishAsync(planDatabase(buckets));
  const copy = { purpose: "write the snapshot", dir: part, bytes: plan.bytes, keptBytes: spaceToRun(0) };
  await withSpaceFor(copy, ({ keptBytes }) => write(file, part, writeDatabase(buckets, plan), keptBytes));
  return plan.bytes + hashBytes;
}

/** Appends `chunks` and their hash, and leaves `keptBytes` of the disk free. */
async function write(
  file: FileHandle,
  part: string,
  chunks: ReturnType<typeof writeDatabase>,
  keptBytes: number,
): Promise<void> {
  const writeFailed = (error: unknown) => Promise.reject(goFileError("write", part, error));
  const hash = createHash("sha256");
  for (const chunk of chunks) {
    if (isPause(chunk)) {
      await chunk;
    } else {
      await requireFreeSpace(dirname(part), chunk.length + keptBytes);
      hash.update(chunk);
      await file.writeFile(chunk).catch(writeFailed);
    }
  }
  await file.writeFile(hash.digest()).catch(writeFailed);
  await syncHandle(file).catch(writeFailed);
}

/**
 * Unlike a rename, a hard link fails if `path` has been created in the meantime. Some file systems have none.
 */
async function publish(part: string, path: string): Promise<void> {
  await link(part, path).catch(async () => {
    await rejectExisting(path);
    await rename(part, path);
  });
  await nodeDisk.syncDir(dirname(path));
}
