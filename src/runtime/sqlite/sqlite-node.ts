/**
 * The node:sqlite driver, available in Node, Deno and Bun.
 *
 * Deno's `iterate` treats an SQLite error (such as a corrupt page) as the end of the rows, so on Deno all
 * rows are fetched at once.
 */
import {
  immutableUri,
  type SqliteDatabase,
  type SqliteDriver,
  type SqliteStatement,
  vfsUri,
} from "./sqlite.ts";

export async function openDriver(): Promise<SqliteDriver> {
  const { DatabaseSync } = process.getBuiltinModule("node:sqlite");
  const canBeExclusive = process.platform === "linux" && acceptsUris();
  return {
    name: "node:sqlite",
    canBeExclusive,
    open: (file, { readOnly, ignoresWal, vfs }): SqliteDatabase => {
      const name = vfs && canBeExclusive ? vfsUri(file, vfs, readOnly) : file;
      const db = new DatabaseSync(ignoresWal ? immutableUri(file) : name, { readOnly });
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

interface DenoPermissions {
  querySync(request: { name: string }): { state: string; partial: boolean };
}

/** Deno takes a URI for a relative path unless it has every permission. An attempt could prompt the user. */
function acceptsUris(): boolean {
  const { Deno } = globalThis as { Deno?: { permissions: DenoPermissions } };
  if (Deno === undefined) return true;

  return ["read", "write", "net", "env", "sys", "run", "ffi", "import"].every((name) => {
    const { state, partial } = Deno.permissions.querySync({ name });
    return state === "granted" && !partial;
  });
}
