/** The renames that put a repaired database in place. A start completes them after an interruption. */

import { join } from "node:path";
import { nodeDisk } from "../../lib/runtime/disk/disk.ts";
import type { Inventory } from "./inventory.ts";
import { names } from "./layout.ts";
import { freeQuarantineName } from "./quarantine.ts";

/** Commits the repair whose complete and durable database is in `dir`. */
export function commitRepair({ stores }: Inventory, dir: string): Promise<void> {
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
