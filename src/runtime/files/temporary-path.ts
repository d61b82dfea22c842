/** Separate from temporary-dir.ts, whose handling of signals an embedded server must not load. */
import { randomUUID } from "node:crypto";
import { access, constants } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

/**
 * Returns an unpredictable path for a temporary directory, without creating it. If the system's temporary
 * directory is not writable, the path is in /dev/shm, which container engines keep writable under a read-only
 * root file system.
 */
export async function temporaryPath(prefix: string): Promise<string> {
  const usesSharedMemory = !(await isWritable(tmpdir())) && (await isWritable("/dev/shm"));
  return join(usesSharedMemory ? "/dev/shm" : tmpdir(), `${prefix}${randomUUID()}`);
}

const isWritable = (dir: string): Promise<boolean> =>
  access(dir, constants.W_OK).then(
    () => true,
    () => false,
  );
