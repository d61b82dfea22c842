/**
 * Tells a missing file from a failed call. A caller that took EIO, ESTALE or EACCES for "missing" would go on
 * to delete, replace or create data.
 */
import { accessSync } from "node:fs";
import { access, readdir } from "node:fs/promises";
import { dirname, resolve } from "node:path";

/** Whether an error of `node:fs` shows that nothing exists at its path. */
export function isMissing(error: unknown): boolean {
  const { code } = error as NodeJS.ErrnoException;
  return code === "ENOENT" || code === "ENOTDIR";
}

/** Resolves with the result of `call`, or with undefined if its path is missing. Other errors pass. */
export async function unlessMissing<T>(call: Promise<T>): Promise<T | undefined> {
  try {
    return await call;
  } catch (error) {
    if (isMissing(error)) return undefined;
    throw error;
  }
}

/** Whether a file or directory exists at `path`. @throws the system's error if that is unknown. */
export async function exists(path: string): Promise<boolean> {
  const isFound = await unlessMissing(access(path).then(() => true));
  return isFound ?? false;
}

/** Like `exists`, but blocks the thread. `existsSync` returns false after any error. */
export function existsBlocking(path: string): boolean {
  try {
    accessSync(path);
    return true;
  } catch (error) {
    if (isMissing(error)) return false;
    throw error;
  }
}

/** Lists a directory in unspecified order. A missing one is empty. @throws the system's other errors. */
export async function listIfExists(dir: string): Promise<string[]> {
  return (await unlessMissing(readdir(dir))) ?? [];
}

/** Returns `dir` if it exists, otherwise its closest existing ancestor. */
export async function existingDir(dir: string): Promise<string> {
  return (await exists(dir)) ? dir : existingDir(dirname(resolve(dir)));
}
