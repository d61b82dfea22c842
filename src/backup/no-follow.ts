/**
 * Opens the entries of a directory that others can write to. All functions reject with the errors of
 * `node:fs`, ELOOP for a link.
 */
import { constants, existsSync } from "node:fs";
import { type FileHandle, lstat, open } from "node:fs/promises";

/**
 * `node:fs` has no `openat`, but a path through /proc has the same effect. Elsewhere a link can appear
 * between a check and a use.
 */
const canPin = process.platform === "linux" && !("deno" in process.versions) && existsSync("/proc/self/fd");

export interface OpenDir {
  /** Leads to the directory that was opened, also after its name has been replaced. */
  readonly path: string;
  close(): Promise<void>;
}

async function rejectLink(path: string): Promise<void> {
  if (!(await lstat(path)).isSymbolicLink()) return;
  const message = `${path} is a symbolic link, which a backup does not follow: remove it, or move its files there`;
  throw Object.assign(new Error(message), { code: "ELOOP" });
}

/** Opens `path` for reading. Does not wait for the writer of a FIFO. */
export async function openNoFollow(path: string, flags = 0): Promise<FileHandle> {
  if (!canPin) await rejectLink(path);
  try {
    return await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK | flags);
  } catch (error) {
    await rejectLink(path);
    throw error;
  }
}

export const unpinned = (path: string): OpenDir => ({ path, close: async () => {} });

export async function openDirNoFollow(path: string): Promise<OpenDir> {
  if (!canPin) return rejectLink(path).then(() => unpinned(path));
  const handle = await openNoFollow(path, constants.O_DIRECTORY);
  return { path: `/proc/self/fd/${handle.fd}/.`, close: () => handle.close() };
}

/** Removes the part of an `OpenDir`'s path that means nothing to an operator. */
export const withoutPins = (message: string): string => message.replace(/\/proc\/self\/fd\/\d+\//g, "");
