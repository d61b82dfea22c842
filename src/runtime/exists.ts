import { access } from "node:fs/promises";
import { dirname, resolve } from "node:path";

/** Whether there is a file or folder of that name. */
export async function exists(path: string): Promise<boolean> {
  try {
    await access(path);
    return true;
  } catch {
    return false;
  }
}

/** The folder itself, or the first one above it that is there. */
export async function existingDir(dir: string): Promise<string> {
  return (await exists(dir)) ? dir : existingDir(dirname(resolve(dir)));
}
