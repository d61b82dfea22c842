/** Saves the bytes that are about to be dropped from the end of the WAL as a `.broken` file. */
import type { Disk, DiskFile } from "../../lib/disk.ts";
import { isZero } from "./format.ts";
import { listSegments } from "./segment-list.ts";
import { isReplacedSegment } from "./segment-name.ts";
import { viewOf } from "./tail.ts";

/** The part of a tail that is saved even on a nearly full disk. It is enough for diagnosis. */
export const savedBytesMin = 1024 * 1024;
/** A member that loses its power often may never trim its WAL, which would remove the copies too. */
const savedTailsMax = 16;
const chunkBytes = 256 * 1024;

/** A range of a file. */
export interface DroppedBytes {
  readonly path: string;
  readonly from: number;
  readonly to: number;
}

export const lengthOf = (parts: readonly DroppedBytes[]): number =>
  parts.reduce((sum, { from, to }) => sum + to - from, 0);

/** Returns the rest of a file after `from`, without the zeros that end it. */
export async function restOf(disk: Disk, path: string, from: number): Promise<DroppedBytes> {
  const buffer = new Uint8Array(chunkBytes);
  const file = await disk.open(path, "read");
  try {
    for (let end = await file.size(); end > from; end -= chunkBytes) {
      const start = Math.max(from, end - chunkBytes);
      const chunk = buffer.subarray(0, await file.read(buffer.subarray(0, end - start), start));
      if (isZero(viewOf(chunk), 0, chunk.length)) continue;

      return { path, from, to: start + chunk.findLastIndex((byte) => byte !== 0) + 1 };
    }
    return { path, from, to: from };
  } finally {
    await file.close();
  }
}

/**
 * Saves the first `bytesMax` of `parts` as the file `name`, and removes the oldest of the other copies.
 * Resolves with its path. The caller must sync the directory.
 */
export async function saveTail(
  { disk, dir }: { readonly disk: Disk; readonly dir: string },
  name: string,
  parts: readonly DroppedBytes[],
  bytesMax: number,
): Promise<string> {
  const { broken } = await listSegments(disk, dir);
  const earlier = broken.filter((other) => other !== name && !isReplacedSegment(other));
  for (const oldest of earlier.slice(0, 1 - savedTailsMax)) await disk.remove(`${dir}/${oldest}`);

  const path = `${dir}/${name}`;
  const copy = await disk.open(path, "create");
  try {
    await copyParts(disk, parts, copy, bytesMax).finally(() => copy.close());
  } catch (error) {
    // On a full disk, the part that was written has taken the space which the member needs to continue.
    await disk.remove(path);
    throw error;
  }
  return path;
}

async function copyParts(
  disk: Disk,
  parts: readonly DroppedBytes[],
  copy: DiskFile,
  bytesMax: number,
): Promise<void> {
  const buffer = new Uint8Array(chunkBytes);
  let written = 0;

  for (const { path, from, to } of parts) {
    const end = Math.min(to, from + bytesMax - written);
    const file = await disk.open(path, "read");
    try {
      for (let at = from; at < end; at += chunkBytes) {
        const count = await file.read(buffer.subarray(0, end - at), at);
        await copy.write(buffer.subarray(0, count), written);
        written += count;
      }
    } finally {
      await file.close();
    }
  }
  await copy.sync();
}
