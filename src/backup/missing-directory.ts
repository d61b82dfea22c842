/** Distinguishes a backup directory that is yet to be created from one whose drive is not mounted. */
import { readdir, stat } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname } from "node:path";
import type { Config } from "../config/config.ts";
import { existingDir, exists } from "../runtime/files/exists.ts";
import { isWithin, mountPointsOf, resolveLinks } from "../runtime/files/mounts.ts";

type Settings = Pick<Config, "backupTo" | "dataDir" | "recovery">;

/**
 * Returns why a member without data must not take the directory `backupTo` for a new backup, with the ways
 * out. Undefined if it exists, or may be created. Rejects with the system's error if that is unknown.
 */
export async function whyNotToCreate({ backupTo, dataDir, recovery }: Settings): Promise<string | undefined> {
  if (await exists(backupTo)) return undefined;

  const waysOut = "mount its file system, or create it for a new cluster";
  if (recovery !== "default") return `${backupTo} does not exist: ${waysOut}`;

  const ancestor = await existingDir(await resolveLinks(backupTo));
  if (!(await mayBeUnmounted(ancestor, dataDir))) return undefined;
  return `${backupTo} does not exist, and ${ancestor} is empty, like a mount point without its drive: ${waysOut}, with \`mkdir -p\``;
}

async function mayBeUnmounted(dir: string, dataDir: string): Promise<boolean> {
  // The data is on this file system, and a test's new directory is empty too.
  const holdsData = isWithin(await resolveLinks(dataDir), dir);
  const isTemporary = [dir, dirname(dir)].includes(await resolveLinks(tmpdir()));
  if (holdsData || isTemporary) return false;

  const names = await readdir(dir);
  return names.length === 0 && !(await isMountPoint(dir));
}

/** Only Linux has the table, and only the table shows a bind mount within one file system. */
async function isMountPoint(dir: string): Promise<boolean> {
  const [own, parent, listed] = await Promise.all([stat(dir), stat(dirname(dir)), mountPointsOf(dir)]);
  const isRoot = dirname(dir) === dir;
  return isRoot || own.dev !== parent.dev || listed.includes(dir);
}
