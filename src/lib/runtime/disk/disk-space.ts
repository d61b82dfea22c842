/** The free and total space of a file system. */
import { type StatsFs, statfsSync } from "node:fs";
import { statfs } from "node:fs/promises";

export interface DiskSpace {
  readonly availableBytes: number;
  readonly totalBytes: number;
}

/**
 * Returns the space of the file system that contains `dir`. Undefined if the file system does not report it,
 * as with some network mounts. Rejects with `node:fs` errors.
 */
export async function diskSpace(dir: string): Promise<DiskSpace | undefined> {
  return spaceOf(await statfs(dir));
}

/** Like `diskSpace`, but blocks the thread. */
export function diskSpaceBlocking(dir: string): DiskSpace | undefined {
  return spaceOf(statfsSync(dir));
}

type BlockCounts = Pick<StatsFs, "bavail" | "blocks" | "bsize"> & { readonly frsize?: number };

/**
 * The counts are in units of `frsize`. `bsize` is the preferred size of a transfer, which is 256 times as
 * much on virtiofs. It is used only where the runtime omits `frsize`, as Node 22 does.
 * @see statvfs(3).
 */
export function spaceOf({ bavail, blocks, bsize, frsize }: BlockCounts): DiskSpace | undefined {
  if (blocks === 0) return undefined;

  const blockBytes = frsize || bsize;
  return { availableBytes: bavail * blockBytes, totalBytes: blocks * blockBytes };
}
