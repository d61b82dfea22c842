/**
 * An exclusive lock on a directory, so that a second server on the same data fails immediately.
 *
 * The operating system must hold the lock, because a PID file would outlive a kill -9. `node:fs` cannot lock
 * files, but SQLite can on every platform (fcntl locks on Unix, LockFileEx on Windows), and every runtime
 * includes it. The lock is therefore an exclusive transaction on an empty database that is never written.
 *
 * fcntl locks are per process: if other code in the process opens and closes the lock file, the lock is lost.
 * lock-watch.ts notices that, and second-lock.ts covers the time until then.
 */
import { closeSync, existsSync, openSync, statSync } from "node:fs";
import { join, resolve } from "node:path";
import { messageOf } from "../../lib/caught.ts";
import { SqliteCode, type SqliteDatabase, type SqliteDriver, sqliteCodeOf } from "../sqlite/sqlite.ts";
import { sqliteDriver } from "../sqlite/sqlite-driver.ts";
import { diagnoseDatabaseAccess } from "./access-error.ts";
import { chownFileToDirOwner } from "./dir-owner.ts";
import { LockWatch, type Relocked } from "./lock-watch.ts";
import { readHolderFile, secondLockHolder, takeSecondLock } from "./second-lock.ts";

/** The lock file is never removed, because two processes could then lock two different files. */
export const lockFileName = "lock";

/**
 * Keeps the databases referenced. Otherwise the garbage collector would close them and release their locks.
 */
const held = new Set<FirstLock>();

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

export interface LockOptions {
  /** Also takes the second lock. */
  readonly isEmbedded?: boolean;
  /** On Linux, takes the lock again whenever this process has lost it. Default: `isEmbedded`. */
  readonly isWatched?: boolean;
  /** Called once if a watched lock was lost, and another process has taken it. */
  readonly onTaken?: () => void;
}

/**
 * Locks an existing directory without waiting.
 * @throws DirInUseError if it is already locked, the system error if the lock file cannot be created, or
 *   LockFailedError.
 */
export async function lockDir(dir: string, options: LockOptions = {}): Promise<DirLock> {
  const { isEmbedded = false, isWatched = isEmbedded, onTaken } = options;
  const driver = await sqliteDriver();
  const path = join(dir, lockFileName);
  // Create the file first, so that an unwritable directory fails with the system error instead of SQLite's.
  // Skip this if the file exists: closing it would release a lock held by another server in this process.
  if (!existsSync(path)) createLockFile(dir, path);

  const lock = new FirstLock(driver, path);
  if (!lock.take()) throw new DirInUseError(dir, secondLockHolder(path));

  // SQLite remembers the locks of this process, so its own ID is that of an earlier process.
  const holder = secondLockHolder(path);
  if (holder !== undefined && holder !== process.pid) {
    lock.close();
    throw new DirInUseError(dir, holder);
  }

  const releaseSecond = isEmbedded ? takeSecondLock(path) : undefined;
  const canWatch = isWatched && process.platform === "linux";
  const watch = canWatch ? new LockWatch({ path, relock: relockerOf(lock, onTaken), onTaken }) : undefined;

  let isReleased = false;
  return {
    release: () => {
      if (isReleased) return;
      isReleased = true;
      watch?.stop();
      releaseSecond?.();
      lock.close();
    },
  };
}

class FirstLock {
  /** Absolute, because the working directory may change. */
  readonly path: string;
  readonly #givenPath: string;
  readonly #driver: SqliteDriver;
  #database: SqliteDatabase | undefined;

  constructor(driver: SqliteDriver, path: string) {
    this.path = resolve(path);
    this.#givenPath = path;
    this.#driver = driver;
  }

  /** Returns false if the file is locked already. @throws LockFailedError */
  take(): boolean {
    try {
      // SQLite's usual way upgrades a read lock, which SMB rejects.
      this.#database = this.#driver.open(this.path, { readOnly: false, vfs: "unix-excl" });
      // Create no journal file, and do not wait for the lock.
      this.#database.exec("PRAGMA journal_mode = MEMORY; PRAGMA busy_timeout = 0; BEGIN EXCLUSIVE");
    } catch (error) {
      this.close();
      if (isBusy(error)) return false;

      const failure = diagnoseDatabaseAccess(this.#givenPath);
      const reason = failure?.reason ?? messageOf(error);
      throw new LockFailedError(`cannot lock ${failure?.path ?? this.#givenPath}: ${reason}`, {
        cause: error,
      });
    }
    held.add(this);
    return true;
  }

  close(): void {
    held.delete(this);
    this.#database?.close();
    this.#database = undefined;
  }
}

/** SQLite believes that it still has the lock, so only a new connection requests it again. */
function relockerOf(lock: FirstLock, onTaken: LockOptions["onTaken"]): () => Relocked {
  const inodeAtPath = () => statSync(lock.path, { bigint: true, throwIfNoEntry: false })?.ino;
  const inode = inodeAtPath();
  const ownRecord = readHolderFile(lock.path);

  return () => {
    if (inodeAtPath() !== inode) return "gone";

    // Another embedded server has rewritten the record, and may have changed the data and ended since.
    const record = readHolderFile(lock.path);
    const wasTaken = ownRecord !== undefined && record !== undefined && record !== ownRecord;
    if (wasTaken && onTaken !== undefined) return "taken";

    lock.close();
    return lock.take() ? "locked" : "taken";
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
