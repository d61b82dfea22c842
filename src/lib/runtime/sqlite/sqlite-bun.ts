/** The bun:sqlite driver. */
import { immutableUri, type SqliteDatabase, type SqliteDriver, type SqliteStatement } from "./sqlite.ts";

/** SQLITE_OPEN_READONLY and SQLITE_OPEN_URI. */
const readOnlyUriFlags = 0x01 | 0x40;

export async function openDriver(): Promise<SqliteDriver> {
  const { Database } = process.getBuiltinModule("bun:sqlite") as typeof import("bun:sqlite");
  return {
    name: "bun:sqlite",
    open: (file, { readOnly, ignoresWal }): SqliteDatabase => {
      const mode = readOnly ? { readonly: true } : { readwrite: true, create: true };
      const db = ignoresWal ? new Database(immutableUri(file), readOnlyUriFlags) : new Database(file, mode);
      return {
        exec: (sql) => db.exec(sql),
        prepare: <Row>(sql: string) => db.prepare(sql) as unknown as SqliteStatement<Row>,
        close: () => {
          try {
            // Also finalizes statements. Otherwise the connection and its -wal file remain until they are
            // garbage collected.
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
