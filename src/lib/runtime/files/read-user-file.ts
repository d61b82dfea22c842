/** Reads UTF-8 files. Unlike the errors of `readFile`, every error names the file. */
import { readFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { withPath } from "../../system-error.ts";

/** Rejects with `node:fs` errors. */
export function readText(path: string): Promise<string> {
  return readFile(path, "utf8").catch((error: unknown) => Promise.reject(withPath(error, path)));
}

/** Like `readText`, but blocks the thread. */
export function readTextBlocking(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch (error) {
    throw withPath(error, path);
  }
}
