/**
 * Opens the read-write and read-only connections. See "Connections" in ../DESIGN.md.
 *
 * No other code in the process may open and close the database file or the -shm file: closing any descriptor
 * of a file releases all of the process's POSIX locks on it, including SQLite's.
 */

import { closeSync, openSync, statSync } from "node:fs";
import { dirname } from "node:path";
import { assert } from "../../../../lib/assert.ts";
import { diskSpaceBlocking } from "../../../../runtime/disk/disk-space.ts";
import { syncDataBlocking } from "../../../../runtime/disk/drive-cache.ts";
import { fenceAllOnNfs } from "../../../../runtime/disk/nfs-fence.ts";
import { syncDirBlocking } from "../../../../runtime/disk/sync-dir.ts";
import { diagnoseDatabaseAccess } from "../../../../runtime/files/access-error.ts";
import {
  SqliteCode,
  type SqliteDatabase,
  type SqliteDriver,
  sqliteCodeOf,
} from "../../../../runtime/sqlite/sqlite.ts";
import { BackendCorruptError, BackendFormatError, BackendIoError, isStoreFull } from "../../errors.ts";
import { suspendAccessTime } from "../page-cache/access-time.ts";
import { noSharedMemory, toBackendError } from "./failures.ts";
import { lengthOf } from "./file-length.ts";
import { insertBlockTotals } from "./free-blocks.ts";
import { applicationId, schema, schemaVersion } from "./schema.ts";
import { emptyState, insertState } from "./state.ts";

export interface ConnectionOptions {
  /** Applies only to a new file. A power of two from 512 to 65536. */
  readonly pageSize: number;
  /** Size of this connection's page cache. */
  readonly cacheBytes: number;
  /** False disables fsync (`--unsafe-no-fsync`). */
  readonly sync: boolean;
  /** A limit on the file's size in pages; 0 for none. */
  readonly pagesMax: number;
  /** Disables the WAL and fsync, for a new file that is discarded unless it is completed. */
  readonly isBulkLoad: boolean;
  /** How long a checkpoint waits for readers. Default: 10 s. */
  readonly busyTimeoutMs?: number | undefined;
}

/** Creates or opens the database for writing, checkpoints its WAL and validates it. */
export function openWriter(driver: SqliteDriver, file: string, options: ConnectionOptions): SqliteDatabase {
  const length = lengthOf(file);
  const isNew = length === undefined;
  // SQLite would treat a file shorter than its header as empty and reinitialize it.
  if (length !== undefined && length > 0 && length < 512) {
    throw new BackendCorruptError(file, `offset ${length}`, "the file is truncated within its header");
  }
  // SQLite copies the database file's permissions to the -wal and -shm files. No locks are held yet, so
  // closing is safe.
  if (isNew) closeSync(openSync(file, "a", 0o600));
  requireDiskSpace(driver, file);
  const db = driver.open(file, { readOnly: false, vfs: "unix-excl" });
  try {
    const pragma = (text: string) => pragmaValue(db, text);
    pragma(`busy_timeout = ${options.busyTimeoutMs ?? 10_000}`);
    // The pragmas below write to the file.
    if (!isNew) rejectUnknownFormat(db, file);

    // These two pragmas take effect only in an empty file.
    pragma(`page_size = ${options.pageSize}`);
    pragma("auto_vacuum = INCREMENTAL");
    assert(isNew || !options.isBulkLoad, "sqlite: bulk load requires a new database");
    if (options.isBulkLoad) {
      // A driver that enables SQLite's defensive mode ignores this, and uses a rollback journal.
      pragma("journal_mode = OFF");
      pragma("synchronous = OFF");
    } else {
      enableWal(db, file, options.sync);
    }
    setCacheSize(db, options.cacheBytes);
    pragma("cell_size_check = ON");
    pragma("temp_store = MEMORY");
    if (options.pagesMax > 0) pragma(`max_page_count = ${options.pagesMax}`);
    if (pragma("schema_version") === 0) create(db, file);
    // Checkpoint any transactions left in the WAL by a crash. This makes them durable and allows the file
    // length to be checked against the header.
    const isCheckpointed = tryCheckpoint(db, file, options.sync);
    verify(db, file);
    if (isCheckpointed) verifyLength(db, file);
    suspendAccessTime(file);
    // The process that created the file may have crashed before it synced the directory. On macOS, this also
    // flushes the checkpoint from the drive's cache.
    syncDirBlocking(dirname(file));
    return db;
  } catch (error) {
    db.close();
    throw error;
  }
}

/**
 * Free disk space required to create the -shm file. SQLite memory-maps that file; if the disk has no space
 * for it, the first access kills the process.
 */
const sharedBytesMin = 128 * 1024;

/**
 * Checks that the disk has space for the database's -shm file, unless it exists or the driver needs none.
 * @throws BackendIoError with `diskFull` set if it does not.
 */
export function requireDiskSpace(driver: SqliteDriver, file: string): void {
  if (driver.canBeExclusive) return;

  const shmExists = (lengthOf(`${file}-shm`) ?? 0) > 0;
  const freeBytes = shmExists ? undefined : availableBytes(file);
  if (freeBytes !== undefined && freeBytes < sharedBytesMin) {
    throw new BackendIoError(
      file,
      `no space left on the disk to open the database (${freeBytes} bytes free)`,
      true,
    );
  }
}

/** Returns undefined if the file system does not report free space. */
export function availableBytes(file: string): number | undefined {
  try {
    return diskSpaceBlocking(dirname(file))?.availableBytes;
  } catch {
    return undefined;
  }
}

/** Disk space that a checkpoint leaves for its seal and for the file system's own blocks. */
const reservedBytes = 64 * 1024;

/** Whether the disk can hold the database after a checkpoint. The WAL's space is only freed afterwards. */
export function hasSpaceForCheckpoint(db: SqliteDatabase, file: string): boolean {
  const pages = Number(pragmaValue(db, "page_count"));
  const growthBytes = pages * Number(pragmaValue(db, "page_size")) - statSync(file).size;
  if (growthBytes <= 0) return true;
  const freeBytes = availableBytes(file);
  return freeBytes === undefined || freeBytes >= growthBytes + reservedBytes;
}

/**
 * Checkpoints and truncates the WAL. If the disk is full or a reader blocks that, syncs the WAL instead and
 * returns false.
 */
function tryCheckpoint(db: SqliteDatabase, file: string, sync: boolean): boolean {
  try {
    if (hasSpaceForCheckpoint(db, file) && pragmaValue(db, "wal_checkpoint(TRUNCATE)") === 0) return true;
  } catch (error) {
    if (!isStoreFull(toBackendError(error, file))) throw error;
  }
  if (sync) syncWal(file);
  return false;
}

export type CheckpointMode = "RESTART" | "TRUNCATE";

/**
 * Returns false if a reader blocked the checkpoint.
 * @param isRetry Retries follow every write, so they wait only briefly.
 */
export function runCheckpoint(db: SqliteDatabase, mode: CheckpointMode, isRetry: boolean): boolean {
  const timeoutMs = pragmaValue(db, "busy_timeout");
  if (isRetry) pragmaValue(db, "busy_timeout = 20");
  try {
    return pragmaValue(db, `wal_checkpoint(${mode})`) === 0;
  } finally {
    pragmaValue(db, `busy_timeout = ${timeoutMs}`);
  }
}

/**
 * Syncs the -wal file. SQLite recovers its committed frames after a power failure, so this is sufficient, and
 * faster than a checkpoint. SQLite holds no locks on this file, so opening it is safe.
 */
export function syncWal(file: string): void {
  const descriptor = openSync(`${file}-wal`, "r+");
  try {
    syncDataBlocking(descriptor);
  } finally {
    closeSync(descriptor);
  }
}

/**
 * Keeps the connection's lock between transactions, until `enableWal`. Otherwise the end of a read-only
 * connection's read would unlock the file for the entire process.
 */
export function retainLock(db: SqliteDatabase): void {
  pragmaValue(db, "locking_mode = EXCLUSIVE");
  pragmaValue(db, "schema_version");
}

/** Switches the database to WAL mode, in which every connection keeps a lock from its first read. */
export function enableWal(db: SqliteDatabase, file: string, sync: boolean): void {
  pragmaValue(db, "locking_mode = NORMAL");
  if (pragmaValue(db, "journal_mode = WAL") !== "wal") throw noSharedMemory(file);

  // The switch has deleted a rollback journal, and the next statement creates the -wal file. If the journal
  // reappeared after a power failure, it would undo a bulk load, and beside a -wal file it would make the
  // read-only recovery of that file fail.
  if (sync) syncDirBlocking(dirname(file));

  pragmaValue(db, `synchronous = ${sync ? "NORMAL" : "OFF"}`);
  // On macOS, a plain fsync lets the drive reorder a checkpoint's writes. Other platforms ignore this.
  pragmaValue(db, "fullfsync = ON");
  pragmaValue(db, "wal_autocheckpoint = 0");

  // A read creates the -wal file.
  pragmaValue(db, "schema_version");
  fenceAllOnNfs(`${file}-wal`);
  suspendAccessTime(`${file}-wal`);
}

/**
 * Opens a read-only connection, which shares the lock and the WAL's index with the process's other
 * connections. It never applies or deletes the -wal file, and no connection that closes before it does.
 * @throws SQLite's error, such as SQLITE_BUSY if another process has kept the database for 10 s.
 * @throws BackendCorruptError if only the -wal file has contents.
 */
export function openReader(driver: SqliteDriver, file: string, cacheBytes: number): SqliteDatabase {
  // Even a read-only connection would delete that -wal file. SQLite also takes a file of one byte for empty.
  const length = lengthOf(file);
  if ((length === 0 || length === 1) && lengthOf(`${file}-wal`)) {
    throw new BackendCorruptError(file, "offset 0", "the file is empty, but its -wal file is not");
  }

  try {
    return setUpReader(driver.open(file, { readOnly: true }), cacheBytes, (db) => {
      if (driver.canBeExclusive) lockFor(db, driver.open(file, { readOnly: false, vfs: "unix-excl" }));
    });
  } catch (error) {
    const mayLackShm = driver.canBeExclusive && sqliteCodeOf(error) === SqliteCode.cannotOpen;
    if (!mayLackShm || !isOnReadOnlyDisk(file)) throw error;

    // Such a disk permits neither the exclusive lock nor a new -shm file, but no change to its files either.
    return setUpReader(driver.open(file, { readOnly: true, vfs: "unix-none" }), cacheBytes, retainLock);
  }
}

function isOnReadOnlyDisk(file: string): boolean {
  const cause = diagnoseDatabaseAccess(file)?.cause as NodeJS.ErrnoException | undefined;
  return cause?.code === "EROFS";
}

/** Closes `db` if that fails. */
function setUpReader(
  db: SqliteDatabase,
  cacheBytes: number,
  lock: (db: SqliteDatabase) => void,
): SqliteDatabase {
  try {
    pragmaValue(db, "busy_timeout = 10000");
    lock(db);

    setCacheSize(db, cacheBytes);
    pragmaValue(db, "cell_size_check = ON");
    pragmaValue(db, "query_only = ON");
    pragmaValue(db, "temp_store = MEMORY");
    return db;
  } catch (error) {
    db.close();
    throw error;
  }
}

/**
 * Takes the process's lock for `reader`, which only a read-write connection can, and closes `locker`. Unless
 * the reader then has a lock of its own, that close would apply the -wal file and delete it.
 */
function lockFor(reader: SqliteDatabase, locker: SqliteDatabase): void {
  try {
    pragmaValue(locker, "busy_timeout = 10000");
    pragmaValue(locker, "schema_version");
    pragmaValue(reader, "schema_version");
  } catch (error) {
    try {
      pragmaValue(reader, "busy_timeout = 0");
      retainLock(reader);
    } catch {
      // This read fails too, but only after it has taken the lock, which needs no descriptor and no I/O.
    }
    throw error;
  } finally {
    locker.close();
  }
}

/** The first column of a pragma's first row. */
export function pragmaValue(db: SqliteDatabase, text: string): number | string | undefined {
  const row = db.prepare<Record<string, number | string>>(`PRAGMA ${text}`).get();
  return row ? Object.values(row)[0] : undefined;
}

function create(db: SqliteDatabase, file: string): void {
  if (db.prepare("SELECT 1 FROM sqlite_schema").get()) {
    throw new BackendCorruptError(file, "offset 40", "the file has tables, but its schema cookie is 0");
  }
  db.exec("BEGIN IMMEDIATE");
  for (const statement of schema) db.exec(statement);
  insertState(db, emptyState);
  insertBlockTotals(db);
  db.exec(`PRAGMA application_id = ${applicationId}`);
  db.exec(`PRAGMA user_version = ${schemaVersion}`);
  db.exec("COMMIT");
}

/** @throws BackendFormatError. SQLite's header has no checksum, so a corrupt version has the same result. */
export function rejectUnknownFormat(db: SqliteDatabase, file: string): void {
  const isEtclite = pragmaValue(db, "application_id") === applicationId;
  const version = Number(pragmaValue(db, "user_version"));
  if (!isEtclite || version === schemaVersion) return;

  const problem = `unsupported database format ${version}; expected format ${schemaVersion}`;
  throw new BackendFormatError(file, `${problem}: use the version of etclite that wrote it`, false);
}

/** Throws unless this is an etclite database of a supported format, with the expected schema. */
export function verify(db: SqliteDatabase, file: string): void {
  const id = pragmaValue(db, "application_id");
  if (id !== applicationId) {
    throw new BackendCorruptError(file, "application_id", `the file belongs to another application (${id})`);
  }
  rejectUnknownFormat(db, file);

  // Compare names too: SQLite ignores their case, so it would not notice such corruption.
  const select = "SELECT type, name, tbl_name, sql FROM sqlite_schema WHERE sql IS NOT NULL";
  const found = db.prepare<SchemaRow>(select).all();
  const expected = new Set(schema.map((sql) => describe(schemaRow(sql))));
  if (found.length !== expected.size || !found.every((row) => expected.has(describe(row)))) {
    throw new BackendCorruptError(file, "sqlite_schema", "the schema differs from the expected one");
  }
}

/** A row of `sqlite_schema`. */
interface SchemaRow {
  readonly type: string;
  readonly name: string;
  readonly tbl_name: string;
  readonly sql: string;
}

/** Returns the `sqlite_schema` row that a CREATE statement produces. */
function schemaRow(sql: string): SchemaRow {
  const [, type = "", name = "", table = name] = /^CREATE (TABLE|INDEX) (\w+)(?: ON (\w+))?/.exec(sql) ?? [];
  return { type: type.toLowerCase(), name, tbl_name: table, sql };
}

const describe = ({ type, name, tbl_name, sql }: SchemaRow): string => [type, name, tbl_name, sql].join("\0");

/**
 * Throws if the file is shorter than its header specifies. Call only after a checkpoint, because the WAL may
 * hold the missing pages.
 */
function verifyLength(db: SqliteDatabase, file: string): void {
  const pages = Number(pragmaValue(db, "page_count"));
  const expected = pages * Number(pragmaValue(db, "page_size"));
  const actual = statSync(file).size;
  if (actual < expected) {
    throw new BackendCorruptError(
      file,
      `offset ${actual}`,
      `the file is truncated: expected ${expected} bytes`,
    );
  }
}

export function assertPageSize(pageSize: number): void {
  assert(
    pageSize >= 512 && pageSize <= 65536 && Number.isInteger(Math.log2(pageSize)),
    `invalid page size ${pageSize}`,
  );
}

/** Limits the page cache of a connection to `bytes`, rounded up to whole KiB. */
export function setCacheSize(db: SqliteDatabase, bytes: number): void {
  db.exec(`PRAGMA cache_size = ${-Math.ceil(bytes / 1024)}`);
}
