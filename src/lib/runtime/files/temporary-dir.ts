/** Temporary directories that can receive a copy of all data. */

import { randomUUID } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { access, constants } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileSystemOf } from "../disk/file-system.ts";
import { cleanUpAtEnd } from "../process/fatal-signals.ts";

/**
 * Runs `body` in a new private directory whose path starts with `prefix`. It is removed afterwards, and when
 * the process ends.
 */
export async function withTemporaryDir<T>(prefix: string, body: (dir: string) => Promise<T>): Promise<T> {
  // The handlers come first, so that no signal finds the directory without them.
  let dir: string | undefined;
  const remove = cleanUpAtEnd(() => {
    if (dir !== undefined) rmSync(dir, { recursive: true, force: true, maxRetries: 3 });
  });

  try {
    dir = mkdtempSync(prefix);
    return await body(dir);
  } finally {
    remove();
  }
}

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

/** Whether the files in `dir` occupy memory instead of a disk. Always false except on Linux. */
export async function isInMemory(dir: string): Promise<boolean> {
  return (await fileSystemOf(dir)) === "memory";
}
