/** Temporary directories for commands that put a copy of all data there. */
import { mkdtempSync, rmSync } from "node:fs";
import { statfs } from "node:fs/promises";

const signals = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

/** Runs `body` in a new private directory whose path starts with `prefix`. It is removed afterwards, and when a signal ends the process. */
export async function withTemporaryDir<T>(prefix: string, body: (dir: string) => Promise<T>): Promise<T> {
  // The handlers come first, so that no signal finds the directory without them.
  let dir: string | undefined;
  const remove = () => {
    if (dir !== undefined) rmSync(dir, { recursive: true, force: true, maxRetries: 3 });
    for (const signal of signals) process.off(signal, interrupt);
  };
  const interrupt = (signal: NodeJS.Signals) => {
    remove();
    process.kill(process.pid, signal);
  };
  for (const signal of signals) process.on(signal, interrupt);

  try {
    dir = mkdtempSync(prefix);
    return await body(dir);
  } finally {
    remove();
  }
}

/** TMPFS_MAGIC and RAMFS_MAGIC of Linux's statfs(2). */
const memoryTypes: readonly number[] = [0x01021994, 0x858458f6];

/** Whether the files in `dir` occupy memory instead of a disk. Always false except on Linux. */
export async function isInMemory(dir: string): Promise<boolean> {
  const { type } = await statfs(dir);
  return process.platform === "linux" && memoryTypes.includes(type >>> 0);
}
