/** Identifies the file system of a path, for I/O methods that only some file systems are known to support. */
import { statfs } from "node:fs/promises";

/** "ext4" includes ext2 and ext3, which report the same type. "memory" is tmpfs or ramfs. */
export type FileSystem = "ext4" | "xfs" | "btrfs" | "f2fs" | "overlayfs" | "memory" | "nfs" | "other";

/** @see statfs(2), `f_type`. */
const fileSystemsByType = new Map<number, FileSystem>([
  [0xef53, "ext4"],
  [0x58465342, "xfs"],
  [0x9123683e, "btrfs"],
  [0xf2f52010, "f2fs"],
  [0x794c7630, "overlayfs"],
  [0x6969, "nfs"],
  [0x01021994, "memory"],
  [0x858458f6, "memory"],
]);

/** Resolves to "other" outside Linux, and if `path` cannot be examined. Never rejects. */
export async function fileSystemOf(path: string): Promise<FileSystem> {
  const stats = await statfs(path).catch(() => undefined);
  return stats === undefined ? "other" : fileSystemOfType(stats.type);
}

/** Names the `type` that `statfs` has returned. It is "other" outside Linux. */
export function fileSystemOfType(type: number): FileSystem {
  if (process.platform !== "linux") return "other";

  // Some runtimes return the type as a signed 32-bit integer.
  return fileSystemsByType.get(type >>> 0) ?? "other";
}
