/** Creates a backend from an etcd database file. */
import { join } from "node:path";
import { openBackend } from "../backend/open.ts";
import type { DatabaseFile } from "../bbolt/database-file.ts";
import { nodeDisk } from "../runtime/disk.ts";
import { type Imported, type ImportOptions, importDatabase } from "../state/snapshot/import-database.ts";

/** Creates `dir` and imports `file`. The result is durable when this resolves. */
export async function createBackendFromFile(
  dir: string,
  file: DatabaseFile,
  options: ImportOptions,
): Promise<Imported> {
  const backend = await openBackend({
    kind: "sqlite",
    dir,
    // The backend is not used until it is complete, so one final sync is enough.
    sync: false,
    isBulkLoad: true,
  });
  let imported: Imported;
  try {
    imported = await importDatabase(file, backend, options);
  } finally {
    await backend.close();
  }
  await syncFiles(dir);
  return imported;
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
