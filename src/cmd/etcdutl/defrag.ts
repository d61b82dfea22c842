/** `etcdutl defrag`: returns the unused space of a stopped member's backend to the file system. */
import { stat } from "node:fs/promises";
import { join } from "node:path";
import { type OnLockWait, openStopped, storeOf } from "../../datadir/offline/open-stopped.ts";
import { restoreGuard } from "../../datadir/restore-guard.ts";
import { messageOf } from "../../lib/caught.ts";
import { humanBytes } from "../../lib/human-bytes.ts";
import { exists } from "../../runtime/files/exists.ts";
import { valueFileOf } from "../../storage/backend/sqlite/format/value-file.ts";
import type { CommandCall } from "../flags/command.ts";
import { ExitCode, failWith } from "./exit-codes.ts";
import { loggerTo } from "./log-lines.ts";

export async function defrag({ flags, output }: CommandCall, onLockWait: OnLockWait): Promise<number> {
  const dataDir = flags.string("data-dir");
  const logger = loggerTo(output);
  const started = performance.now();
  try {
    const path = join(await storeOf(dataDir), "store.db");
    const { backend, found, close } = await openStopped(dataDir, flags.durationMs("timeout"), onLockWait);
    try {
      // The snapshot of the last stop may have the versions that this erases.
      await restoreGuard(found.member, { storeId: found.storeId, position: backend.position });

      // Checkpoint SQLite's WAL first, so that the file size covers the entire backend.
      await backend.sync();
      const before = await sizeOf(path);
      logger.info("defragmenting", {
        path,
        "current-db-size-bytes": before,
        "current-db-size": humanBytes(before),
      });
      // The member may have stopped during a compaction.
      await backend.compact(backend.position.compactRevision);
      await backend.defragment(true);
      await backend.sync();
      await close();
      const after = await sizeOf(path);
      logger.info("finished defragmenting directory", {
        path,
        "current-db-size-bytes-diff": after - before,
        "current-db-size-bytes": after,
        "current-db-size": humanBytes(after),
        took: `${(performance.now() - started).toFixed(3)}ms`,
      });
    } catch (error) {
      await close();
      throw error;
    }
    return ExitCode.success;
  } catch (error) {
    const reason = messageOf(error);
    return failWith(output, ExitCode.error, `Failed to defragment etcd data[${dataDir}] (${reason})`);
  }
}

/** The size of the database at `path`, including its value file. */
async function sizeOf(path: string): Promise<number> {
  const values = valueFileOf(path);
  return (await stat(path)).size + ((await exists(values)) ? (await stat(values)).size : 0);
}
