/**
 * An exclusive lock on a directory, so that a second server on the same data fails immediately.
 *
 * The operating system must hold the lock, because a PID file would outlive a kill -9. `node:fs` cannot lock
 * files, but SQLite can on every platform (fcntl locks on Unix, LockFileEx on Windows), and every runtime
 * includes it. The lock is therefore an exclusive transaction on an empty database that is never written.
 *
 * fcntl locks are per process: if other code in the process opens and closes the lock file, the lock is lost.
 * second-lock.ts covers that.
 */
import { closeSync, existsSync, openSync } from "node:fs";
import { join } from "node:path";
import { messageOf } from "../../lib/caught.ts";
import { SqliteCode, type SqliteDatabase, sqliteCodeOf } from "../sqlite/sqlite.ts";
import { sqliteDriver } from "../sqlite/sqlite-driver.ts";
import { diagnoseDatabaseAccess } from "./access-error.ts";
import { chownFileToDirOwner } from "./dir-owner.ts";
import { secondLockHolder, takeSecondLock } from "./second-lock.ts";

/** The lock file is never removed, because two processes could then lock two different files. */
export const lockFileName = "lock";

/**
 * Keeps the databases referenced. Otherwise the garbage collector would close them and release their locks.
 */
const held = new Set<SqliteDatabase>();

export interface DirLock {
  /** Releases the lock. The operating system also releases it when the process exits for any reason. */
  release(): void;
}

/** The directory is locked by another process, or by another server in this process. */
export class DirInUseError extends Error {
  readonly dir: string;

  /** `pid` is that of the holder, if it is known. `explanation` replaces the advice to stop it. */
  constructor(dir: string, pid?: number, explanation?: string) {
    super(`the directory ${dir} is in use by another server${holderAndRemedy(pid, explanation)}`);
    this.name = "DirInUseError";
    this.dir = dir;
  }
}

/** It is unknown whether the directory is in use. */
export class LockFailedError extends Error {}

function holderAndRemedy(pid: number | undefined, explanation: string | undefined): string {
  if (pid === process.pid) return ` in this process: ${explanation ?? "close that server first"}`;

  const remedy = explanation ?? "stop that server first";
  if (pid !== undefined) return `: ${remedy} (process ${pid})`;

  // SQLite reports ENOLCK as it does a lock that is held.
  if (explanation !== undefined) return ` (or its file system has no locks): ${explanation}`;
  return `, or its file system has no locks: ${remedy}`;
}

/**
 * Locks an existing directory without waiting. With `isEmbedded`, also takes its second lock.
 * @throws DirInUseError if it is already locked, the system error if the lock file cannot be created, or
 *   LockFailedError.
 */
export async function lockDir(dir: string, { isEmbedded = false } = {}): Promise<DirLock> {
  const driver = await sqliteDriver();
  const path = join(dir, lockFileName);
  // Create the file first, so that an unwritable directory fails with the system error instead of SQLite's.
  // Skip this if the file exists: closing it would release a lock held by another server in this process.
  if (!existsSync(path)) createLockFile(dir, path);
  let database: SqliteDatabase | undefined;
  try {
    // SQLite's usual way upgrades a read lock, which SMB rejects.
    database = driver.open(path, { readOnly: false, vfs: "unix-excl" });
    // Create no journal file, and do not wait for the lock.
    database.exec("PRAGMA journal_mode = MEMORY; PRAGMA busy_timeout = 0; BEGIN EXCLUSIVE");
  } catch (error) {
    database?.close();
    if (isBusy(error)) throw new DirInUseError(dir, secondLockHolder(path));
    const failure = diagnoseDatabaseAccess(path);
    const reason = failure?.reason ?? messageOf(error);
    throw new LockFailedError(`cannot lock ${failure?.path ?? path}: ${reason}`, { cause: error });
  }
  const lock = database;

  // SQLite remembers the locks of this process, so its own ID is that of an earlier process.
  const holder = secondLockHolder(path);
  if (holder !== undefined && holder !== process.pid) {
    lock.close();
    throw new DirInUseError(dir, holder);
  }

  const releaseSecond = isEmbedded ? takeSecondLock(path) : undefined;
  held.add(lock);
  return {
    release: () => {
      if (!held.has(lock)) return;
      held.delete(lock);
      releaseSecond?.();
      lock.close();
    },
  };
}

function createLockFile(dir: string, path: string): void {
  let file: number;
  try {
    file = openSync(path, "ax", 0o600);
  } catch (error) {
    // Another process created it concurrently.
    if ((error as NodeJS.ErrnoException).code === "EEXIST") return;
    throw error;
  }
  chownFileToDirOwner(dir, file);
  closeSync(file);
}

/** Whether the database is locked. Also matches the message, because Deno's errors have no result code. */
function isBusy(error: unknown): boolean {
  if (sqliteCodeOf(error) === SqliteCode.busy) return true;
  return error instanceof Error && error.message.includes("database is locked");
}
