/** For tests of a database that another process tries to share. */

import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import type { SqliteDriver } from "../../../runtime/sqlite/sqlite.ts";

/** Returns a driver that behaves as on Windows and macOS. */
export const withoutExclusiveLock = (driver: SqliteDriver): SqliteDriver => ({
  ...driver,
  canBeExclusive: false,
  open: (file, options) => driver.open(file, { ...options, vfs: undefined }),
});

/** Reads `file` as the `sqlite3` shell would. Returns "read", or the error's message. */
export const queryInAnotherProcess = (file: string): string =>
  execFileSync(process.execPath, childArgs(file), { encoding: "utf8" });

/** Resolves with a process that has read `file`, and keeps it open until it is killed. */
export async function holdInAnotherProcess(file: string): Promise<ChildProcess> {
  const child = spawn(process.execPath, [...childArgs(file), "hold"]);
  await once(child.stdout, "data");
  return child;
}

function childArgs(file: string): string[] {
  const child = fileURLToPath(new URL("./query-child.ts", import.meta.url));
  const flags = "deno" in process.versions ? ["run", "-A", "--no-check"] : [];
  return [...flags, child, file];
}
