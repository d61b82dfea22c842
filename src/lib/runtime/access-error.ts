/** Diagnoses why a file or directory cannot be accessed. */
import { accessSync, constants, mkdtempSync, rmdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { errnoMessage } from "../errno-message.ts";

export interface AccessFailure {
  readonly path: string;
  /** For example, "permission denied for user 1000". */
  readonly reason: string;
}

/**
 * Describes a system error. Adds the user ID to EACCES, because in a container it is often unclear which user
 * must own the file.
 */
export function describeAccessError(cause: unknown): string {
  const userId = (cause as NodeJS.ErrnoException).code === "EACCES" ? process.geteuid?.() : undefined;
  return errnoMessage(cause) + (userId === undefined ? "" : ` for user ${userId}`);
}

/**
 * Finds the file that SQLite could not access. SQLite reports only "unable to open database file" or "attempt
 * to write a readonly database", without the file or the reason, so this function repeats the accesses.
 * Returns undefined if they all succeed.
 */
export function diagnoseDatabaseAccess(database: string): AccessFailure | undefined {
  for (const path of [database, `${database}-wal`, `${database}-shm`]) {
    const reason = accessError(() => accessSync(path, constants.R_OK | constants.W_OK));
    if (reason !== undefined) return { path, reason };
  }
  // A file system that became read-only after an error can still report its files as writable, so attempt an
  // actual change.
  const dir = dirname(database);
  const reason = accessError(() => rmdirSync(mkdtempSync(join(dir, "writable-"))));
  return reason === undefined ? undefined : { path: dir, reason };
}

function accessError(attempt: () => void): string | undefined {
  try {
    attempt();
    return undefined;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "ENOENT" ? undefined : describeAccessError(error);
  }
}
