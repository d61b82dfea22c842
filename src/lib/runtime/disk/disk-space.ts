import { statfs } from "node:fs/promises";

/**
 * Returns the free and total space of the file system that contains `dir`. Undefined if the file system does
 * not report it, as with some network mounts.
 */
export async function diskSpace(
  dir: string,
): Promise<{ readonly availableBytes: number; readonly totalBytes: number } | undefined> {
  const { bavail, blocks, bsize } = await statfs(dir);
  return blocks > 0 ? { availableBytes: bavail * bsize, totalBytes: blocks * bsize } : undefined;
}
