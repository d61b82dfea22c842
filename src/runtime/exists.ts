import { access } from "node:fs/promises";
import { dirname, resolve } from "node:path";

/** Whether a file or directory exists at `path`. */
export async function exists(path: string): Promise<boolean> {
  try {
    await access(path);
    return true;
  } catch {
    return false;
  }
}

/** Returns `dir` if it exists, otherwise its closest existing ancestor. */
export async function existingDir(dir: string): Promise<string> {
  return (await exists(dir)) ? dir : existingDir(dirname(resolve(dir)));
}
