/**
 * Sets the times of a file without opening it. Deno's `utimes` opens and closes the file, which releases the
 * process's POSIX locks on it. `lutimes` does not, but it does not follow a link either.
 */
import { lutimesSync, realpathSync } from "node:fs";
import { lutimes, realpath } from "node:fs/promises";

export async function setFileTimes(path: string, atime: Date, mtime: Date): Promise<void> {
  await lutimes(await realpath(path), atime, mtime);
}

export function setFileTimesBlocking(path: string, atime: Date, mtime: Date): void {
  lutimesSync(realpathSync(path), atime, mtime);
}
