/** The renames that put a repaired database in place. A start completes them after an interruption. */

import { join } from "node:path";
import { nodeDisk } from "../runtime/disk/disk.ts";
import type { Inventory } from "./inventory.ts";
import { names } from "./layout.ts";
import { restoreGuard } from "./restore-guard.ts";
import { freeQuarantineName } from "./set-aside.ts";
import { abandonSnapshotsAfter } from "./stop-snapshot-file.ts";

/** Commits the repair whose durable database is in `dir`, and has the entries up to `lastIndex`. */
export async function commitRepair(found: Inventory, dir: string, lastIndex: number): Promise<void> {
  const { dataDir, log, member, stores } = found;
  // A member does not need that file. Its next start tries again, and reports a failure.
  await restoreGuard(member).catch(() => {});
  await abandonSnapshotsAfter({ dataDir, walDir: log }, lastIndex);
  return rename(dir, join(stores, names.repaired), stores);
}

/**
 * Puts a repaired database in the place of the old one, and returns the new path of that. It can be repeated
 * after an interruption.
 */
export async function finishRepair({ stores, databases: [old] }: Inventory): Promise<string> {
  const quarantine = join(stores, await freeQuarantineName([stores], new Date()));

  if (old !== undefined) await rename(old.dir, quarantine, stores);
  await rename(join(stores, names.repaired), old?.dir ?? join(stores, names.database), stores);
  return quarantine;
}

async function rename(from: string, to: string, parent: string): Promise<void> {
  await nodeDisk.rename(from, to);
  await nodeDisk.syncDir(parent);
}
