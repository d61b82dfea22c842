/**
 * What a repair notes beside the files that it has replaced, for the list of problems and for later repairs.
 */

import { join } from "node:path";
import { replaceFile } from "../lib/disk.ts";
import { encodeState } from "../lib/state-file.ts";
import { rm } from "../runtime/disk/claimed-files.ts";
import { nodeDisk } from "../runtime/disk/disk.ts";
import { diskForOwner } from "../runtime/files/dir-owner.ts";
import { listIfExists } from "../runtime/files/exists.ts";
import { readState } from "../runtime/files/read-state.ts";
import { names, quarantinePrefix } from "./layout.ts";

export interface RepairRecord {
  /** Whether the member has repaired itself, so that no operator may know of it. */
  readonly isAutomatic: boolean;
  /** Whether the new database and the WAL have everything that was readable in the old files. */
  readonly lostNothing: boolean;
}

export interface RecordedRepair extends RepairRecord {
  /** The directory with the old files. */
  readonly quarantine: string;
}

/** Returns the repairs whose old files are still in `stores`, the latest last. Skips an unreadable record. */
export async function listRepairs(stores: string): Promise<RecordedRepair[]> {
  const entries = await listIfExists(stores);
  const repairs: RecordedRepair[] = [];

  for (const name of entries.filter((entry) => entry.startsWith(quarantinePrefix)).sort()) {
    const quarantine = join(stores, name);
    const found = await readState<RepairRecord>(nodeDisk, join(quarantine, names.repairRecord)).catch(
      () => {},
    );
    if (found?.value !== undefined) repairs.push({ ...found.value, quarantine });
  }
  return repairs;
}

/**
 * Records a repair, and deletes the old files of the earlier ones that have lost nothing. After a loss those
 * stay, because they may have what is lost now.
 */
export async function recordRepair(stores: string, { quarantine, ...record }: RecordedRepair): Promise<void> {
  const earlier = record.lostNothing ? await listRepairs(stores) : [];
  await replaceFile(diskForOwner(quarantine), quarantine, names.repairRecord, encodeState(record));

  for (const repair of earlier) {
    if (repair.lostNothing) await rm(repair.quarantine, { recursive: true, force: true });
  }
}
