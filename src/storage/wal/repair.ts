/** Truncates a torn tail. */
import type { Disk, DiskFile } from "../../lib/disk.ts";
import { listSegments } from "./segment-list.ts";
import { brokenName, isReplacedSegment } from "./segment-name.ts";
import type { TornTail } from "./tail.ts";
import { withIoContext } from "./wal.ts";

/** Maximum size of the saved copy of a torn or corrupt tail. This is enough for diagnosis. */
export const savedBytesMax = 1024 * 1024;
/** A member that loses its power often may never trim its WAL, which would remove the copies too. */
const savedTailsMax = 16;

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
    await saveTail({ disk, dir }, copy, [{ path, from: torn.position }]);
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

/** The rest of a file. */
export interface DroppedBytes {
  readonly path: string;
  readonly from: number;
}

/**
 * Saves the first `savedBytesMax` of `parts` as the file `name`, without the zeros that end each part, and
 * removes the oldest of the other copies. Resolves with its path, or with undefined if there are only zeros.
 */
export async function saveTail(
  { disk, dir }: Pick<RepairOptions, "disk" | "dir">,
  name: string,
  parts: readonly DroppedBytes[],
): Promise<string | undefined> {
  const tail = new Uint8Array(savedBytesMax);
  let length = 0;
  for (const { path, from } of parts) {
    const file = await disk.open(path, "read");
    const count = await file.read(tail.subarray(length), from).finally(() => file.close());
    length += tail.subarray(length, length + count).findLastIndex((byte) => byte !== 0) + 1;
  }

  if (length === 0) return undefined;

  const { broken } = await listSegments(disk, dir);
  const earlier = broken.filter((other) => other !== name && !isReplacedSegment(other));
  for (const oldest of earlier.slice(0, 1 - savedTailsMax)) await disk.remove(`${dir}/${oldest}`);

  const path = `${dir}/${name}`;
  const copy = await disk.open(path, "create");
  try {
    await copy.write(tail.subarray(0, length), 0).finally(() => copy.close());
  } catch (error) {
    // On a full disk, the part that was written has taken the space which the member needs to continue.
    await disk.remove(path);
    throw error;
  }
  return path;
}
