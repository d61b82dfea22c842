/** Why the system refuses a file or a folder. */
import { accessSync, constants, mkdtempSync, rmdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { errnoMessage } from "../lib/errno-message.ts";

export interface Refusal {
  readonly path: string;
  /** "permission denied for user 1000", say. */
  readonly why: string;
}

/** In a container it is a riddle who was denied, and whom the file has to belong to. */
export function refusalWords(cause: unknown): string {
  const userId = (cause as NodeJS.ErrnoException).code === "EACCES" ? process.geteuid?.() : undefined;
  return errnoMessage(cause) + (userId === undefined ? "" : ` for user ${userId}`);
}

/**
 * SQLite says "unable to open database file" or "attempt to write a readonly database", and neither which of its files that was
 * nor why. So what it did is tried again. Undefined if nothing is refused.
 */
export function refusalOfDatabase(database: string): Refusal | undefined {
  for (const path of [database, `${database}-wal`, `${database}-shm`]) {
    const why = whyNot(() => accessSync(path, constants.R_OK | constants.W_OK));
    if (why !== undefined) return { path, why };
  }
  // A disk that became read-only after an error still says that its files can be written. Only a change is refused.
  const dir = dirname(database);
  const why = whyNot(() => rmdirSync(mkdtempSync(join(dir, "writable-"))));
  return why === undefined ? undefined : { path: dir, why };
}

function whyNot(attempt: () => void): string | undefined {
  try {
    attempt();
    return undefined;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "ENOENT" ? undefined : refusalWords(error);
  }
}
