/**
 * Detects whether another process holds a flock(2) lock on a file, as a running etcd does on its database.
 */
import { closeSync, openSync, readFileSync, statSync } from "node:fs";
import { openLibc } from "./libc.ts";

const lockExclusive = 2;
const lockNonBlocking = 4;

/**
 * Whether another process holds a lock on the file. Returns false where locks cannot be detected. (On
 * Windows, reading a locked file fails anyway.)
 */
export async function isFileLocked(path: string): Promise<boolean> {
  if (process.platform === "linux") return hasLinuxLock(path);
  const libc = await openLibc({ flock: { parameters: ["i32", "i32"], result: "i32" } });
  if (!libc) return false;
  const file = openSync(path, "r");
  try {
    return libc.flock(file, lockExclusive | lockNonBlocking) !== 0;
  } finally {
    closeSync(file);
  }
}

/** /proc/locks lists every lock with the device and inode number of its file. */
function hasLinuxLock(path: string): boolean {
  const { ino } = statSync(path, { bigint: true });
  return readFileSync("/proc/locks", "utf8")
    .split("\n")
    .some((line) => / FLOCK /.test(line) && line.split(/\s+/).some((word) => word.endsWith(`:${ino}`)));
}
