/**
 * Read-only check of an entire store: SQLite's structure, every checksum, and the consistency of all tables.
 * See DESIGN.md.
 */

import { join } from "node:path";
import { nodeDisk } from "../../../../runtime/disk/disk.ts";
import { existsBlocking } from "../../../../runtime/files/exists.ts";
import type { SqliteDatabase, SqliteDriver, SqliteDriverName } from "../../../../runtime/sqlite/sqlite.ts";
import { sqliteDriver } from "../../../../runtime/sqlite/sqlite-driver.ts";
import { systemClock } from "../../../../runtime/system-clock.ts";
import type { BinaryKey, CheckResult } from "../../backend.ts";
import { BackendFormatError } from "../../errors.ts";
import { openReader } from "../format/connection.ts";
import { isCorrupt, throwIfLocked, toBackendError } from "../format/failures.ts";
import { headerProblems } from "../format/header.ts";
import { fileName } from "../format/schema.ts";
import type { State } from "../format/state.ts";
import { CheckAborted } from "./check-control.ts";
import { confirmStoreRead } from "./confirm.ts";
import { Findings, ProblemLimitReached } from "./findings.ts";
import { BadSectors } from "./pages/bad-sectors.ts";
import { DatabaseFiles } from "./pages/database-pages.ts";
import { type CheckObserver, type OnCheckProgress, StoreCheck } from "./store-check.ts";

export type { OnCheckProgress };

export interface StoreReport {
  /** Up to 100 problem descriptions; empty if the store is intact. */
  readonly problems: readonly string[];
  readonly result: CheckResult;
  /**
   * Whether rows that fail their checksums explain all problems. That is stricter than "unreadable": a copy
   * that mixes files from different times can have unreadable pages and large values, but no such rows.
   */
  readonly hasOnlyCorruptRows?: boolean;
  readonly versions: number;
  /** The keys that exist at the latest revision. */
  readonly keys: number;
  /** Undefined if it could not be read. */
  readonly state: State | undefined;
  /** The rows of each bucket. The modules that own the buckets validate their contents. */
  readonly meta: ReadonlyMap<string, Map<BinaryKey, Uint8Array>>;
}

const cacheBytes = 2 * 1024 * 1024;

const nothingRead = { versions: 0, keys: 0, state: undefined, meta: new Map() };

/**
 * Checks the store in `dir` without modifying it. Corruption and I/O errors during the check are returned as
 * problems, once a second check has confirmed them. It blocks its thread, and nothing may write to the store
 * meanwhile. It opens and closes the database file, so a store that this process has open loses its lock.
 * @throws BackendFormatError, CheckAborted, or BackendIoError if another process has the database open.
 */
export function checkStore(
  dir: string,
  driver?: SqliteDriverName,
  onProgress?: OnCheckProgress,
  onRead?: CheckObserver["onRead"],
): Promise<StoreReport> {
  const file = join(dir, fileName);
  let badSectors: BadSectors | undefined;

  const attempt = async (hasLastingIoError: boolean) => {
    badSectors = hasLastingIoError ? new BadSectors(systemClock) : undefined;

    // A folio whose read has failed stays in the page cache, and would fail SQLite's reads of all its pages.
    if (hasLastingIoError) await nodeDisk.dropCache?.(file).catch(() => {});
    return checkOnce(dir, driver, { onProgress, onRead }, badSectors);
  };

  // Beside a bad sector, only a contradiction causes a repair, and is worth another attempt.
  const findingOf = ({ problems, result: { kind } }: StoreReport) => {
    const hasFailedReads =
      badSectors !== undefined && (badSectors.hasTimedOut || badSectors.problem !== undefined);
    const isFinal = kind === "intact" || (hasFailedReads && kind !== "inconsistent");
    return isFinal ? undefined : [kind, ...problems].join();
  };
  return confirmStoreRead(file, attempt, findingOf, onRead);
}

/** `checkStore` without confirmation. Without `badSectors`, it ends at the first page that fails with EIO. */
export async function checkOnce(
  dir: string,
  driver?: SqliteDriverName,
  observer: CheckObserver = {},
  badSectors?: BadSectors,
): Promise<StoreReport> {
  const file = join(dir, fileName);
  if (!existsBlocking(file)) {
    const problem = `${file} is missing`;
    return { ...nothingRead, problems: [problem], result: { kind: "not run", problem } };
  }

  const sqlite = await sqliteDriver(driver);
  const files = new DatabaseFiles(file, badSectors);
  try {
    return checkFiles(sqlite, files, observer);
  } finally {
    files.close();
  }
}

/** Like `checkOnce`, but leaves `files` open, so that a store which this process has open keeps its lock. */
export function checkFiles(sqlite: SqliteDriver, files: DatabaseFiles, observer: CheckObserver): StoreReport {
  const { file, badSectors } = files;
  const findings = new Findings();
  const { problems } = findings;
  let db: SqliteDatabase | undefined;
  let check: StoreCheck | undefined;
  let hasOnlyCorruptRows = false;
  /** An error that says nothing about the data. */
  let obstacle: string | undefined;
  try {
    // SQLite would report a disk that has gone as a corrupt database.
    files.probe();

    problems.push(...headerProblems(file, files.database));
    const isHeaderValid = problems.length === 0;
    db = openReader(sqlite, file, cacheBytes);
    check = new StoreCheck(db, files, findings, observer);
    check.run();
    hasOnlyCorruptRows = isHeaderValid && findings.hasOnlyCorruptRows;
  } catch (error) {
    if (error instanceof BackendFormatError || error instanceof CheckAborted) throw error;
    throwIfLocked(error, file);

    if (!(error instanceof ProblemLimitReached)) {
      const { message } = toBackendError(error, file);
      problems.push(message);
      if (!isCorrupt(error)) obstacle = message;
    }
  } finally {
    db?.close();
  }

  const skipped = badSectors?.problem;
  if (skipped !== undefined) {
    problems.unshift(skipped);
    hasOnlyCorruptRows = false;
  }

  const { versions, keys, state, meta } = check ?? nothingRead;
  const result = resultOf(findings, obstacle, skipped !== undefined);
  return { problems, result, hasOnlyCorruptRows, versions, keys, state, meta };
}

function resultOf(
  { contradiction, onlyVersion: version, oldestLost, problems: [problem] }: Findings,
  obstacle: string | undefined,
  hasBadSectors: boolean,
): CheckResult {
  if (contradiction !== undefined) return { kind: "inconsistent", problem: contradiction };
  if (obstacle !== undefined) return { kind: "not run", problem: obstacle };
  if (problem === undefined) return { kind: "intact" };
  return {
    kind: "unreadable",
    problem,
    ...(version && { version }),
    ...(oldestLost && { oldestLost }),
    ...(hasBadSectors && { hasBadSectors }),
  };
}
