/** Creates a backend from an etcd database file. */
import { join } from "node:path";
import { memoryBudget } from "../config/memory-budget.ts";
import { humanBytes } from "../lib/human-bytes.ts";
import type { Logger } from "../lib/logger.ts";
import { nodeDisk } from "../runtime/disk/disk.ts";
import { systemMemory } from "../runtime/memory/system-memory.ts";
import { type Imported, type ImportOptions, importDatabase } from "../state/snapshot/import-database.ts";
import type { Backend } from "../storage/backend/backend.ts";
import { openBackend } from "../storage/backend/open.ts";
import type { DatabaseFile } from "../storage/bbolt/database-file.ts";

/** An import is reported if the backend exceeds both this multiple of etcd's database and `warnBytesMin`. */
const warnRatio = 1.2;
const warnBytesMin = 1024 * 1024;

/**
 * Creates `dir` and imports `file`. The result is durable when this resolves. Warns through `logger` if the
 * data takes more of the quota than it did in etcd.
 * @throws BackendIoError with `diskFull` set before it would leave less than `keptBytes` free.
 */
export async function createBackendFromFile(
  dir: string,
  file: DatabaseFile,
  { keptBytes, ...options }: ImportOptions & { readonly keptBytes?: number | undefined },
  logger?: Logger,
): Promise<Imported> {
  const budget = memoryBudget({ memoryLimitBytes: 0 }, systemMemory().bytes);
  const backend = await openBackend({
    kind: "sqlite",
    dir,
    // The backend is not used until it is complete, so one final sync is enough.
    sync: false,
    isBulkLoad: true,
    importKeysMax: budget.importKeysMax,
    writerCacheBytes: budget.writerCacheBytes,
    keptBytes,
  });
  let imported: Imported;
  try {
    imported = await importDatabase(file, backend, options);
  } finally {
    await backend.close();
  }
  await syncFiles(dir);
  const { totalBytes } = backend.sizes();
  if (totalBytes > Math.max(warnRatio * file.bytes, warnBytesMin)) {
    const ratio = (totalBytes / file.bytes).toFixed(1);
    logger?.warn(
      "the data takes more space than in etcd's format, as long or leased keys with small values do",
      {
        "etcd-size": humanBytes(file.bytes),
        size: humanBytes(totalBytes),
        advice: `multiply etcd's --quota-backend-bytes by ${ratio} to store as much as etcd could`,
      },
    );
  }
  return imported;
}

/**
 * Completes the last compaction after a replay, and releases the free space if it is over a fifth of the
 * database. Defragmentations are not in the log, so the database would otherwise return to the largest size
 * that it ever had.
 */
export async function shrinkBackend(backend: Backend): Promise<void> {
  const { compactRevision, compactedRevision } = backend.position;
  if (compactRevision > Math.max(0, compactedRevision)) await backend.compact(compactRevision);
  const { totalBytes, inUseBytes } = backend.sizes();
  if (totalBytes > 1.25 * inUseBytes) await backend.defragment();
}

/** Syncs the files of a closed backend that was written without fsync. */
export async function syncFiles(dir: string): Promise<void> {
  for (const name of await nodeDisk.list(dir)) {
    const file = await nodeDisk.open(join(dir, name), "write");
    await file.sync();
    await file.close();
  }
  await nodeDisk.syncDir(dir);
}
