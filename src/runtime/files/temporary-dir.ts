/** Temporary directories that can receive a copy of all data. */

import { mkdtempSync, rmSync } from "node:fs";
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

/** Whether the files in `dir` occupy memory instead of a disk. Always false except on Linux. */
export async function isInMemory(dir: string): Promise<boolean> {
  return (await fileSystemOf(dir)) === "memory";
}
