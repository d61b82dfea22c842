/**
 * Detects whether another process holds a flock(2) lock on a file, as a running etcd does on its database.
 */
import { closeSync, constants, openSync, statSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { messageOf } from "../../lib/caught.ts";
import { loadFlock, lockNonBlocking, lockShared, unlock } from "../flock.ts";
import { mountedDeviceOf } from "./mounts.ts";

/** O_SHLOCK of macOS and the BSDs, which `node:fs` does not name. */
const openWithSharedLock = 0x10;

/**
 * Whether another process holds an exclusive lock on the file. Always false on Windows, where a running etcd
 * makes the reads of its WAL fail instead.
 * @throws Error with a remedy if this process has no means to find out, or the system's error if the file
 *   cannot be opened.
 */
export async function isFileLocked(path: string): Promise<boolean> {
  if (process.platform === "win32") return false;

  // This comes first, because /proc/locks omits the locks of other containers and hosts.
  const isLocked = tryFlock(path);
  if (isLocked !== undefined) return isLocked;

  if (/darwin|bsd/.test(process.platform)) return isLockedAtOpen(path);

  const locks = await readFile("/proc/locks", "utf8").catch((error: unknown) => {
    throw new Error(
      `cannot check whether etcd is still running on ${path}: flock(2) is unavailable, and so is /proc/locks ` +
        `(${messageOf(error)}). Import the data once with all of /proc visible (without ProcSubset=pid), or with ` +
        "the etclite binary, Bun or `deno run -A`",
      { cause: error },
    );
  });
  return isListedAsLocked(path, locks);
}

/** Returns whether the file is locked, or undefined if the runtime or the file system lacks flock(2). */
function tryFlock(path: string): boolean | undefined {
  const libc = loadFlock();
  if (!libc) return undefined;

  const file = openSync(path, "r");
  try {
    // On NFS, an exclusive lock would need write access.
    const isGranted = libc.flock(file, lockShared | lockNonBlocking) === 0;

    // The FFI does not return errno. Unlocking never conflicts, so it fails only if the call is unsupported.
    const isSupported = libc.flock(file, unlock) === 0;
    return isSupported ? !isGranted : undefined;
  } finally {
    closeSync(file);
  }
}

function isLockedAtOpen(path: string): boolean {
  try {
    closeSync(openSync(path, constants.O_RDONLY | constants.O_NONBLOCK | openWithSharedLock));
    return false;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EAGAIN") return true;
    throw error;
  }
}

/**
 * Whether `locks`, the text of /proc/locks, has a flock(2) lock on the file. It names a file by its inode
 * number and the device of its mount. On Btrfs and overlayfs, `stat` reports another device.
 */
export async function isListedAsLocked(path: string, locks: string): Promise<boolean> {
  const { ino } = statSync(path, { bigint: true });
  const file = openSync(path, "r");
  const ownDevice = await mountedDeviceOf(file).finally(() => closeSync(file));

  return [...locks.matchAll(/ FLOCK .* ([\da-f]+):([\da-f]+):(\d+) /g)].some(([, major, minor, inode]) => {
    const device = `${Number.parseInt(major!, 16)}:${Number.parseInt(minor!, 16)}`;
    // In a chroot, the mount may be unknown. Importing a running etcd would be worse than a refusal.
    const isOnDevice = ownDevice === undefined || ownDevice === device;
    return isOnDevice && BigInt(inode!) === ino;
  });
}
