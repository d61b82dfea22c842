/**
 * Who runs a command as root on the data folder of a service must not keep the service out of it afterwards: what root makes there
 * belongs to the folder's owner. Where root may not give files away, they stay root's.
 */
import { fchownSync, lchownSync, lstatSync, readdirSync, statSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import type { Disk } from "../lib/disk.ts";
import { nodeDisk } from "./disk.ts";
import { existingDir } from "./exists.ts";

/** What mkfs puts at the top of a disk. */
const filesOfDisk = "lost+found";

interface Owner {
  readonly uid: number;
  readonly gid: number;
}

/** Undefined if there is nobody to give anything to. */
function otherOwner(dir: string): Owner | undefined {
  if (process.geteuid?.() !== 0) return undefined;
  const { uid, gid } = statSync(dir);
  return uid === 0 ? undefined : { uid, gid };
}

/** Gives a new file, open as `descriptor`, to the owner of `dir`. */
export function giveFileToOwner(dir: string, descriptor: number): void {
  const owner = otherOwner(dir);
  if (owner !== undefined) unlessForbidden(() => fchownSync(descriptor, owner.uid, owner.gid));
}

/** Transfers what root owns at `path`, including the contents of a directory by default, to the owner of `dir`. */
export function giveTreeToOwner(dir: string, path: string, { recursive = true } = {}): void {
  const owner = otherOwner(dir);
  if (owner !== undefined) unlessForbidden(() => give(path, owner, recursive));
}

/**
 * Creates `dir` and its missing parents. They belong to the owner of the closest directory that already exists.
 * @param child A subdirectory to create in the same step, before any fsync. It stays the caller's.
 */
export async function makeDirForOwner(dir: string, child = ""): Promise<void> {
  const existing = resolve(await existingDir(dir));
  await nodeDisk.makeDir(join(dir, child));
  for (let created = resolve(dir); created !== existing; created = dirname(created)) {
    giveTreeToOwner(existing, created, { recursive: false });
  }
}

/** The disk, for writing in `dir`: its owner gets each file that is made. */
export function diskForOwner(dir: string): Disk {
  return {
    ...nodeDisk,
    open: async (path, mode) => {
      const file = await nodeDisk.open(path, mode);
      if (mode === "create") giveTreeToOwner(dir, path);
      return file;
    },
  };
}

/** From the inside out: as long as a folder is root's nobody can exchange what is in it. */
function give(path: string, owner: Owner, recursive = true): void {
  const found = lstatSync(path);
  if (recursive && found.isDirectory()) {
    for (const name of readdirSync(path)) if (name !== filesOfDisk) give(join(path, name), owner);
  }
  if (found.uid === 0) lchownSync(path, owner.uid, owner.gid);
}

function unlessForbidden(change: () => void): void {
  try {
    change();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EPERM") throw error;
  }
}
