/**
 * Detects whether another process holds a flock(2) lock on a file, as a running etcd does on its database.
 */
import { closeSync, openSync, readFileSync, statSync } from "node:fs";
import { openLibc } from "../libc.ts";
import { mountedDeviceOf } from "./mounts.ts";

const lockExclusive = 2;
const lockNonBlocking = 4;

/**
 * Whether another process holds a lock on the file. Returns false where locks cannot be detected. (On
 * Windows, reading a locked file fails anyway.)
 */
export async function isFileLocked(path: string): Promise<boolean> {
  if (process.platform === "linux") return isListedAsLocked(path, readFileSync("/proc/locks", "utf8"));
  const libc = await openLibc({ flock: { parameters: ["i32", "i32"], result: "i32" } });
  if (!libc) return false;
  const file = openSync(path, "r");
  try {
    return libc.flock(file, lockExclusive | lockNonBlocking) !== 0;
  } finally {
    closeSync(file);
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
