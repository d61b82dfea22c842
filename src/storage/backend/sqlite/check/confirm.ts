/** Confirms the errors and findings of a store that is not in use. */

import { open } from "node:fs/promises";
import { confirmRead } from "../../../../runtime/disk/confirm-read.ts";
import { nodeDisk } from "../../../../runtime/disk/disk.ts";
import { dropCachedPages } from "../../../../runtime/disk/page-cache.ts";
import { existsBlocking } from "../../../../runtime/files/exists.ts";
import type { SqliteDatabase, SqliteDriver } from "../../../../runtime/sqlite/sqlite.ts";
import { openReader, pragmaValue } from "../format/connection.ts";
import { lengthOf } from "../format/file-length.ts";
import { readState } from "../format/state.ts";
import { valueFileOf } from "../format/value-file.ts";
import { CheckAborted } from "./check-control.ts";

/** The existing files of the store whose database is `file`. */
export const filesOf = (file: string): string[] =>
  [file, `${file}-wal`, valueFileOf(file)].filter(existsBlocking);

/**
 * `confirmRead` for the store whose database is `file`. SQLite does not reveal EIO, so the files are read
 * directly between two attempts. That releases SQLite's locks: `read` must leave no connection open that
 * writes. Its argument is true if the files still fail after `transientMsMax`. `onRead` precedes each of
 * those reads, and may throw CheckAborted.
 */
export function confirmStoreRead<T>(
  file: string,
  read: (hasLastingIoError: boolean) => Promise<T>,
  findingOf: (result: T) => string | undefined = () => undefined,
  onRead?: () => void,
): Promise<T> {
  let hasSweepFailed = false;
  const dropCaches = async () => {
    hasSweepFailed = true;
    const buffer = new Uint8Array(256 * 1024);
    for (const path of filesOf(file)) {
      const handle = await open(path, "r");
      try {
        await dropCachedPages(handle);
        for (;;) {
          onRead?.();
          const { bytesRead } = await handle.read(buffer, 0, buffer.length);
          if (bytesRead === 0) break;
        }
      } finally {
        await handle.close();
      }
    }
    hasSweepFailed = false;
  };

  const attempt = () => read(hasSweepFailed);
  return confirmRead(attempt, { dropCaches, findingOf, isFinal: (error) => error instanceof CheckAborted });
}

/**
 * Recovers the -wal file that a crash left, if any. SQLite silently drops everything after a frame that it
 * reads wrongly, so two recoveries must agree. While the returned connection is open, other connections use
 * its result.
 */
export async function recoverWal(driver: SqliteDriver, file: string): Promise<SqliteDatabase | undefined> {
  if (!lengthOf(`${file}-wal`)) return undefined;
  let db: SqliteDatabase | undefined;
  const recover = async () => {
    db?.close();
    db = undefined;
    db = openReader(driver, file, 0);
    return pragmaValue(db, "schema_version") === 0 ? "empty" : JSON.stringify(readState(db, file));
  };
  const dropCaches = () => nodeDisk.dropCache?.(`${file}-wal`);
  await confirmRead(recover, { dropCaches, findingOf: (state) => state }).catch((error: unknown) => {
    db?.close();
    throw error;
  });
  return db;
}
