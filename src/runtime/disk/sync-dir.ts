/**
 * Makes the creations, renames and removals in a directory durable.
 *
 * Windows flushes a directory only through a handle that is open for writing, which not every runtime and
 * file system provides. A failure is ignored there, and NTFS then makes the change durable with its next
 * journal commit.
 * @see etcd's `fileutil.OpenDir`.
 */

import { closeSync, fsyncSync, openSync } from "node:fs";
import { open } from "node:fs/promises";
import { withPath } from "../../lib/system-error.ts";
import { flushDriveCacheBlocking, syncHandle } from "./drive-cache.ts";

const isWindows = process.platform === "win32";
const openFlags = isWindows ? "r+" : "r";

/** Rejects with `node:fs` errors. */
export async function syncDir(dir: string): Promise<void> {
  try {
    const handle = await open(dir, openFlags);
    await syncHandle(handle).finally(() => handle.close());
  } catch (error) {
    if (!isWindows) throw withPath(error, dir);
  }
}

/** Like `syncDir`, but blocks the thread. Do not call it on the main thread. */
export function syncDirBlocking(dir: string): void {
  let descriptor: number | undefined;
  try {
    descriptor = openSync(dir, openFlags);
    fsyncSync(descriptor);
    flushDriveCacheBlocking(descriptor);
  } catch (error) {
    if (!isWindows) throw withPath(error, dir);
  } finally {
    if (descriptor !== undefined) closeSync(descriptor);
  }
}
