import { access } from "node:fs/promises";
import { dirname, resolve } from "node:path";

/** Whether a file or directory exists at `path`. Rejects on EIO, which does not show that it is missing. */
export async function exists(path: string): Promise<boolean> {
  try {
    await access(path);
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EIO") throw error;
    return false;
  }
}

/** Returns `dir` if it exists, otherwise its closest existing ancestor. */
export async function existingDir(dir: string): Promise<string> {
  return (await exists(dir)) ? dir : existingDir(dirname(resolve(dir)));
}
