/**
 * Read-only check of an entire store: SQLite's structure, every checksum, and the consistency of all tables.
 * See DESIGN.md.
 */

import { rmSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { existsBlocking } from "../../../../lib/runtime/files/exists.ts";
import type { SqliteDatabase, SqliteDriverName } from "../../../../lib/runtime/sqlite/sqlite.ts";
import { sqliteDriver } from "../../../../lib/runtime/sqlite/sqlite-driver.ts";
import type { BinaryKey } from "../../backend.ts";
import { BackendCopyError, BackendCorruptError, BackendFormatError } from "../../errors.ts";
import { openReader, pragmaValue, requireDiskSpace } from "../format/connection.ts";
import { isCorrupt, throwIfLocked, toBackendError } from "../format/failures.ts";
import { headerProblems } from "../format/header.ts";
import { fileName } from "../format/schema.ts";
import { isCopy, sealedOrigin } from "../format/seal.ts";
import type { State } from "../format/state.ts";
import type { WorkerStart } from "../protocol.ts";
import { confirmStoreRead } from "./confirm.ts";
import { Findings, ProblemLimitReached } from "./findings.ts";
import { DatabaseFiles } from "./pages/database-pages.ts";
import { type OnCheckProgress, StoreCheck } from "./store-check.ts";

export type { OnCheckProgress };

export interface StoreReport {
  /** Up to 100 problem descriptions; empty if the store is intact. */
  readonly problems: readonly string[];
  /**
   * Whether the problems can be attributed to rows that fail their checksums. A copy that mixes pages from
   * different times has no such rows.
   */
  readonly hasOnlyCorruptRows?: boolean;
  readonly versions: number;
  readonly keys: number;
  /** Undefined if it could not be read. */
  readonly state: State | undefined;
  /** The rows of each bucket. The modules that own the buckets validate their contents. */
  readonly meta: ReadonlyMap<string, Map<BinaryKey, Uint8Array>>;
}

const cacheBytes = 2 * 1024 * 1024;

/**
 * Checks the store in `dir` without modifying it. Corruption and I/O errors during the check are returned as
 * problems, once a second check has confirmed them. It blocks its thread, and nothing may write to the store
 * meanwhile. It opens and closes the database file, so a store that this process has open loses its lock.
 * @throws BackendFormatError, or BackendIoError if another process has the database open.
 */
export function checkStore(
  dir: string,
  driver?: SqliteDriverName,
  onProgress?: OnCheckProgress,
): Promise<StoreReport> {
  return confirmStoreRead(
    join(dir, fileName),
    () => checkOnce(dir, driver, onProgress),
    ({ problems }) => problems.join() || undefined,
  );
}

/** `checkStore` without confirmation. */
export async function checkOnce(
  dir: string,
  driver?: SqliteDriverName,
  onProgress: OnCheckProgress = () => {},
): Promise<StoreReport> {
  const file = join(dir, fileName);
  if (!existsBlocking(file))
    return { problems: [`${file} is missing`], versions: 0, keys: 0, state: undefined, meta: new Map() };

  const findings = new Findings();
  const { problems } = findings;
  let check: StoreCheck | undefined;
  let hasOnlyCorruptRows = false;
  try {
    problems.push(...headerProblems(file));
    const isHeaderValid = problems.length === 0;
    const db = openReader(await sqliteDriver(driver), file, cacheBytes);
    const files = new DatabaseFiles(file);
    try {
      check = new StoreCheck(db, files, findings, onProgress);
      check.run();
      hasOnlyCorruptRows = isHeaderValid && findings.hasOnlyCorruptRows;
    } finally {
      db.close();
      files.close();
    }
  } catch (error) {
    if (error instanceof BackendFormatError) throw error;
    throwIfLocked(error, file);
    if (!(error instanceof ProblemLimitReached)) problems.push(toBackendError(error, file).message);
  }

  const { versions = 0, keys = 0, state, meta = new Map() } = check ?? {};
  return { problems, hasOnlyCorruptRows, versions, keys, state, meta };
}

/**
 * Runs `checkStore` if the database appears to have been copied while it was open. A copy made after a crash
 * or from a file system snapshot passes. So does a database whose only problems are corrupt rows, because
 * reads detect those. Call this before opening the database for writing, which would checkpoint the -wal file
 * into it. A store that `isSuspect` is checked in any case. Returns whether a check ran and found no problem.
 * @throws BackendCorruptError if the files are inconsistent, or BackendFormatError.
 */
export async function verifyBeforeOpen({ file, driver, isSuspect }: WorkerStart): Promise<boolean> {
  if (!existsBlocking(file)) return false;
  const walBytes = statSync(`${file}-wal`, { throwIfNoEntry: false })?.size;
  try {
    const ErrorType = await errorTypeIfCopied(file, driver, walBytes);
    if (ErrorType === undefined && !isSuspect) return false;

    const { problems, hasOnlyCorruptRows } = await checkStore(dirname(file), driver);
    const [problem] = problems;
    if (problem === undefined) return true;

    const isInconsistentCopy = ErrorType !== undefined && !hasOnlyCorruptRows;
    if (!isInconsistentCopy) return false;
    throw new ErrorType(
      file,
      problem,
      "the database is corrupt or was copied while the server was running; repair it, or restore from a snapshot or backup",
    );
  } finally {
    // A read-only connection leaves these files behind, and the next start would treat them as evidence of a
    // crash.
    if (walBytes === undefined) for (const suffix of ["-wal", "-shm"]) rmSync(file + suffix, { force: true });
  }
}

/** Undefined unless the database appears to be a copy. */
async function errorTypeIfCopied(
  file: string,
  driver: SqliteDriverName | undefined,
  walBytes: number | undefined,
): Promise<typeof BackendCorruptError | undefined> {
  const sqlite = await sqliteDriver(driver);
  requireDiskSpace(sqlite, file);
  let db: SqliteDatabase | undefined;
  try {
    db = openReader(sqlite, file, cacheBytes);
    if (pragmaValue(db, "schema_version") === 0 || !isCopy(db, file, walBytes)) return undefined;
    return sealedOrigin(db, file) === "copy" ? BackendCopyError : BackendCorruptError;
  } catch (error) {
    throwIfLocked(error, file);

    // Leave the error to the writer if it is an I/O error or if the database was closed cleanly (it has no
    // -wal file).
    return walBytes !== undefined && isCorrupt(error) ? BackendCorruptError : undefined;
  } finally {
    db?.close();
  }
}
