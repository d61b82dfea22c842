/**
 * The names in a data directory. No other file spells them, except etcd-guard-file.ts, which has etcd's.
 * DESIGN.md describes each entry.
 *
 * The defaults are `member/store` and `member/log`. If etcd's database (`member/snap`) or WAL (`member/wal`,
 * `--wal-dir`) is on a dedicated disk through a mount point or symlink, etclite uses that disk too, in an
 * `etclite` subdirectory. Existing data stays where it is, even if mount points change later.
 */

import { lstat, stat } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import type { Config } from "../../config/config.ts";
import { lockFileName } from "../../lib/runtime/dir-lock.ts";
import { exists } from "../../lib/runtime/exists.ts";
import { brokenSuffix, parseSegmentName, temporarySuffix } from "../../storage/wal/segment-name.ts";
import { etcdWalIn, snapDirIn } from "./etcd-guard-file.ts";

export interface DataPaths {
  /** The parent of the backend directories: `store` and, temporarily, `store.2`. */
  readonly stores: string;
  /** The WAL directory. */
  readonly log: string;
}

export interface MemberDirs {
  readonly dataDir: string;
  /** Undefined: the WAL is inside the data directory. */
  readonly walDir: string | undefined;
}

/**
 * An "identity" file describes the database and the WAL, and must not outlive them. Only "derived" entries may be deleted. Whatever
 * the layout does not list is "foreign".
 */
export type EntryKind = "database" | "WAL" | "identity" | "derived" | "quarantine" | "foreign";

type Parents = DataPaths & { readonly member: string };

export const layout = {
  database: ["store", "stores", "database"],
  secondDatabase: ["store.2", "stores", "database"],
  repaired: ["store.repaired", "stores", "database"],
  repairing: ["store.repair", "stores", "derived"],
  snapshots: ["snapshots", "stores", "derived"],
  spool: ["spool.tmp", "stores", "derived"],
  // The two names differ because `--wal-dir` may name the `member` directory.
  storeId: ["id", "stores", "identity"],
  walId: ["owner", "log", "identity"],
  bootstrapRecord: ["bootstrap.json", "member", "identity"],
  historyState: ["history.json", "member", "identity"],
  soloClaim: ["solo.json", "member", "identity"],
  checkpoint: ["backup-checkpoint", "member", "identity"],
  recoveryPoints: ["backup-moments", "member", "identity"],
  sharedLogMarker: ["shared-log.json", "member", "identity"],
  forcing: ["forcing", "member", "identity"],
  forced: ["forced", "member", "derived"],
  reserve: ["reserve", "any", "derived"],
  lock: [lockFileName, "any", "derived"],
} as const satisfies Record<string, readonly [name: string, parent: keyof Parents | "any", kind: EntryKind]>;

export const names = {
  ...(Object.fromEntries(Object.entries(layout).map(([key, [name]]) => [key, name])) as Record<
    keyof typeof layout,
    string
  >),
  wal: "log",
  fixtures: "fixtures",
  rootPassword: "root-password",
};

/** A leader's snapshot is installed under the name that is not in use. */
export const databaseNames = [names.database, names.secondDatabase] as const;
/** Exists beside a database until that is complete. */
export const incompleteMarker = (databaseDir: string): string => `${databaseDir}.unfinished`;

/** Name prefixes of the directories that hold the data which a member has replaced, and which a repair has replaced. */
export const [quarantinePrefix, repairQuarantinePrefix] = ["lost-", "corrupt-"];

/** Each operation builds its output in one of these, beside `member`. */
export const stagingNames = {
  restore: "member.restoring",
  "automatic restore": "member.auto-restoring",
  import: "member.importing",
  export: "member.exporting",
} as const;
export type Operation = keyof typeof stagingNames;

export const stagingDirOf = (dataDir: string, operation: Operation): string =>
  join(dataDir, stagingNames[operation]);
export const memberDirOf = (dataDir: string): string => join(dataDir, "member");
export const fixturesDirOf = ({ dataDir }: Pick<Config, "dataDir">): string =>
  join(resolve(dataDir), names.fixtures);

export const dirsOf = ({ dataDir, walDir }: Pick<Config, "dataDir" | "walDir">): MemberDirs => ({
  dataDir: resolve(dataDir),
  walDir: walDir === "" ? undefined : resolve(walDir),
});

/** The directories that may be on a disk of their own, starting with those that always have data. */
export function mountableDirsOf({ dataDir, walDir }: MemberDirs): string[] {
  const member = memberDirOf(dataDir);
  const walDirs = walDir === undefined ? [join(member, names.wal), etcdWalIn(member)] : [walDir];
  return [member, ...walDirs, snapDirIn(member)];
}

/** Classifies the entry `name` of `dir`, which is one of `parents`. The WAL's directory is derived, apart from its entries. */
export function kindOf(parents: Parents, dir: string, name: string): EntryKind {
  const row = Object.values(layout).find(
    ([known, parent]) => known === name && (parent === "any" || parents[parent] === dir),
  );
  if (row !== undefined) return row[2];
  if (name.startsWith(quarantinePrefix) || name.startsWith(repairQuarantinePrefix)) return "quarantine";
  if (join(dir, name) === parents.log || databaseNames.map(incompleteMarker).includes(name)) return "derived";
  const isWal =
    parseSegmentName(name.replace(temporarySuffix, "")) !== undefined || name.endsWith(brokenSuffix);
  return isWal && dir === parents.log ? "WAL" : "foreign";
}

/** Returns etclite's subdirectory inside one of etcd's directories. */
export const etcliteSubdir = (dir: string): string => join(dir, "etclite");

/** `walDir` is the value of `--wal-dir`, if set. */
export async function resolveDataPaths(dataDir: string, walDir: string | undefined): Promise<DataPaths> {
  const member = memberDirOf(dataDir);
  const [database, log] = [snapDirIn(member), etcdWalIn(member)];
  const found = await Promise.all(
    [...databaseNames, names.repaired].map((name) => exists(join(member, name))),
  );
  const isHere = found.includes(true);
  return {
    stores: (await usesSubdir(database, isHere)) ? etcliteSubdir(database) : member,
    log: await resolveWalDir(walDir, log, join(member, names.wal)),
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
