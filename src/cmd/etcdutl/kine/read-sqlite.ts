/** Reads kine's SQLite file. */
import { open } from "node:fs/promises";
import { SqliteCode, sqliteCodeOf } from "../../../runtime/sqlite/sqlite.ts";
import { sqliteDriver } from "../../../runtime/sqlite/sqlite-driver.ts";
import { goFileError } from "../exit-codes.ts";
import type { KineSource } from "./kine-table.ts";

/** Earlier versions of kine declare `name` as INTEGER, so SQLite stores a key such as "7" as a number. */
const columns = {
  key: "CAST(name AS BLOB)",
  value: "CAST(value AS BLOB)",
  // The cast would load the value.
  valueBytes: "CASE typeof(value) WHEN 'text' THEN length(CAST(value AS BLOB)) ELSE length(value) END",
};

/** Reads `path`, including the transactions in its `-wal` file. Neither file is modified. */
export function sqliteSource(path: string): KineSource {
  const explained = <T>(action: () => T): T => {
    try {
      return action();
    } catch (error) {
      throw new Error(explain(path, error), { cause: error });
    }
  };
  return async (use) => {
    await checkReadable(path);
    const driver = await sqliteDriver();
    const db = explained(() => driver.open(path, { readOnly: true }));
    const query = async (sql: string) => explained(() => db.prepare(sql).all());
    try {
      explained(() => db.exec("PRAGMA busy_timeout = 10000; BEGIN"));
      if ((await query("SELECT 1 FROM sqlite_master WHERE type = 'table' AND name = 'kine'")).length === 0) {
        throw new Error(
          `${path} has no table named kine; expected kine's database, such as k3s's server/db/state.db`,
        );
      }
      return await use({ location: path, columns, query });
    } finally {
      db.close();
    }
  };
}

/** SQLite reports the same error for a missing file, a directory and missing permissions. */
async function checkReadable(path: string): Promise<void> {
  try {
    const file = await open(path, "r");
    await file.read(new Uint8Array(1), 0, 1, 0).finally(() => file.close());
  } catch (error) {
    throw goFileError("open", path, error);
  }
}

function explain(path: string, error: unknown): string {
  const code = sqliteCodeOf(error);
  if (code === SqliteCode.notADatabase) return `${path} is not an SQLite database`;
  const text = `cannot read ${path}: ${(error as Error).message}`;
  if (code !== SqliteCode.cannotOpen && code !== SqliteCode.readOnly) return text;
  return `${text}. SQLite must create ${path}-shm to read it: copy the file and any ${path}-wal to a writable directory`;
}
