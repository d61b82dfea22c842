/**
 * Decides whether a store must be checked before it opens, and checks it. Both precede the writer's
 * connection, which would checkpoint the -wal file into the database.
 */
import { dirname } from "node:path";
import { isSameBoot } from "../../../../runtime/boot.ts";
import { existsBlocking } from "../../../../runtime/files/exists.ts";
import type { SqliteDatabase, SqliteDriverName } from "../../../../runtime/sqlite/sqlite.ts";
import { sqliteDriver } from "../../../../runtime/sqlite/sqlite-driver.ts";
import type { CheckResult } from "../../backend.ts";
import { BackendCopyError, BackendCorruptError, inconsistencyError, uncheckedError } from "../../errors.ts";
import { openReader, pragmaValue, requireDiskSpace } from "../format/connection.ts";
import { isCorrupt, throwIfUnavailable } from "../format/failures.ts";
import { isCopy, sealedBoot, sealedOrigin } from "../format/seal.ts";
import type { WorkerStart } from "../protocol.ts";
import { checkStore, type StoreReport } from "./check.ts";
import type { CheckControl, CheckReason } from "./check-control.ts";
import { withoutTraces } from "./reader-files.ts";
import type { CheckObserver } from "./store-check.ts";

/** What the seal shows. */
interface Provenance {
  /** Whether the writer will create the tables. */
  readonly isNew?: boolean;
  /** Set if the database appears to have been copied while it was open: the error if it fails its check. */
  readonly CopyError?: typeof BackendCorruptError | undefined;
  readonly boot?: string | undefined;
}

export interface OpenPlan extends Provenance {
  /** Undefined if the store opens without a check. */
  readonly checkReason: CheckReason | undefined;
}

/**
 * Reads only the seal.
 * @throws BackendIoError if the database is in use or cannot be opened, or the disk has no space to open it.
 */
export async function planOpen(start: WorkerStart): Promise<OpenPlan> {
  const { file, driver } = start;
  const found = existsBlocking(file)
    ? await withoutTraces(file, (walBytes) => readProvenance(file, driver, walBytes))
    : { isNew: true };
  return { ...found, checkReason: checkReasonOf(start, found) };
}

function checkReasonOf(start: WorkerStart, { isNew, CopyError, boot }: Provenance): CheckReason | undefined {
  if (isNew) return undefined;
  if (CopyError !== undefined) return "copy";
  if (start.isSuspect) return "suspected corruption";

  const isFromThisBoot = boot !== undefined && isSameBoot(boot, start.boot);
  return start.checksAfterReboot && !isFromThisBoot ? "reboot" : undefined;
}

/**
 * A copy made after a crash or from a file system snapshot passes, and so does one whose only problems are
 * corrupt rows. Any other store passes unless it is inconsistent.
 * @throws BackendCorruptError if the store does not pass, BackendIoError if a copy cannot be checked, or like
 * `checkStore`.
 */
export async function checkBeforeOpen(
  { file, driver }: WorkerStart,
  { CopyError }: OpenPlan,
  control: CheckControl,
): Promise<CheckResult> {
  const { result, hasOnlyCorruptRows } = await checkUnopened(file, driver, control);
  if (result.kind === "intact") return result;

  if (CopyError !== undefined && result.kind === "not run") throw uncheckedError(file, result.problem);
  if (CopyError !== undefined && !hasOnlyCorruptRows) {
    throw new CopyError(
      file,
      result.problem,
      "the database is corrupt or was copied while the server was running; repair it, or restore from a snapshot or backup",
    );
  }
  if (result.kind === "inconsistent") throw inconsistencyError(file, result.problem);
  return result;
}

/** `checkStore` for the database `file`, which this process does not have open. It leaves no new files. */
export function checkUnopened(
  file: string,
  driver: SqliteDriverName | undefined,
  { onProgress, onRead }: CheckObserver,
): Promise<StoreReport> {
  return withoutTraces(file, () => checkStore(dirname(file), driver, onProgress, onRead));
}

async function readProvenance(
  file: string,
  driver: SqliteDriverName | undefined,
  walBytes: number | undefined,
): Promise<Provenance> {
  const sqlite = await sqliteDriver(driver);
  requireDiskSpace(sqlite, file);
  let db: SqliteDatabase | undefined;
  try {
    db = openReader(sqlite, file, 0);
    if (pragmaValue(db, "schema_version") === 0) return { isNew: true };
    if (!isCopy(db, file, walBytes)) return { boot: sealedBoot(db) };
    return { CopyError: sealedOrigin(db, file) === "copy" ? BackendCopyError : BackendCorruptError };
  } catch (error) {
    throwIfUnavailable(error, file);

    // Leave the error to the writer if it is another I/O error or if the database was closed cleanly (it has
    // no -wal file).
    return walBytes !== undefined && isCorrupt(error) ? { CopyError: BackendCorruptError } : {};
  } finally {
    db?.close();
  }
}
