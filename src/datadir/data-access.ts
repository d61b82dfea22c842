/** Checks at startup that the data directory can be created and written. Error texts match etcd's. */
import { access, constants, stat } from "node:fs/promises";
import { join } from "node:path";
import type { Config } from "../config/config.ts";
import type { Logger } from "../lib/logger.ts";
import { writeFile } from "../runtime/disk/claimed-files.ts";
import { makeDir } from "../runtime/disk/disk.ts";
import { describeAccessError } from "../runtime/files/access-error.ts";
import { requireDisks } from "../runtime/files/mounts.ts";
import { dirsOf, mountableDirsOf, names } from "./layout.ts";

/** Owner-only access, as in etcd. */
const dirMode = 0o700;

/**
 * Creates the data directory if it does not exist.
 * @throws MissingDiskError, or as `ensureAccessibleDir` does.
 */
export async function ensureDataDir(config: Config, logger: Logger): Promise<void> {
  const dirs = dirsOf(config);
  await requireDisks(mountableDirsOf(dirs));

  const isCreated = await ensureAccessibleDir("data", dirs.dataDir, logger);
  if (isCreated && config.library !== undefined) await hideFromGit(dirs.dataDir);
}

/** Also stops the build tools that read every file of a project. The server does not need this file. */
const hideFromGit = (dir: string): Promise<void> =>
  writeFile(join(dir, names.gitIgnore), "*\n").catch(() => {});

/**
 * Creates the directory if it does not exist, and returns whether it did so.
 * @throws Error naming the operation that failed and the path.
 */
export async function ensureAccessibleDir(
  what: "data" | "member",
  dir: string,
  logger: Logger,
): Promise<boolean> {
  const accessError = (operation: string, path: string, cause: unknown) =>
    new Error(`cannot access ${what} directory: ${operation} ${path}: ${describeAccessError(cause, path)}`, {
      cause,
    });
  const found = await stat(dir).catch(() => undefined);
  if (found && !found.isDirectory()) throw accessError("open", dir, { code: "ENOTDIR" });

  const onUnsynced = (error: Error) =>
    logger.at("datadir").warn("failed to sync the parent of a directory", { dir, error: error.message });
  await makeDir(dir, onUnsynced).catch((cause) => {
    throw accessError("mkdir", dir, cause);
  });
  await access(dir, constants.W_OK | constants.X_OK).catch((cause) => {
    throw accessError("open", dir, cause);
  });
  if (found) warnOnPermissions(dir, found.mode, logger);
  return found === undefined;
}

/** Warns if the mode is not 0700. Skipped on Windows, which has no POSIX permissions. */
function warnOnPermissions(dir: string, mode: number, logger: Logger): void {
  const permissions = mode & 0o777;
  if (process.platform === "win32" || permissions === dirMode) return;
  logger.at("datadir").warn("check file permission", {
    error:
      `directory "${dir}" exist, but the permission is "${symbolic(permissions)}". ` +
      'The recommended permission is "-rwx------" to prevent possible unprivileged access to the data',
  });
}

const symbolic = (mode: number): string =>
  `d${[6, 3, 0].map((shift) => [4, 2, 1].map((bit, at) => ((mode >> shift) & bit ? "rwx"[at] : "-")).join("")).join("")}`;
