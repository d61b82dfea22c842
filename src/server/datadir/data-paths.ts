/**
 * Resolves the paths inside a member's data directory.
 *
 * The defaults are `member/store` and `member/log`. If etcd's database (`member/snap`) or WAL (`member/wal`,
 * `--wal-dir`) is on a dedicated disk through a mount point or symlink, etclite uses that disk too, in an
 * `etclite` subdirectory. Existing data stays where it is, even if mount points change later.
 */
import { lstat, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import { exists } from "../../lib/runtime/exists.ts";

export interface DataPaths {
  /** The parent of the backend directories: `store` and, temporarily, `store.2`. */
  readonly stores: string;
  /** The WAL directory. */
  readonly log: string;
}

/** Name prefix of the directories that hold quarantined data. */
export const quarantinePrefix = "lost-";

/** Returns etclite's subdirectory inside one of etcd's directories. */
export const etcliteSubdir = (dir: string): string => join(dir, "etclite");

/** `walDir` is the value of `--wal-dir`, if set. */
export async function resolveDataPaths(dataDir: string, walDir: string | undefined): Promise<DataPaths> {
  const member = join(dataDir, "member");
  const [database, log] = [join(member, "snap"), join(member, "wal")];
  const isHere = (await exists(join(member, "store"))) || (await exists(join(member, "store.2")));
  return {
    stores: (await usesSubdir(database, isHere)) ? etcliteSubdir(database) : member,
    log: await resolveWalDir(walDir, log, join(member, "log")),
  };
}

async function resolveWalDir(
  walDir: string | undefined,
  etcdDir: string,
  defaultDir: string,
): Promise<string> {
  if (walDir !== undefined) return (await exists(etcliteSubdir(walDir))) ? etcliteSubdir(walDir) : walDir;
  return (await usesSubdir(etcdDir, await exists(defaultDir))) ? etcliteSubdir(etcdDir) : defaultDir;
}

/**
 * Returns true if etclite's data is, or will be, inside `etcdDir`. `isElsewhere` means that it already exists
 * at the default path.
 */
async function usesSubdir(etcdDir: string, isElsewhere: boolean): Promise<boolean> {
  return (await exists(etcliteSubdir(etcdDir))) || (!isElsewhere && (await isSeparateDisk(etcdDir)));
}

/** Returns true if `dir` is a symlink or is on a different device than its parent. */
export async function isSeparateDisk(dir: string): Promise<boolean> {
  const found = await lstat(dir).catch(() => undefined);
  if (found === undefined) return false;
  return found.isSymbolicLink() || found.dev !== (await stat(dirname(dir))).dev;
}
