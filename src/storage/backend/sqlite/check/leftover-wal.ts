/**
 * Recognizes a -wal file that has outlived its database file. A closed database has no -wal file, so a copy
 * of one that is unpacked over a crashed server leaves that server's in place, and SQLite would apply it.
 */
import { confirmRead } from "../../../../runtime/disk/confirm-read.ts";
import type { SqliteDatabase } from "../../../../runtime/sqlite/sqlite.ts";
import { sqliteDriver } from "../../../../runtime/sqlite/sqlite-driver.ts";
import { openReader, rejectUnknownFormat, requireDiskSpace } from "../format/connection.ts";
import { isCorrupt, throwIfUnavailable } from "../format/failures.ts";
import { lengthOf } from "../format/file-length.ts";
import { closedStateOf, continuesClosedFile, type FileOrigin, sealedOrigin } from "../format/seal.ts";
import { withoutTraces } from "./reader-files.ts";

/**
 * Whether `file` is a closed database, and the -wal file beside it was not written for it. If that is
 * unknown, it is false. Only an error that recurs counts, because either result can discard transactions.
 * @throws BackendIoError if the database is in use or cannot be opened.
 */
export async function hasLeftoverWal(file: string): Promise<boolean> {
  if (!lengthOf(`${file}-wal`)) return false;

  const driver = await sqliteDriver();
  const readClosedState = async () =>
    readOnce(driver.open(file, { readOnly: true, ignoresWal: true }), closedStateOf);

  // A crash during a checkpoint leaves a file that is readable only together with its -wal file.
  const closedState = await confirmRead(readClosedState).catch(() => undefined);
  if (closedState === undefined) return false;

  const isLeftover = async () => {
    requireDiskSpace(driver, file);
    return readOnce(openReader(driver, file, 0), (db) => {
      // The seal of another format proves nothing. Opening the database reports this error again.
      rejectUnknownFormat(db, file);
      return !continuesClosedFile(db, file, closedState);
    });
  };
  return confirmRead(isLeftover).catch((error: unknown) => {
    throwIfUnavailable(error, file);
    return isCorrupt(error);
  });
}

/**
 * Whether `file` was last written where it is, or was copied there afterwards. Undefined if that is unknown.
 * @throws BackendIoError if the database is in use or cannot be opened.
 */
export async function originOf(file: string): Promise<FileOrigin | undefined> {
  if (lengthOf(file) === undefined) return undefined;

  const driver = await sqliteDriver();
  const readOrigin = async () => {
    requireDiskSpace(driver, file);
    return readOnce(openReader(driver, file, 0), (db) => sealedOrigin(db, file));
  };
  return withoutTraces(file, () => confirmRead(readOrigin)).catch((error: unknown) => {
    throwIfUnavailable(error, file);
    return undefined;
  });
}

function readOnce<T>(db: SqliteDatabase, read: (db: SqliteDatabase) => T): T {
  try {
    return read(db);
  } finally {
    db.close();
  }
}
