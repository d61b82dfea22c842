import { CorruptionError } from "../../codec/errors/etcd-error.ts";

/** Identifies a version. A long key is in its stored form. */
export interface VersionId {
  readonly key: string;
  readonly modRevision: number;
}

/**
 * The database is corrupt. `message` names the file and the row or page. docs/operations/corruption.md
 * describes what the server does.
 */
export class BackendCorruptError extends CorruptionError {
  readonly file: string;
  /** The affected row, page or invariant, for example "log row 17". */
  readonly location: string;
  /**
   * The quoted key of a corrupt version, if it is known. It is for the server log: `message` also reaches
   * clients that may not read that key.
   */
  key: string | undefined;
  /** Set if only the value of this version is corrupt. */
  version: VersionId | undefined;

  constructor(file: string, location: string, what: string, cause?: unknown) {
    super(`backend: ${what} (${location}) in ${file}`, cause === undefined ? undefined : { cause });
    this.name = "BackendCorruptError";
    this.file = file;
    this.location = location;
  }

  /**
   * False if the read returned data that is wrong. True if it failed: SQLite reports EIO and a corrupt page
   * with the same error.
   */
  get mayBeIoError(): boolean {
    return this.cause !== undefined;
  }
}

/** The database is an inconsistent copy of a running one. Its rows may all be intact. */
export class BackendCopyError extends BackendCorruptError {}

/**
 * The error for a store that a check has found inconsistent. It omits the quoted keys of `problem`, because
 * its message reaches clients that may not read them.
 */
export function inconsistencyError(file: string, problem: string): BackendCorruptError {
  const location = problem.replace(/"(?:[^"\\]|\\.)*"/g, '"..."');
  const what =
    "the database is corrupt: its rows contradict each other, as after a write that the disk has lost";
  return new BackendCorruptError(file, location, what);
}

/**
 * Returns the result of `read`, or undefined if it encounters corruption. Use it for optional data; the
 * backend has already reported the error.
 */
export function unlessCorrupt<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof BackendCorruptError) return undefined;
    throw error;
  }
}

/** An I/O failure: disk full, read error or permission denied. */
export class BackendIoError extends Error {
  readonly file: string;
  /** True when the disk, or a quota on it, is full. */
  readonly diskFull: boolean;

  constructor(file: string, what: string, diskFull: boolean, cause?: unknown) {
    super(`backend: ${what} in ${file}`, cause === undefined ? undefined : { cause });
    this.name = "BackendIoError";
    this.file = file;
    this.diskFull = diskFull;
  }
}

/** The error for a store that must pass a check which could not run. It shows nothing about the data. */
export const uncheckedError = (file: string, problem: string): BackendIoError =>
  new BackendIoError(file, `cannot check the database (${problem})`, false);

/**
 * Another version has written the database. It may be intact, so a recovery must not repair or replace it.
 */
export class BackendFormatError extends BackendIoError {}

/**
 * Converts the error of an operation that builds a database in `dir`. A failed read of that one looks like
 * corruption, but shows nothing about the data that it is built from.
 */
export function fromNewDatabase(error: unknown, dir: string): unknown {
  const isInNewDatabase = error instanceof BackendCorruptError && error.file.startsWith(dir);
  if (!isInNewDatabase) return error;

  return new BackendIoError(error.file, `cannot read the new database (${error.location})`, false, error);
}

/** Whether a write failed on a full disk. It was rolled back and can be retried. */
export const isStoreFull = (error: unknown): error is BackendIoError =>
  error instanceof BackendIoError && error.diskFull;

/** The backend was closed, or an earlier write failed. */
export class BackendClosedError extends Error {
  constructor(what = "closed") {
    super(`backend: ${what}`);
    this.name = "BackendClosedError";
  }
}
