/** Truncates a torn tail. */
import type { Disk, DiskFile } from "../../lib/disk.ts";
import { brokenName } from "./segment-name.ts";
import type { TornTail } from "./tail.ts";
import { withIoContext } from "./wal.ts";

/** Maximum size of the saved copy of a torn tail. This is enough for diagnosis. */
const savedBytesMax = 1024 * 1024;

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
    await saveTail(disk, `${dir}/${copy}`, file, torn);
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

async function saveTail(disk: Disk, path: string, file: DiskFile, torn: TornTail): Promise<void> {
  const tail = new Uint8Array(Math.min(torn.end - torn.position, savedBytesMax));
  const count = await file.read(tail, torn.position);
  const copy = await disk.open(path, "create");
  try {
    await copy.write(tail.subarray(0, count), 0);
  } finally {
    await copy.close();
  }
}
