/**
 * Decides who may read a backup in a directory. It is private to its user, unless the operator has set up the
 * directory for a group, so that members with other user IDs can continue and expire it.
 */
import type { Stats } from "node:fs";
import { lstat, readdir, stat } from "node:fs/promises";
import { join } from "node:path";
import { unlessMissing } from "../runtime/files/exists.ts";
import { isTimelineId } from "./names.ts";

export interface Owned {
  stat(): Promise<{ readonly uid: number; readonly gid: number }>;
  chown(uid: number, gid: number): Promise<void>;
  chmod(mode: number): Promise<void>;
}

const isGroupWritable = ({ mode }: Stats): boolean => process.platform !== "win32" && (mode & 0o020) !== 0;
const isPublic = ({ mode }: Stats): boolean => (mode & 0o007) !== 0;
const isPublicTemporary = ({ mode }: Stats): boolean => (mode & 0o1002) === 0o1002;

/**
 * Resolves with the ID of the group that gets the new entries of `dir`, or with undefined if they are
 * private. The group of a public directory, such as a share with the mode 0777, often has every user of the
 * host. It gets them only if it already has a timeline there, which other members may depend on.
 */
export async function sharingGroupOf(dir: string): Promise<number | undefined> {
  const found = await stat(dir);
  if (!isGroupWritable(found) || isPublicTemporary(found)) return undefined;

  const isShared = !isPublic(found) || (await hasSharedTimeline(dir, found.gid));
  return isShared ? found.gid : undefined;
}

async function hasSharedTimeline(dir: string, groupId: number): Promise<boolean> {
  // A directory may be writable but not listable.
  const names = await readdir(dir).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== "EACCES") throw error;
    return [];
  });

  for (const name of names.filter(isTimelineId)) {
    const timeline = await unlessMissing(lstat(join(dir, name)));
    if (timeline?.isDirectory() && isGroupWritable(timeline) && timeline.gid === groupId) return true;
  }
  return false;
}

/** Gives `file` to the group with `mode`, whatever the umask is. Without a group, it stays private. */
export async function shareWithGroup(file: Owned, groupId: number | undefined, mode: number): Promise<void> {
  if (groupId === undefined) return;

  try {
    const own = await file.stat();
    if (own.gid !== groupId) await file.chown(own.uid, groupId);
    // systemd's RestrictSUIDSGID forbids the setgid bit, which is only a convenience here.
    await file.chmod(mode).catch(() => file.chmod(mode & 0o777));
  } catch {
    // This user is not in that group, or the mount fixes owners and modes. The path stays as it was created.
  }
}

/** Explains a denied access in `dir`, if its backup is private only because `dir` is public. */
export async function sharingAdviceFor(dir: string): Promise<string | undefined> {
  const found = await stat(dir);
  const isWithheld = isGroupWritable(found) && (await sharingGroupOf(dir)) === undefined;
  if (!isWithheld) return undefined;

  return `a backup in a public directory is private to its user; to share it with the directory's group, run chgrp -R ${found.gid} and chmod -R g+rwX,o= on ${dir}`;
}
