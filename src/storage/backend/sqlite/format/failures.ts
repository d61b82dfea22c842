/** Converts SQLite errors to backend errors, and serializes errors for transfer between threads. */
import { isNoSpaceError } from "../../../../lib/disk.ts";
import { errnoMessage } from "../../../../lib/errno-message.ts";
import { probeSpace } from "../../../../runtime/disk/disk-space.ts";
import { diagnoseDatabaseAccess } from "../../../../runtime/files/access-error.ts";
import {
  isShmGrowthError,
  isWriteError,
  SqliteCode,
  sqliteCodeOf,
} from "../../../../runtime/sqlite/sqlite.ts";
import { isMainThread } from "../../../../runtime/start-worker.ts";
import { BackendClosedError, BackendCopyError, BackendCorruptError, BackendIoError } from "../../errors.ts";
import { isOutOfSpace } from "../../space.ts";

/** Matches SQLite's messages for an unrecognized header, for which there is no specific error code. */
const unsupported = /^(unsupported file format|.*malformed database schema)/;

const fullText = "no space left on the disk";
const shmGrowthText = "cannot extend the -shm file (the disk is full or has failed)";

/** More than one write of SQLite, so that the probe does not fit into a remainder of the quota. */
const probeBytes = 1024 * 1024;

/** How many failed writes `WriteErrors` takes for a shortage that has already ended. */
const unexplainedWritesMax = 3;

/**
 * Converts the errors of a writer that can repeat a write. Space may be freed between a write and the probe
 * for its cause, in particular by the member's own reserve. The first few writes that fail on a writable disk
 * therefore count as a full disk too. A disk that keeps failing them still stops the writer.
 */
export class WriteErrors {
  readonly #file: string;
  /** Since the last confirmed shortage. */
  #unexplained = 0;

  constructor(file: string) {
    this.#file = file;
  }

  convert(cause: unknown): Error {
    const error = toBackendError(cause, this.#file);
    if (isOutOfSpace(error)) {
      this.#unexplained = 0;
      return error;
    }

    const isFailedWrite = cause instanceof Error && isWriteError(cause);
    if (!isFailedWrite || this.#unexplained === unexplainedWritesMax) return error;

    const obstacle = diagnoseDatabaseAccess(this.#file);
    if (obstacle !== undefined && !isNoSpaceError(obstacle.cause)) return error;

    this.#unexplained++;
    return new BackendIoError(this.#file, `${cause.message} (the disk may be full or failing)`, true, cause);
  }
}

/**
 * Call it before an error counts as a finding about the database.
 * @throws BackendIoError if another process has the database locked, which shows nothing about its contents.
 */
export function throwIfLocked(error: unknown, file: string): void {
  if (sqliteCodeOf(error) === SqliteCode.busy) throw toBackendError(error, file);
}

/**
 * Call it before an error counts as the answer to a question about the database, because a later attempt to
 * open that may succeed. A full disk is left to the writer, whose caller waits for space.
 * @throws BackendIoError if the database is locked, or one of its files cannot be opened.
 */
export function throwIfUnavailable(error: unknown, file: string): void {
  throwIfLocked(error, file);
  if (sqliteCodeOf(error) !== SqliteCode.cannotOpen) return;

  const converted = toBackendError(error, file);
  if (!isOutOfSpace(converted)) throw converted;
}

/** Whether `error`, from SQLite or from the backend, reports corruption or a failed read. */
export const isCorrupt = (error: unknown): boolean =>
  toBackendError(error, "") instanceof BackendCorruptError;

/** Returns the result of `read`, or undefined if it fails with an error that `isCorrupt` accepts. */
export function unlessUnreadable<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (isCorrupt(error)) return undefined;
    throw error;
  }
}

/**
 * Converts an error of SQLite or of a system call to a backend error. Other errors are returned unchanged.
 * A failed fsync never counts as a full disk, because data may be lost after it.
 */
export function toBackendError(error: unknown, file: string): Error {
  if (!(error instanceof Error)) return new Error(String(error));
  switch (sqliteCodeOf(error)) {
    case SqliteCode.corrupt:
      return new BackendCorruptError(file, error.message, "the database is corrupt", error);
    // The backend's inserts cannot violate a constraint unless the database is corrupt.
    case SqliteCode.constraint:
      return new BackendCorruptError(file, error.message, "a table has an unexpected row", error);
    case SqliteCode.notADatabase:
      return new BackendCorruptError(file, error.message, "the file is not a database", error);
    case SqliteCode.full:
      return new BackendIoError(file, isShmGrowthError(error) ? shmGrowthText : fullText, true, error);
    case SqliteCode.readOnly:
    case SqliteCode.cannotOpen: {
      const accessError = file === "" ? undefined : diagnoseDatabaseAccess(file);
      return new BackendIoError(
        accessError?.path ?? file,
        accessError?.reason ?? error.message,
        isNoSpaceError(accessError?.cause),
        error,
      );
    }
    case SqliteCode.permission:
    case SqliteCode.noMemory:
    case SqliteCode.lockProtocol:
      return new BackendIoError(file, error.message, false, error);
    case SqliteCode.shmMap:
      return noSharedMemory(file, error);
    case SqliteCode.ioError:
      return fromIoError(error, file);
    case SqliteCode.busy:
      return new BackendIoError(
        file,
        `${error.message} (close the other program that has it open)`,
        false,
        error,
      );
    default:
      return fromUncodedError(error, file);
  }
}

/** SQLite reports a used-up quota, and a file system that has become read-only, as plain I/O errors. */
function fromIoError(error: Error, file: string): BackendIoError {
  // The diagnosis writes, so it could block the event loop.
  if (isMainThread() || file === "") return new BackendIoError(file, error.message, false, error);

  const shortage = isWriteError(error) ? probeSpace(`${file}.tmp`, probeBytes) : undefined;
  if (shortage !== undefined) return new BackendIoError(file, errnoMessage(shortage), true, error);

  const reason = diagnoseDatabaseAccess(file)?.reason;
  return new BackendIoError(file, reason ? `${error.message} (${reason})` : error.message, false, error);
}

/** Converts an error that has none of the result codes above. */
function fromUncodedError(error: Error, file: string): Error {
  // node:sqlite throws on integers outside the safe range, and the backend never stores one.
  const isOutOfRange = (error as { code?: unknown }).code === "ERR_OUT_OF_RANGE";
  if (isOutOfRange || unsupported.test(error.message)) {
    return new BackendCorruptError(file, error.message, "the database is corrupt", error);
  }

  // The error of a call on a descriptor names no file, and only a backend error keeps its class when it is
  // passed to another thread.
  return "syscall" in error ? new BackendIoError(file, error.message, false, error) : error;
}

/** The file system cannot map files for writing, as on JFFS2. */
export const noSharedMemory = (file: string, cause?: unknown): BackendIoError =>
  new BackendIoError(
    file,
    "the file system does not support SQLite's WAL mode (no shared memory); use a file system with writable mmap for the database",
    false,
    cause,
  );

/** An error as a plain object, so that its class can be restored in another thread. */
export interface Failure {
  readonly kind: "corrupt" | "copy" | "io" | "closed" | "other";
  readonly message: string;
  readonly stack: string | undefined;
  readonly file: string;
  readonly location: string;
  readonly diskFull: boolean;
  readonly mayBeIoError?: boolean;
}

export function toFailure(error: Error): Failure {
  const base = { message: error.message, stack: error.stack, file: "", location: "", diskFull: false };
  if (error instanceof BackendCorruptError) {
    const kind = error instanceof BackendCopyError ? "copy" : "corrupt";
    return { ...base, kind, file: error.file, location: error.location, mayBeIoError: error.mayBeIoError };
  }
  if (error instanceof BackendIoError) {
    return { ...base, kind: "io", file: error.file, diskFull: error.diskFull };
  }
  return { ...base, kind: error instanceof BackendClosedError ? "closed" : "other" };
}

export function fromFailure(failure: Failure): Error {
  const error = revive(failure);
  error.message = failure.message;
  if (failure.stack !== undefined) error.stack = failure.stack;
  return error;
}

function revive({ kind, file, location, diskFull, message, mayBeIoError }: Failure): Error {
  switch (kind) {
    case "corrupt":
      return new BackendCorruptError(file, location, message, mayBeIoError ? message : undefined);
    case "copy":
      return new BackendCopyError(file, location, message);
    case "io":
      return new BackendIoError(file, message, diskFull);
    case "closed":
      return new BackendClosedError();
    case "other":
      return new Error(message);
  }
}
