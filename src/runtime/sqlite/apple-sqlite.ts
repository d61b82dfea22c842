/**
 * On macOS, Bun loads Apple's build of SQLite. This makes it handle the -wal and -shm files as other builds
 * do. Its syncs are weaker too; see `PageFile.flushDriveCache`.
 * @see https://bun.sh/docs/runtime/sqlite#wal-sidecar-file-cleanup
 */
import { closeSync, existsSync, fchmodSync, fchownSync, openSync, statSync } from "node:fs";
import { type OpenOptions, SqliteCode, sqliteCodeOf } from "./sqlite.ts";

type Database = import("bun:sqlite").Database;

/** SQLITE_FCNTL_PERSIST_WAL. */
const persistWal = 10;

/** Opens `file` through `connect`. */
export function connectOnMacos(file: string, options: OpenOptions, connect: () => Database): Database {
  let db = connect();

  const walFiles = [`${file}-wal`, `${file}-shm`];
  const readsWal = options.readOnly && !options.ignoresWal;
  if (readsWal && !walFiles.every(existsSync) && cannotOpen(db)) {
    db.close();
    for (const path of walFiles) createBeside(file, path);
    db = connect();
  }

  // Otherwise the -wal file outlives the last connection, and every shutdown looks like a crash.
  db.fileControl(persistWal, 0);
  return db;
}

/**
 * A read-only connection to a database in WAL mode does not create the two files, and its first read fails
 * without them. The header would show that mode too, but closing the file would release this process's locks.
 */
function cannotOpen(db: Database): boolean {
  try {
    db.exec("PRAGMA schema_version");
    return false;
  } catch (error) {
    // The caller's first read meets any other error again.
    return sqliteCodeOf(error) === SqliteCode.cannotOpen;
  }
}

/** Creates an empty file with the permissions and the owner of `database`, as SQLite does. */
function createBeside(database: string, path: string): void {
  let descriptor: number | undefined;
  try {
    const { mode, uid, gid } = statSync(database);
    // Closing a -shm file that exists would release this process's locks on it.
    descriptor = openSync(path, "wx", 0o600);
    fchmodSync(descriptor, mode & 0o777);
    if (process.geteuid?.() === 0) fchownSync(descriptor, uid, gid);
  } catch {
    // The file exists, or the caller's first read reports that it is missing.
  } finally {
    if (descriptor !== undefined) closeSync(descriptor);
  }
}
