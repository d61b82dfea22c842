/**
 * Prepares a backup target that is a directory. A member without data starts empty if it finds an empty one,
 * so one that may be on a drive that is not mounted is created only for a new cluster.
 */
import { isAbsolute } from "node:path";
import { DirectoryTarget, makeSharedDir } from "../../backup/directory-target.ts";
import { whyNotToCreate } from "../../backup/missing-directory.ts";
import { isTargetEmpty } from "../../backup/restore/automatic-restore.ts";
import type { Config } from "../../config/config.ts";
import { exists } from "../../runtime/files/exists.ts";
import { requireDisks, resolveLinks } from "../../runtime/files/mounts.ts";
import { describeCreated, makeServiceDir } from "./service-access.ts";

/**
 * - `"new cluster"`: the first `init`.
 * - `"restore"`: a rebuild from the token's backup, on a host without data.
 * - `"other target"`: a rebuild with `--backup-to`.
 * - `"member"`: any other command, whose cluster may have a backup.
 */
export type BackupUse = "new cluster" | "restore" | "other target" | "member";

/** A relative path depends on the server's working directory. */
const hasDirectory = ({ backupTo }: Config): boolean => isAbsolute(backupTo);

/** Changes nothing. @throws Error with the ways out if a rebuild would find nothing to restore. */
export async function checkBackupDir(config: Config, use: BackupUse): Promise<void> {
  if (use !== "restore" || !hasDirectory(config) || (await hasBackup(config))) return;

  throw new Error(
    `the token's cluster backs up to ${config.backupTo}, which has no backup: mount its file system, and try again. ` +
      "If the backup is elsewhere, pass that target as --backup-to. If it is lost, pass any directory, also this one, to start empty",
  );
}

/** Resolves with lines for the user. */
export async function createBackupDir(config: Config, use: BackupUse, isService: boolean): Promise<string[]> {
  const { backupTo } = config;
  if (!hasDirectory(config)) return [];

  const startsEmpty = `${backupTo} has no backup, so members without data start empty.`;
  if (await exists(backupTo))
    return use === "other target" && !(await hasBackup(config)) ? [startsEmpty] : [];

  const obstacle = await obstacleOf(config, use);
  if (obstacle !== undefined) return [`${obstacle}. Until then, a member without data may wait.`];

  // Only the service lacks the permission to create it with its first upload.
  if (use === "member" && !isService) return [];

  await requireDisks([backupTo]);
  const dir = await resolveLinks(backupTo);
  await (isService ? makeServiceDir(dir) : makeSharedDir(dir));

  const created = await describeCreated(dir);
  return use === "other target" ? [created, startsEmpty] : [created];
}

async function obstacleOf(config: Config, use: BackupUse): Promise<string | undefined> {
  if (use === "new cluster") return undefined;

  // The flag requests the directory, which `recovery` otherwise leaves to the operator.
  return whyNotToCreate(use === "other target" ? { ...config, recovery: "default" } : config);
}

const hasBackup = async ({ backupTo }: Config): Promise<boolean> =>
  !(await isTargetEmpty(new DirectoryTarget(backupTo)));
