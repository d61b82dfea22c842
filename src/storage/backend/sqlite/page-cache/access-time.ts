/**
 * Keeps reads of cached pages independent of the disk. With Linux's default mount option `relatime`, the
 * first read after a write updates the file's access time, which waits for a journal commit in progress. The
 * main thread reads synchronously, so a stalled disk would freeze the member before it could redirect its
 * clients or transfer its leadership.
 *
 * SQLite cannot open files with O_NOATIME, but `relatime` never updates an access time that is in the future.
 */
import { statSync } from "node:fs";
import { setFileTimesBlocking } from "../../../../runtime/disk/file-times.ts";

const leadMs = 20 * 365 * 24 * 3600 * 1000;

/** Moves the file's access time 10 to 20 years ahead. This rounds its modification time to milliseconds. */
export function suspendAccessTime(path: string): void {
  try {
    const { atimeMs, mtime } = statSync(path);
    const isSuspended = atimeMs > Date.now() + leadMs / 2;
    if (!isSuspended) setFileTimesBlocking(path, new Date(Date.now() + leadMs), mtime);
  } catch {
    // The file does not exist yet, or belongs to another user. Reads are correct either way.
  }
}
