/** Truncates a torn tail. */
import type { Disk, DiskFile } from "../../lib/disk.ts";
import { restOf, savedBytesMin, saveTail } from "./save-tail.ts";
import { brokenName } from "./segment-name.ts";
import type { TornTail } from "./tail.ts";
import { withIoContext } from "./wal.ts";

export interface RepairOptions {
  readonly disk: Disk;
  readonly dir: string;
  readonly segment: string;
  readonly file: DiskFile;
  readonly torn: TornTail;
  readonly onWarning: (message: string, fields: Record<string, unknown>) => void;
}

/**
 * Truncates the segment after its last complete frame and syncs it. The removed bytes were never
 * acknowledged. If disk space permits, they are saved in a `.broken` file (etcd uses the same suffix).
 */
export async function repairTail({
  disk,
  dir,
  segment,
  file,
  torn,
  onWarning,
}: RepairOptions): Promise<void> {
  const path = `${dir}/${segment}`;
  const copy = brokenName(segment, torn.position);
  const fields = { path, offset: torn.position, bytes: torn.end - torn.position, reason: torn.reason };
  try {
    await saveTail({ disk, dir }, copy, [await restOf(disk, path, torn.position)], savedBytesMin);
    onWarning("repaired a torn write at the end of the WAL", { ...fields, "kept-as": copy });
  } catch (error) {
    onWarning("repaired a torn write at the end of the WAL; failed to save a copy", {
      ...fields,
      error: String(error),
    });
  }
  await withIoContext("truncate", path, file.truncate(torn.position));
  await withIoContext("sync", path, file.sync());
}
