/**
 * Resolves the paths inside a member's data directory.
 *
 * The defaults are `member/store` and `member/log`. If etcd's database (`member/snap`) or WAL (`member/wal`,
 * `--wal-dir`) is on a dedicated disk through a mount point or symlink, etclite uses that disk too, in an
 * `etclite` subdirectory. Existing data stays where it is, even if mount points change later.
 */
import { lstat, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import { exists } from "../../runtime/exists.ts";

export interface DataPlaces {
  /** The parent of the backend directories: `store` and, temporarily, `store.2`. */
  readonly stores: string;
  /** The WAL directory. */
  readonly log: string;
}

/** Returns etclite's subdirectory inside one of etcd's directories. */
export const amongEtcds = (dir: string): string => join(dir, "etclite");

/** `walDir` is the value of `--wal-dir`, if set. */
export async function placesIn(dataDir: string, walDir: string | undefined): Promise<DataPlaces> {
  const member = join(dataDir, "member");
  const [database, log] = [join(member, "snap"), join(member, "wal")];
  const isHere = (await exists(join(member, "store"))) || (await exists(join(member, "store.2")));
  return {
    stores: (await isOurs(database, isHere)) ? amongEtcds(database) : member,
    log: await logIn(walDir, log, join(member, "log")),
  };
}

async function logIn(walDir: string | undefined, etcds: string, usual: string): Promise<string> {
  if (walDir !== undefined) return (await exists(amongEtcds(walDir))) ? amongEtcds(walDir) : walDir;
  return (await isOurs(etcds, await exists(usual))) ? amongEtcds(etcds) : usual;
}

/**
 * Returns true if etclite's data is, or will be, inside `etcdDir`. `isElsewhere` means that it already exists
 * at the default path.
 */
async function isOurs(etcds: string, isElsewhere: boolean): Promise<boolean> {
  return (await exists(amongEtcds(etcds))) || (!isElsewhere && (await isApart(etcds)));
}

/** Returns true if `dir` is a symlink or is on a different device than its parent. */
async function isApart(dir: string): Promise<boolean> {
  const found = await lstat(dir).catch(() => undefined);
  if (found === undefined) return false;
  return found.isSymbolicLink() || found.dev !== (await stat(dirname(dir))).dev;
}
