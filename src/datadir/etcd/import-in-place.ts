/**
 * Imports an etcd data directory in place when a server starts on it. etcd's files are not moved, because
 * its directories may be symlinks or mount points. etclite's files are created next to them (layout.ts),
 * and etcd's database is then renamed.
 *
 * member/snap/db             etcd's database   ->  db.etcd
 *     member/snap/db.notice      the guard file    ->  db
 *     member/snap/db.importing   exists while etclite's files may be incomplete
 *
 * Renaming the guard file to `db` is the commit point. A crash before it leaves files that etcd ignores and
 * the next start removes. A crash after it leaves a complete import.
 */

import { link, rmdir, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Logger } from "../../lib/logger.ts";
import { rm } from "../../runtime/disk/claimed-files.ts";
import { nodeDisk } from "../../runtime/disk/disk.ts";
import { exists, unlessMissing } from "../../runtime/files/exists.ts";
import { isFileLocked } from "../../runtime/files/file-lock.ts";
import { fromNewDatabase } from "../../storage/backend/errors.ts";
import { openBackend } from "../../storage/backend/open.ts";
import {
  databaseIn,
  importMarker,
  isBeingImported,
  isEtcdMember,
  tempGuardPath,
  walDirIn,
  writeTempGuardFile,
} from "../etcd-guard-file.ts";
import { type LockedInventory, takeLockedInventory } from "../inventory.ts";
import { databaseNames, etcliteSubdir, hasEtcdWal, memberDirOf, names, resolveDataPaths } from "../layout.ts";
import { importEtcd, isUnused } from "./import-etcd.ts";
import type { EtcdPaths } from "./open-source.ts";

interface InPlacePaths {
  readonly from: EtcdPaths;
  /** The directory to create for etclite's database. */
  readonly stores: string;
  /** The directory to create for etclite's WAL. */
  readonly log: string;
}

/**
 * Imports the directory if it holds etcd's data. `walDir` is the value of `--wal-dir`, if set. The caller
 * must hold the lock on `member`.
 * @throws Error if the import fails; the directory is then still usable by etcd.
 */
export async function importInPlace(
  dataDir: string,
  walDir: string | undefined,
  logger: Logger,
): Promise<void> {
  const member = memberDirOf(dataDir);
  const { stores, log } = await resolveDataPaths(dataDir, walDir);
  const paths: InPlacePaths = {
    from: { member, wal: walDir ?? walDirIn(member) },
    stores,
    // Use a subdirectory, because etcd's WAL files have the same names as etclite's.
    log: etcliteSubdir(walDir ?? walDirIn(member)),
  };

  if (await isBeingImported(member)) await finalize(paths);
  if (!(await isEtcdMember(member))) return;

  await removeUnusedDatabase(await takeLockedInventory({ dataDir, walDir }));

  const databases = databaseNames.map((name) => join(stores, name));
  const hasDatabase = (await existing(databases)).length > 0;
  const ownDirs = [...(hasDatabase ? [stores] : []), ...(await existing([paths.log]))];
  const hasEtcliteData = ownDirs.length > 0;
  // If etcd was started on an etclite directory, its WAL is not in etclite's WAL directory.
  const from = hasEtcliteData && log === walDir ? { member, wal: walDirIn(member) } : paths.from;
  if (await isUnused(from)) {
    const path = await replaceDatabase(databaseIn(member));
    logger.info("moved aside the database of an incomplete etcd bootstrap", { path });
    return;
  }

  if (hasEtcliteData) {
    // A snapshot that was copied to `snap/db` has no WAL. The one beside it then belongs to etclite.
    const etcdPaths = [databaseIn(member)];
    if (await hasEtcdWal(from.wal)) etcdPaths.push(from.wal);

    const isListed = etcdPaths.includes(log) || ownDirs.includes(log);
    const hasSeparateWal = !isListed && (await exists(log));
    if (hasSeparateWal) ownDirs.push(log);

    // Importing etcd's data would hide the existing etclite data.
    throw new Error(
      `${member} contains data of both etclite (${ownDirs.join(", ")}) and etcd ` +
        `(${etcdPaths.join(", ")}): move away the data that should not be used`,
    );
  }
  await copyAndCommit(paths, logger);
}

/** A failed join leaves an empty database and no guard file, so etcd may have started there since. */
async function removeUnusedDatabase(found: LockedInventory): Promise<void> {
  const hasJoined = found.hasRun || found.hasWal;
  if (hasJoined || found.databases.length !== 1) return;

  // SQLite would discard or corrupt the other files of such a database.
  const { dir, hasFile } = found.databases[0]!;
  if (!hasFile || found.leftoverWal !== undefined) return;

  // A database that cannot be opened may have data, which the caller reports.
  const backend = await openBackend({ kind: "sqlite", dir }).catch(() => undefined);
  const isEmpty = backend?.position.appliedIndex === 0;
  await backend?.close();
  if (isEmpty) await rm(dir, { recursive: true });
}

async function existing(paths: readonly string[]): Promise<string[]> {
  const found = await Promise.all(paths.map((path) => exists(path)));
  return paths.filter((_, at) => found[at]);
}

async function copyAndCommit(paths: InPlacePaths, logger: Logger): Promise<void> {
  const { from, stores, log } = paths;
  const database = databaseIn(from.member);
  const store = join(stores, names.database);

  let preserved: string;
  try {
    const marker = await nodeDisk.open(importMarker(from.member), "create");
    await marker.close();
    await nodeDisk.syncDir(dirname(database));

    await nodeDisk.makeDir(stores);
    await importEtcd(from, { store, log }, logger);
    await nodeDisk.syncDir(stores);

    if (await isFileLocked(database)) throw new Error(`etcd was started on ${database} during the import`);
    preserved = await replaceDatabase(database);
  } catch (error) {
    await finalize(paths).catch(() => {});
    throw fromNewDatabase(error, store);
  }
  await finalize(paths);
  logger.info("kept the original", { database: preserved, "wal-dir": from.wal });
}

/**
 * Cleans up after an import, whichever step it reached. The new files are kept only if the import was
 * committed.
 */
async function finalize(paths: InPlacePaths): Promise<void> {
  const { member } = paths.from;
  const isCommitted = await hasCommitted(member);
  if (!isCommitted) await removeLeftovers(paths);

  await nodeDisk.remove(importMarker(member));
  await nodeDisk.syncDir(dirname(databaseIn(member)));
}

async function hasCommitted(member: string): Promise<boolean> {
  const database = databaseIn(member);
  if (await exists(database)) return !(await isEtcdMember(member));

  // Without hard links, `db` is briefly absent between two renames. The import is complete at that point.
  return exists(tempGuardPath(database));
}

async function removeLeftovers({ from: { member }, stores, log }: InPlacePaths): Promise<void> {
  const store = join(stores, names.database);
  const guardFile = tempGuardPath(databaseIn(member));

  for (const path of [log, store, guardFile]) {
    if (!(await exists(path))) continue;

    // A WAL that a server has used is not the leftover of an import: another data directory shares --wal-dir.
    const isUsedWal = path === log && (await exists(join(log, names.walId)));
    if (isUsedWal) continue;

    // The removal must be durable before that of the marker, without which leftovers would be mistaken for
    // valid etclite data.
    await rm(path, { recursive: true, force: true });
    await nodeDisk.syncDir(dirname(path));
  }

  // The directory stays if it has quarantined data.
  await rmdir(stores).catch(() => {});
}

/** Atomically replaces etcd's database with the guard file, and returns the database's new path. */
async function replaceDatabase(database: string): Promise<string> {
  const guardFile = await writeTempGuardFile(database);
  const preserved = await preserveDatabase(database);
  // Otherwise, a power failure could keep the rename and lose the only other name of etcd's database.
  await nodeDisk.syncDir(dirname(database));
  await nodeDisk.rename(guardFile, database);
  await nodeDisk.syncDir(dirname(database));
  return preserved;
}

/**
 * Hard-links the database to an unused name and returns that path. Falls back to renaming if hard links are
 * unsupported.
 */
async function preserveDatabase(database: string): Promise<string> {
  const { ino } = await stat(database, { bigint: true });
  for (let number = 1; ; number++) {
    const name = number === 1 ? `${database}.etcd` : `${database}.etcd.${number}`;
    const other = await unlessMissing(stat(name, { bigint: true }));
    // An earlier attempt may already have created the link.
    if (other?.ino === ino) return name;
    if (other !== undefined) continue;
    await link(database, name).catch(() => nodeDisk.rename(database, name));
    return name;
  }
}
