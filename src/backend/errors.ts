/** The errors of a backend. */
import { CorruptionError } from "../errors/etcd-error.ts";

/** The database is corrupt. `message` names the file and the row or page. docs/corruption.md describes what the server does. */
export class BackendCorruptError extends CorruptionError {
  readonly file: string;
  /** Which row, page or rule: "log row 17", "key \\"a\\" in cur". */
  readonly place: string;

  constructor(file: string, place: string, what: string, cause?: unknown) {
    super(`backend: ${what} (${place}) in ${file}`, cause === undefined ? undefined : { cause });
    this.name = "BackendCorruptError";
    this.file = file;
    this.place = place;
  }
}

/** The database is an inconsistent copy of a running one. Its rows may all be intact. */
export class BackendCopyError extends BackendCorruptError {}

/** Returns undefined if `read` encounters corruption. For optional data: the backend has already reported the error. */
export function unlessCorrupt<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof BackendCorruptError) return undefined;
    throw error;
  }
}

/** The operating system refused: disk full, read error, no permission. */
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

/** Whether a write can be repeated once the disk has room: nothing of it was kept. */
export const isStoreFull = (error: unknown): error is BackendIoError =>
  error instanceof BackendIoError && error.diskFull;

/** The backend was closed, or an earlier write failed. */
export class BackendClosedError extends Error {
  constructor(what = "closed") {
    super(`backend: ${what}`);
    this.name = "BackendClosedError";
  }
}
