/** The bun:sqlite driver. */
import type { SqliteDatabase, SqliteDriver, SqliteStatement } from "./sqlite.ts";

export async function openDriver(): Promise<SqliteDriver> {
  const { Database } = await import("bun:sqlite");
  return {
    name: "bun:sqlite",
    open: (file, { readOnly }): SqliteDatabase => {
      const db = new Database(file, readOnly ? { readonly: true } : { readwrite: true, create: true });
      return {
        exec: (sql) => db.exec(sql),
        prepare: <Row>(sql: string) => db.prepare(sql) as unknown as SqliteStatement<Row>,
        close: () => {
          try {
            // Also finalizes statements. Otherwise the connection and its -wal file remain until they are garbage collected.
            db.close(true);
          } catch {
            // Earlier versions of Bun throw if there are statements.
            db.close(false);
          }
        },
      };
    },
  };
}
