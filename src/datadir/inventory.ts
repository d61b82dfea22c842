/**
 * Finds out what a data directory contains, without changing it. The server and the offline tools decide from
 * the result.
 */
import { readFile, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import { rejectUnknownState } from "../lib/state-file.ts";
import { isFileSystemCorrupt } from "../lib/system-error.ts";
import { UnknownFormatError } from "../lib/unknown-format-error.ts";
import type { BootstrapRecord } from "../replication/raft/auto/bootstrap-record.ts";
import { nodeDisk } from "../runtime/disk/disk.ts";
import { exists, listIfExists } from "../runtime/files/exists.ts";
import { readState } from "../runtime/files/read-state.ts";
import { hasLeftoverWal, originOf } from "../storage/backend/sqlite/check/leftover-wal.ts";
import { fileName as databaseFileName } from "../storage/backend/sqlite/format/schema.ts";
import { parseSegmentName, type SegmentName } from "../storage/wal/segment-name.ts";
import { readSegmentStart } from "../storage/wal/segment-reader.ts";
import { databaseIn, isBeingImported, isEtcdMember, loneOccupantOf, walDirIn } from "./etcd-guard-file.ts";
import {
  type DataPaths,
  databaseNames,
  type EntryKind,
  hasEtcdWal,
  incompleteMarker,
  kindOf,
  type MemberDirs,
  memberDirOf,
  names,
  type Operation,
  resolveDataPaths,
  stagingNames,
  walPathInMember,
} from "./layout.ts";
import { readBinding, type WalBinding } from "./wal-binding.ts";

export interface Entry {
  readonly path: string;
  readonly name: string;
  readonly kind: EntryKind;
}

/** A file or directory that is to be set aside. */
export interface Movable {
  readonly path: string;
  /** The parent of its quarantine, on the same disk. Default: its own parent. */
  readonly quarantineIn?: string;
}

interface Database {
  readonly dir: string;
  /** The total size of its files. */
  readonly bytes: number;
  /** False if SQLite's file is missing or empty. */
  readonly hasFile: boolean;
}

export interface Inventory extends DataPaths, WalBinding {
  readonly dataDir: string;
  readonly member: string;
  /** Everything directly in `member`, `member/snap`, `stores` and `log`. */
  readonly entries: readonly Entry[];
  /** Operations that are running, have failed or were interrupted. */
  readonly operations: readonly Operation[];
  /** The complete databases. There are two for a short time after a leader's snapshot has arrived. */
  readonly databases: readonly Database[];
  readonly hasWal: boolean;
  /** Whether the WAL's directory is inside `member`, so that it cannot be another member's. */
  readonly isWalInside: boolean;
  /** Whether a small file shows that a server has run here. */
  readonly hasRun: boolean;
  /** Whether this is the cache of a shared log, which has no WAL. */
  readonly isCache: boolean;
  readonly etcd: "none" | "data" | "converting" | "WAL only";
  /**
   * The state of `member/snap/db`. "alone": it is the guard file, and nothing is beside it. "lone snapshot":
   * the same for the snapshot of a stopped member.
   */
  readonly guard: "missing" | "alone" | "lone snapshot" | "present";
}

/** Adds what only the contents of the databases show. */
export interface LockedInventory extends Inventory {
  /** The path of a -wal file that belongs to a database file which has been replaced since. */
  readonly leftoverWal?: string | undefined;
  /**
   * Set if one of two databases is a copy, and the other is not. No snapshot installation leaves such a pair.
   */
  readonly mixedDatabases?: { readonly copy: string; readonly original: string } | undefined;
}

export const hasEntry = ({ entries }: Pick<Inventory, "entries">, name: string): boolean =>
  entries.some((entry) => entry.name === name);

export const entriesOfKind = ({ entries }: Inventory, ...kinds: readonly EntryKind[]): Entry[] =>
  kinds.flatMap((kind) => entries.filter((entry) => entry.kind === kind));

/**
 * A missing directory counts as empty. It opens no database, so a server may be running.
 * @throws the system's error if one cannot be read, or UnknownFormatError.
 */
export async function takeInventory({ dataDir, walDir }: MemberDirs): Promise<Inventory> {
  const member = memberDirOf(dataDir);
  const paths = await resolveDataPaths(dataDir, walDir);

  const entries: Entry[] = [];
  for (const dir of new Set([member, dirname(paths.stores), paths.stores, paths.log])) {
    for (const name of await list(dir))
      entries.push({ path: join(dir, name), name, kind: kindOf(paths, dir, name) });
  }

  const segments = entries
    .filter(({ kind }) => kind === "WAL")
    .flatMap(({ name }) => parseSegmentName(name) ?? []);
  await rejectUnknownFormats(paths, entries, segments);

  const has = (path: string) => entries.some((entry) => entry.path === path);
  const present = databaseNames.map((name) => join(paths.stores, name)).filter(has);
  const complete = present.filter((dir) => !has(incompleteMarker(dir)));
  const [operations, binding, record, databases, etcd, guard] = await Promise.all([
    findOperations(dataDir),
    readBinding(paths),
    readState<BootstrapRecord>(nodeDisk, join(paths.stores, names.bootstrapRecord)),
    Promise.all(complete.map(describeDatabase)),
    findEtcd(member, complete.length > 0).catch(unlessOnlyGuard(complete, "none" as const)),
    findGuard(member).catch(unlessOnlyGuard(complete, "present" as const)),
  ]);

  const hasServerFile = entries.some(
    ({ kind, name }) => kind === "identity" && name !== names.bootstrapRecord,
  );
  return {
    dataDir,
    member,
    ...paths,
    ...binding,
    entries,
    databases,
    etcd,
    guard,
    operations,
    hasWal: segments.length > 0,
    isWalInside: walPathInMember({ dataDir, walDir }) !== undefined,
    hasRun: record.value?.hasRun === true || hasServerFile,
    isCache: has(join(paths.stores, names.sharedLogMarker)),
  };
}

/**
 * Like `takeInventory`, but also opens the databases, which takes their locks. The caller must hold the lock
 * on `member`, and must not have opened them.
 */
export async function takeLockedInventory(dirs: MemberDirs): Promise<LockedInventory> {
  const found = await takeInventory(dirs);
  return {
    ...found,
    leftoverWal: await findLeftoverWal(found.databases),
    mixedDatabases: await findMixedDatabases(found.databases.map(({ dir }) => dir)),
  };
}

const stateFileNames = [
  names.bootstrapRecord,
  names.historyState,
  names.soloClaim,
  names.backupPosition,
  names.sharedLogMarker,
];

/**
 * The readers of these files would be too late: a start skips old segments, and replaces a database that
 * seems corrupt before it opens the WAL. Any other problem of a file is left to its reader.
 */
async function rejectUnknownFormats(
  { log }: DataPaths,
  entries: readonly Entry[],
  segments: readonly SegmentName[],
): Promise<void> {
  const keepUnknownFormat = (error: unknown) => {
    if (error instanceof UnknownFormatError) throw error;
  };

  for (const segment of segments) await readSegmentStart(nodeDisk, log, segment).catch(keepUnknownFormat);

  const stateFiles = entries.filter(({ kind, name }) => kind === "identity" && stateFileNames.includes(name));
  for (const { path } of stateFiles) {
    await readFile(path, "utf8")
      .then((text) => rejectUnknownState(text, path))
      .catch(keepUnknownFormat);
  }
}

export async function findOperations(dataDir: string): Promise<Operation[]> {
  const found = await list(dataDir);
  return (Object.keys(stagingNames) as Operation[]).filter((name) => found.includes(stagingNames[name]));
}

async function list(dir: string): Promise<string[]> {
  const found = await listIfExists(dir);
  return found.sort();
}

async function describeDatabase(dir: string): Promise<Database> {
  const files = await list(dir);

  // A running server may remove a file after it was listed.
  const stats = await Promise.all(files.map((name) => stat(join(dir, name)).catch(() => undefined)));
  const bytes = stats.reduce((sum, file) => sum + (file?.size ?? 0), 0);

  const at = files.indexOf(databaseFileName);
  const hasFile = at >= 0 && stats[at]?.size !== 0;
  return { dir, bytes, hasFile };
}

async function findLeftoverWal(databases: readonly Database[]): Promise<string | undefined> {
  for (const { dir, hasFile } of databases) {
    const file = join(dir, databaseFileName);
    const isLeftover = hasFile && (await hasLeftoverWal(file));
    if (isLeftover) return `${file}-wal`;
  }
  return undefined;
}

/**
 * Pass only complete databases. Where inode numbers change with a mount, the one that a crash has left
 * incomplete would pass for a copy.
 */
async function findMixedDatabases(complete: readonly string[]): Promise<LockedInventory["mixedDatabases"]> {
  if (complete.length < 2) return undefined;

  const origins = await Promise.all(complete.map((dir) => originOf(join(dir, databaseFileName))));
  const copy = complete[origins.indexOf("copy")];
  const original = complete[origins.indexOf("original")];
  return copy !== undefined && original !== undefined ? { copy, original } : undefined;
}

/**
 * Beside a database of its own, a member needs nothing from the guard file, so a corrupt inode or a bad
 * sector there gives `assumed`. The returned function throws any other error.
 */
function unlessOnlyGuard<T>(databases: readonly string[], assumed: T): (error: NodeJS.ErrnoException) => T {
  return (error) => {
    const isAtGuard = error.path?.endsWith(databaseIn("")) === true;
    const isUnreadable = isFileSystemCorrupt(error) || (error.code === "EIO" && error.syscall === "read");
    if (databases.length > 0 && isAtGuard && isUnreadable) return assumed;
    throw error;
  };
}

async function findGuard(member: string): Promise<Inventory["guard"]> {
  if (!(await exists(databaseIn(member)))) return "missing";

  const lone = await loneOccupantOf(member);
  if (lone === undefined) return "present";
  return lone === "guard" ? "alone" : "lone snapshot";
}

async function findEtcd(member: string, hasOwnData: boolean): Promise<Inventory["etcd"]> {
  if (await isBeingImported(member)) return "converting";
  if (await isEtcdMember(member, hasOwnData)) return "data";

  if (!(await hasEtcdWal(walDirIn(member)))) return "none";

  // At this point, a file in place of the database is etclite's guard.
  const hasGuard = await exists(databaseIn(member));
  return hasGuard ? "none" : "WAL only";
}
