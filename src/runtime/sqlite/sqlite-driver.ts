/** Selects and loads the SQLite driver of the current runtime. */
import type { SqliteDriver, SqliteDriverName } from "./sqlite.ts";

/**
 * Loads the driver `name`, or the best available one: bun:sqlite on Bun (it binds parameters faster),
 * otherwise node:sqlite. better-sqlite3 is the fallback for a Node that was built or started without
 * node:sqlite.
 * @throws Error if no driver is available.
 */
export async function sqliteDriver(name?: SqliteDriverName): Promise<SqliteDriver> {
  if (name !== undefined) return await load(name);
  if ("bun" in process.versions) return await load("bun:sqlite");
  for (const candidate of ["node:sqlite", "better-sqlite3"] as const) {
    try {
      return await load(candidate);
    } catch {
      // Try the next driver.
    }
  }
  throw new Error("no SQLite driver: use a Node that has node:sqlite, or install better-sqlite3");
}

async function load(name: SqliteDriverName): Promise<SqliteDriver> {
  switch (name) {
    case "bun:sqlite":
      return (await import("./sqlite-bun.ts")).openDriver();
    case "node:sqlite":
      return (await import("./sqlite-node.ts")).openDriver();
    case "better-sqlite3":
      return (await import("./sqlite-better.ts")).openDriver();
  }
}
