/**
 * The node:sqlite driver, available in Node 22.13 and newer, Deno and Bun.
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
  const { DatabaseSync } = withoutWarning(() => process.getBuiltinModule("node:sqlite"));
  const probe = new DatabaseSync(":memory:");
  const empty = probe.prepare("SELECT x'' AS value").get()!["value"]!;
  const bindsEmptyAsNull = probe.prepare("SELECT ? AS value").get(empty)!["value"] === null;
  probe.close();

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
          if (bindsEmptyAsNull) fixEmptyBlobs(statement);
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

const emptyBlob = new Uint8Array(new ArrayBuffer(1), 0, 0);

/**
 * On Node 22, an empty array may have a null pointer, which SQLite binds as NULL. Replaces such parameters.
 */
function fixEmptyBlobs(statement: SqliteStatement<unknown>): void {
  for (const name of ["get", "all", "iterate", "run"] as const) {
    const method = statement[name].bind(statement);
    statement[name] = (...parameters) =>
      method(
        ...parameters.map((each) => (each instanceof Uint8Array && each.length === 0 ? emptyBlob : each)),
      ) as never;
  }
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
