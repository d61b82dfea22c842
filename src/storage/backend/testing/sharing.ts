/** For tests of a database that another process tries to share. */
import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import type { SqliteDriver } from "../../../lib/runtime/sqlite/sqlite.ts";

/** Returns a driver that behaves as on Windows and macOS. */
export const withoutExclusiveLock = (driver: SqliteDriver): SqliteDriver => ({
  ...driver,
  canBeExclusive: false,
  open: (file, options) => driver.open(file, { ...options, isExclusive: false }),
});

/** Reads `file` as the `sqlite3` shell would. Returns "read", or the error's message. */
export function queryInAnotherProcess(file: string): string {
  const child = fileURLToPath(new URL("./query-child.ts", import.meta.url));
  const flags = "deno" in process.versions ? ["run", "-A", "--no-check"] : [];
  return execFileSync(process.execPath, [...flags, child, file], { encoding: "utf8" });
}
