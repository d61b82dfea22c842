/**
 * Functions of `node:fs/promises` for files in a data directory. Each rejects with DirReplacedError if that
 * was replaced (dir-claim.ts).
 */
import {
  appendFile as plainAppendFile,
  open as plainOpen,
  rename as plainRename,
  rm as plainRm,
  truncate as plainTruncate,
  writeFile as plainWriteFile,
} from "node:fs/promises";
import { claimOf } from "./dir-claim.ts";
import { setFileTimes } from "./file-times.ts";

/** Returns `use`, preceded by a check of the claim that covers its first argument. */
export function claimed<Rest extends unknown[], Result>(
  use: (path: string, ...rest: Rest) => Promise<Result>,
): (path: string, ...rest: Rest) => Promise<Result> {
  return async (path, ...rest) => {
    await claimOf(path)?.check();
    return use(path, ...rest);
  };
}

export const appendFile = claimed(plainAppendFile);
export const open = claimed(plainOpen);
export const rename = claimed(plainRename);
export const rm = claimed(plainRm);
export const truncate = claimed(plainTruncate);
export const utimes = claimed(setFileTimes);
export const writeFile = claimed(plainWriteFile);
