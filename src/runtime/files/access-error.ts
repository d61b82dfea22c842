/** Diagnoses why a file or directory cannot be accessed. */
import { accessSync, constants, mkdtempSync, rmdirSync, type Stats, statSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { errnoMessage } from "../../lib/errno-message.ts";

export interface AccessFailure {
  readonly path: string;
  /** The result of `describeAccessError`. */
  readonly reason: string;
  /** The system error. */
  readonly cause: unknown;
}

/**
 * Describes a system error that occurred at `path`. For EACCES, adds the user ID and the remedy, because in a
 * container it is often unclear which user runs the process and which one owns a volume.
 */
export function describeAccessError(cause: unknown, path: string): string {
  const isDenied = (cause as NodeJS.ErrnoException).code === "EACCES";
  const userId = process.geteuid?.();
  if (!isDenied || userId === undefined) return errnoMessage(cause);

  return `${errnoMessage(cause)} for user ${userId}; ${remedyFor(resolve(path), userId)}`;
}

/** If `path` is missing or cannot be examined, the obstacle is one of its ancestors. */
function remedyFor(path: string, userId: number): string {
  const found = statIfPossible(path);
  if (found === undefined) {
    const parent = dirname(path);
    return parent === path ? "check the permissions" : remedyFor(parent, userId);
  }

  if (found.uid === userId) {
    const mode = (found.mode & 0o777).toString(8).padStart(4, "0");
    return `${path} has mode ${mode}: grant access with chmod, or in the SELinux or AppArmor policy`;
  }

  return (
    `${path} belongs to user ${found.uid}: run as that user (in a container, --user ${found.uid}), ` +
    `or give the server's files to user ${userId} (chown -R ${userId})`
  );
}

function statIfPossible(path: string): Stats | undefined {
  try {
    return statSync(path);
  } catch {
    return undefined;
  }
}

/**
 * Finds the file that SQLite could not access. SQLite reports only "unable to open database file" or "attempt
 * to write a readonly database", without the file or the reason, so this function repeats the accesses.
 * Returns undefined if they all succeed.
 */
export function diagnoseDatabaseAccess(database: string): AccessFailure | undefined {
  for (const path of [database, `${database}-wal`, `${database}-shm`]) {
    const failure = failureOf(path, () => accessSync(path, constants.R_OK | constants.W_OK));
    if (failure !== undefined) return failure;
  }
  // A file system that became read-only after an error can still report its files as writable, so attempt an
  // actual change.
  const dir = dirname(database);
  return failureOf(dir, () => rmdirSync(mkdtempSync(join(dir, "writable-"))));
}

function failureOf(path: string, attempt: () => void): AccessFailure | undefined {
  try {
    attempt();
    return undefined;
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    return { path, reason: describeAccessError(cause, path), cause };
  }
}
