/**
 * Recognizes the paths that cannot be written by a rename. The rename would replace a pipe, a device or a
 * link such as /dev/stdout, and its reader would get nothing.
 */
import { readlink, realpath, stat } from "node:fs/promises";
import { dirname, resolve } from "node:path";

/** The directories whose entries are devices or open descriptors. Files in /dev/shm are ordinary. */
const streamDirs = /^\/(dev(\/fd)?|proc\/\d+(\/task\/\d+)?\/fd)$/;
/** Linux's limit, which also ends a cycle. */
const linksMax = 40;

/**
 * Whether `path` is "-", or leads to a pipe, a socket, a device or an open descriptor. A path that cannot be
 * examined is none of them, because opening it reports why.
 */
export async function isStreamPath(path: string): Promise<boolean> {
  if (path === "-") return true;

  const found = await stat(path).catch(() => undefined);
  if (found?.isDirectory()) return false;
  if (found?.isFile() === false) return true;

  // A descriptor looks like a regular file if the shell has redirected it to one.
  return leadsIntoStreamDir(path, linksMax);
}

async function leadsIntoStreamDir(path: string, linksLeft: number): Promise<boolean> {
  const dir = await realpath(dirname(path)).catch(() => dirname(path));
  if (streamDirs.test(dir)) return true;

  const target = await readlink(path).catch(() => undefined);
  if (target === undefined || linksLeft === 0) return false;
  return leadsIntoStreamDir(resolve(dir, target), linksLeft - 1);
}

/** @throws Error if `path` is a stream. `content` names what was to be written, such as "a snapshot". */
export async function rejectStreamPath(path: string, content: string): Promise<void> {
  if (!(await isStreamPath(path))) return;
  throw new Error(`cannot write ${content} to ${path}, which is a stream or a device: name a regular file`);
}
