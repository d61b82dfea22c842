/**
 * The names in a data directory. No other file spells them, except etcd-guard-file.ts, which has etcd's.
 * DESIGN.md describes each entry.
 *
 * A member's state is what `member/snap` and `member/wal` hold, as in etcd, because operators and scripts
 * copy, move and empty those two. The database and the small files are in `member/snap/etclite`. The WAL is
 * where etcd has its own, in `member/wal` or `--wal-dir`. If etcd's WAL occupies that directory, etclite uses
 * the subdirectory `etclite` in it.
 */

import { lstat, stat } from "node:fs/promises";
import { dirname, isAbsolute, join, relative, resolve, sep } from "node:path";
import type { Config } from "../config/config.ts";
import { lockFileName } from "../runtime/files/dir-lock.ts";
import { exists, listIfExists, unlessMissing } from "../runtime/files/exists.ts";
import { holderFileName } from "../runtime/files/second-lock.ts";
import { hasSegmentMagic, segmentHeaderBytes } from "../storage/wal/format.ts";
import { brokenSuffix, parseSegmentName, temporarySuffix } from "../storage/wal/segment-name.ts";
import { readHead, snapDirIn, walDirIn } from "./etcd-guard-file.ts";

export interface DataPaths {
  /** Holds the small files, and the backend directories: `store` and, temporarily, `store.2`. */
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
 * An "identity" file describes the database and the WAL, and must not outlive them. Only "derived" entries
 * may be deleted. Whatever the layout does not list is "foreign".
 */
export type EntryKind = "database" | "WAL" | "identity" | "derived" | "quarantine" | "foreign";

export const layout = {
  database: ["store", "stores", "database"],
  secondDatabase: ["store.2", "stores", "database"],
  repaired: ["store.repaired", "stores", "database"],
  repairing: ["store.repair", "stores", "derived"],
  snapshots: ["snapshots", "stores", "derived"],
  stopSnapshot: ["snapshot.tmp", "stores", "derived"],
  spool: ["spool.tmp", "stores", "derived"],
  storeId: ["id", "stores", "identity"],
  walId: ["owner", "log", "identity"],
  bootstrapRecord: ["bootstrap.json", "stores", "identity"],
  historyState: ["history.json", "stores", "identity"],
  soloClaim: ["solo.json", "stores", "identity"],
  backupPosition: ["backup-position", "stores", "identity"],
  recoveryPoints: ["backup-recovery-points", "stores", "identity"],
  sharedLogMarker: ["shared-log.json", "stores", "identity"],
  forcing: ["forcing", "stores", "identity"],
  forced: ["forced", "stores", "derived"],
  killedRepairs: ["killed-repairs.json", "stores", "derived"],
  reserve: ["reserve", "any", "derived"],
  lock: [lockFileName, "any", "derived"],
  lockHolder: [holderFileName, "any", "derived"],
} as const satisfies Record<
  string,
  readonly [name: string, parent: keyof DataPaths | "any", kind: EntryKind]
>;

export const names = {
  ...(Object.fromEntries(Object.entries(layout).map(([key, [name]]) => [key, name])) as Record<
    keyof typeof layout,
    string
  >),
  fixtures: "fixtures",
  gitIgnore: ".gitignore",
  processes: "processes",
  repairRecord: "repair.json",
  rootPassword: "root-password",
};

/** A leader's snapshot is installed under the name that is not in use. */
export const databaseNames = [names.database, names.secondDatabase] as const;
/** Exists beside a database until that is complete. */
export const incompleteMarker = (databaseDir: string): string => `${databaseDir}.unfinished`;

/** The name prefix of the directories that hold the data which a member or a repair has replaced. */
export const quarantinePrefix = "lost-";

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

/** Returns etclite's subdirectory inside one of etcd's directories. */
export const etcliteSubdir = (dir: string): string => join(dir, "etclite");

/** Return `DataPaths.stores`. */
export const storesDirIn = (member: string): string => etcliteSubdir(snapDirIn(member));
export const storesDirOf = (dataDir: string): string => storesDirIn(memberDirOf(resolve(dataDir)));

export const dirsOf = ({ dataDir, walDir }: Pick<Config, "dataDir" | "walDir">): MemberDirs => ({
  dataDir: resolve(dataDir),
  walDir: walDir === "" ? undefined : resolve(walDir),
});

/** Returns the path of the WAL directory relative to `member`, or undefined if `--wal-dir` is outside it. */
export function walPathInMember({ dataDir, walDir }: MemberDirs): string | undefined {
  const member = memberDirOf(dataDir);
  const path = relative(member, walDir ?? walDirIn(member));
  const isOutside = isAbsolute(path) || path.split(sep)[0] === "..";
  return isOutside ? undefined : path;
}

/** The directories that may be on a disk of their own, starting with those that always have data. */
export function mountableDirsOf({ dataDir, walDir }: MemberDirs): string[] {
  const member = memberDirOf(dataDir);
  return [member, walDir ?? walDirIn(member), snapDirIn(member)];
}

/**
 * Classifies the entry `name` of `dir`. The directories that hold the database and the WAL are derived, apart
 * from their entries.
 */
export function kindOf(parents: DataPaths, dir: string, name: string): EntryKind {
  const isIn = (parent: keyof DataPaths | "any") => parent === "any" || parents[parent] === dir;
  const row = Object.values(layout).find(([known, parent]) => known === name && isIn(parent));
  if (row !== undefined) return row[2];

  if (name.startsWith(quarantinePrefix)) return "quarantine";

  const isParent = [parents.log, parents.stores, dirname(parents.stores)].includes(join(dir, name));
  const isMarker = databaseNames.map(incompleteMarker).includes(name);
  if (isParent || isMarker) return "derived";

  const isSegment = parseSegmentName(name.replace(temporarySuffix, "")) !== undefined;
  const isWalFile = isSegment || name.endsWith(brokenSuffix);
  return isWalFile && dir === parents.log ? "WAL" : "foreign";
}

/**
 * `walDir` is the value of `--wal-dir`, if set.
 * @throws Error with a remedy if the directory has another layout.
 */
export async function resolveDataPaths(dataDir: string, walDir: string | undefined): Promise<DataPaths> {
  const member = memberDirOf(dataDir);
  await rejectOtherLayout(member);
  return { stores: storesDirIn(member), log: await resolveWalDir(member, walDir) };
}

async function resolveWalDir(member: string, walDir: string | undefined): Promise<string> {
  const dir = walDir ?? walDirIn(member);
  if (await exists(etcliteSubdir(dir))) return etcliteSubdir(dir);
  if (walDir !== undefined) return walDir;
  return (await hasEtcdWal(dir)) ? etcliteSubdir(dir) : dir;
}

/**
 * State that is directly in `member` would be overlooked, and the member would start empty or recover without
 * it.
 */
async function rejectOtherLayout(member: string): Promise<void> {
  const files = await listIfExists(member);
  const misplaced = Object.values(layout)
    .filter(([name, parent, kind]) => parent === "stores" && kind !== "derived" && files.includes(name))
    .map(([name]) => name);
  if (misplaced.length === 0) return;

  throw new Error(
    `${member} has an unsupported layout, with ${misplaced.join(", ")} directly in it: stop its server, and move ` +
      `everything except snap, wal and lock into ${storesDirIn(member)}`,
  );
}

/**
 * Whether `dir` has segments, and no sign that etclite wrote them. Both servers give their segments the same
 * names.
 */
export async function hasEtcdWal(dir: string): Promise<boolean> {
  const files = await listIfExists(dir);
  const segments = files.filter((name) => parseSegmentName(name) !== undefined);
  if (segments.length === 0 || files.includes(names.walId)) return false;

  for (const name of segments) {
    // A running server may have removed the segment.
    const head = await unlessMissing(readHead(join(dir, name), segmentHeaderBytes));
    if (head !== undefined && hasSegmentMagic(head)) return false;
  }
  return true;
}

/** Returns true if `dir` is a symlink or is on a different device than its parent. */
export async function isSeparateDisk(dir: string): Promise<boolean> {
  const found = await unlessMissing(lstat(dir));
  if (found === undefined) return false;
  if (found.isSymbolicLink()) return true;

  const parent = await stat(dirname(dir));
  return found.dev !== parent.dev;
}
