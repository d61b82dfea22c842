/**
 * Keeps a host whose NFS locks have expired from writing into the files of its successor. NFSv4 fails only
 * the writes to a file whose own lock was lost, so the directory's lock does not suffice, and each file that
 * is written gets a shared flock(2) lock. That belongs to the descriptor, and ends when it is closed.
 *
 * A lock that cannot be taken fails nothing. Node and Deno without FFI take none. The fence does not cover
 * NFSv3, renames, deletions, backups, logs, or files that the host opens after it has returned.
 * @see "Lost locks" in fcntl(2).
 */
import { readdirSync, readlinkSync, realpathSync, statfsSync } from "node:fs";
import { tryLockShared } from "../flock.ts";
import { fileSystemOf, fileSystemOfType } from "./file-system.ts";

/**
 * Locks `descriptor` if `path`, which it has open for reading and writing, is on NFS. Resolves to whether it
 * took a lock, and never rejects.
 */
export async function fenceOnNfs(path: string, descriptor: number): Promise<boolean> {
  if ((await fileSystemOf(path)) !== "nfs") return false;

  return tryLockShared(descriptor);
}

/**
 * Locks every descriptor of this process for `path`, if that is on NFS. SQLite does not reveal its own.
 * Blocks the thread, and never throws.
 */
export function fenceAllOnNfs(path: string): void {
  try {
    if (fileSystemOfType(statfsSync(path).type) !== "nfs") return;

    const target = realpathSync(path);
    for (const descriptor of readdirSync("/proc/self/fd")) {
      if (targetOf(descriptor) === target) tryLockShared(Number(descriptor));
    }
  } catch {
    // The file stays unprotected.
  }
}

function targetOf(descriptor: string): string | undefined {
  try {
    return readlinkSync(`/proc/self/fd/${descriptor}`);
  } catch {
    // It has been closed since it was listed.
    return undefined;
  }
}
