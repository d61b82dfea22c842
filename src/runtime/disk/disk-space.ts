/** The free and total space of a file system. */
import { closeSync, openSync, readFileSync, rmSync, type StatsFs, statfsSync, writeFileSync } from "node:fs";
import { statfs } from "node:fs/promises";
import { type DiskSpace, isNoSpaceError } from "../../lib/disk.ts";
import { humanBytes } from "../../lib/human-bytes.ts";
import { fileSystemOfType } from "./file-system.ts";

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

type BlockCounts = Pick<StatsFs, "type" | "bavail" | "bfree" | "blocks" | "bsize" | "files" | "ffree"> & {
  readonly frsize?: number;
};

/**
 * The counts are in units of `frsize`. `bsize` is the preferred size of a transfer, which is 256 times as
 * much on virtiofs. It is used only where the system reports no `frsize`.
 * @see statvfs(3).
 */
export function spaceOf(counts: BlockCounts, isRoot = isHostRoot): DiskSpace | undefined {
  const { bavail, blocks, bsize, frsize, files, ffree } = counts;
  if (blocks === 0) return undefined;

  const blockBytes = frsize || bsize;
  const rootBlocks = blocksForRoot(counts);
  const usableBlocks = rootBlocks > bavail && isRoot() ? rootBlocks : bavail;
  return {
    availableBytes: usableBlocks * blockBytes,
    unprivilegedBytes: bavail * blockBytes,
    totalBytes: blocks * blockBytes,
    lacksInodes: files > 0 && ffree === 0,
  };
}

/**
 * ext4 keeps 2% of the device from root too, and at most 4,096 blocks. The fraction is higher here, because
 * the reported size excludes the journal and the inode tables.
 * @see `reserved_clusters` in Linux's documentation of ext4.
 */
const ext4OwnFraction = 0.03;
const ext4OwnBlocksMax = 4096;

function blocksForRoot({ type, bavail, bfree, blocks, files }: BlockCounts): number {
  // overlayfs reports the counts of its upper file system. Btrfs, which counts no inodes, has free blocks
  // that not even root can fill with data.
  const fileSystem = fileSystemOfType(type);
  const mayBeExt4 = fileSystem === "ext4" || (fileSystem === "overlayfs" && files > 0);
  if (!mayBeExt4) return bavail;

  return bfree - Math.min(ext4OwnBlocksMax, Math.ceil(blocks * ext4OwnFraction));
}

/** A process with several threads cannot change its user namespace. */
let isInUserNamespace: boolean | undefined;

function isHostRoot(): boolean {
  try {
    if (process.geteuid?.() !== 0) return false;

    isInUserNamespace ??= !/^\s*0\s+0\s+4294967295\s*$/.test(readFileSync("/proc/self/uid_map", "latin1"));
    return !isInUserNamespace;
  } catch {
    // The kernel may have no user namespaces. A figure that is too high costs only a failed write.
    return true;
  }
}

/** Rejects with the code ENOSPC if the file system of `dir` reports less than `bytes` as available. */
export async function requireFreeSpace(dir: string, bytes: number): Promise<void> {
  const space = await diskSpace(dir).catch(() => undefined);
  if (space === undefined || space.availableBytes >= bytes) return;

  const message = `only ${humanBytes(space.availableBytes)} are left in ${dir}`;
  throw Object.assign(new Error(message), { code: "ENOSPC" });
}

/**
 * Writes `bytes` to a new file at `path`, and removes it without a sync. That also reveals a quota, which
 * `diskSpace` may not show. Blocks the thread, and never throws.
 * @returns the error if it is ENOSPC or EDQUOT, and otherwise undefined.
 */
export function probeSpace(path: string, bytes: number): Error | undefined {
  try {
    const descriptor = openSync(path, "w", 0o600);
    try {
      rmSync(path);
      writeFileSync(descriptor, new Uint8Array(bytes));
    } finally {
      closeSync(descriptor);
    }
    return undefined;
  } catch (error) {
    return isNoSpaceError(error) ? error : undefined;
  }
}
