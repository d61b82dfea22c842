/**
 * File ownership for commands that root runs on a service's data directory. New files are transferred to the
 * directory's owner, so that the service can still access them. If chown is not permitted, they remain owned
 * by root.
 */
import { fchownSync, lchownSync, lstatSync, mkdirSync, readdirSync, statSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import type { Disk } from "../../lib/disk.ts";
import { nodeDisk } from "../disk/disk.ts";
import { existingDir } from "./exists.ts";

/** Created by mkfs at the root of a file system, and left unchanged. */
const lostAndFound = "lost+found";

interface Owner {
  readonly uid: number;
  readonly gid: number;
}

/** Returns the owner of `dir` if this process runs as root and the owner is a different user. */
function otherOwner(dir: string): Owner | undefined {
  if (process.geteuid?.() !== 0) return undefined;
  const { uid, gid } = statSync(dir);
  return uid === 0 ? undefined : { uid, gid };
}

/** Transfers a new file, open as `descriptor`, to the owner of `dir`. */
export function chownFileToDirOwner(dir: string, descriptor: number): void {
  const owner = otherOwner(dir);
  if (owner !== undefined) ignoreEperm(() => fchownSync(descriptor, owner.uid, owner.gid));
}

/** Transfers the root-owned files at `path` to the owner of `dir`, recursively by default. */
export function chownTreeToDirOwner(dir: string, path: string, { recursive = true } = {}): void {
  const owner = otherOwner(dir);
  if (owner !== undefined) ignoreEperm(() => chownTree(path, owner, recursive));
}

/**
 * Creates `dir` and its missing parents, and transfers them to the owner of the closest existing ancestor.
 * @param child A subdirectory to create in the same step, before any fsync. Its owner is not changed.
 */
export async function makeDirForOwner(dir: string, child = ""): Promise<void> {
  const existing = resolve(await existingDir(dir));
  await nodeDisk.makeDir(join(dir, child));
  for (let created = resolve(dir); created !== existing; created = dirname(created)) {
    chownTreeToDirOwner(existing, created, { recursive: false });
  }
}

/**
 * Creates a private directory unless it exists, and transfers it to the owner of its parent. A power failure
 * may undo that, so it suits only files that describe running processes.
 */
export function makeUnsyncedDir(dir: string): void {
  try {
    mkdirSync(dir, { mode: 0o700 });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EEXIST") return;
    throw error;
  }
  chownTreeToDirOwner(dirname(dir), dir, { recursive: false });
}

/** Returns a `Disk` that transfers each file it creates to the owner of `dir`. */
export function diskForOwner(dir: string): Disk {
  return {
    ...nodeDisk,
    open: async (path, mode) => {
      const file = await nodeDisk.open(path, mode);
      if (mode === "create") chownTreeToDirOwner(dir, path);
      return file;
    },
  };
}

/**
 * Changes the owner of a directory's entries before that of the directory: while root owns it, no other user
 * can replace its entries.
 */
function chownTree(path: string, owner: Owner, recursive = true): void {
  const found = lstatSync(path);
  if (recursive && found.isDirectory()) {
    for (const name of readdirSync(path)) if (name !== lostAndFound) chownTree(join(path, name), owner);
  }
  if (found.uid === 0) lchownSync(path, owner.uid, owner.gid);
}

function ignoreEperm(change: () => void): void {
  try {
    change();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EPERM") throw error;
  }
}
