/**
 * The node:sqlite driver, available in Node 22.13 and newer, Deno and Bun.
 *
 * Deno's `iterate` treats an SQLite error (such as a corrupt page) as the end of the rows, so on Deno all
 * rows are fetched at once.
 */
import type { SqliteDatabase, SqliteDriver, SqliteStatement } from "./sqlite.ts";

export async function openDriver(): Promise<SqliteDriver> {
  const { DatabaseSync } = withoutWarning(() => process.getBuiltinModule("node:sqlite"));
  return {
    name: "node:sqlite",
    open: (file, { readOnly }): SqliteDatabase => {
      const db = new DatabaseSync(file, { readOnly });
      return {
        exec: (sql) => db.exec(sql),
        prepare: <Row>(sql: string) => {
          const statement = db.prepare(sql) as unknown as SqliteStatement<Row>;
          if ("Deno" in globalThis) statement.iterate = statement.all;
          return statement;
        },
        close: () => db.close(),
      };
    },
  };
}

/** Suppresses Node 22's warning that node:sqlite is experimental, which operators cannot act on. */
function withoutWarning<T>(load: () => T): T {
  const { emitWarning } = process;
  process.emitWarning = () => {};
  try {
    return load();
  } finally {
    process.emitWarning = emitWarning;
  }
}
