/**
 * The better-sqlite3 driver, the fallback for a Node without node:sqlite. It is a native addon that users
 * must install themselves. The module name is computed, so that bundlers do not include it in the executable.
 */
import { immutableUri, type SqliteDatabase, type SqliteDriver, type SqliteStatement } from "./sqlite.ts";

interface BetterDatabase {
  exec(sql: string): void;
  prepare(sql: string): BetterStatement;
  close(): void;
}
/** `reader` is false for statements that return no rows. */
type BetterStatement = SqliteStatement & { readonly reader: boolean };
type BetterModule = new (file: string, options: { readonly: boolean }) => BetterDatabase;

/** Workers inherit the addon's path under this key. Their inlined code has no location to resolve it from. */
const pathKey = "etclite: path of better-sqlite3";

function loadAddon(): BetterModule {
  const { createRequire } = process.getBuiltinModule("node:module");
  const { getEnvironmentData, setEnvironmentData } = process.getBuiltinModule("node:worker_threads");
  const specifier = ["better", "sqlite3"].join("-");

  const inherited = getEnvironmentData(pathKey) as string | undefined;
  const path = inherited ?? createRequire(import.meta.url).resolve(specifier);
  setEnvironmentData(pathKey, path);
  return createRequire(path)(path);
}

export async function openDriver(): Promise<SqliteDriver> {
  const Database = loadAddon();
  return {
    name: "better-sqlite3",
    canBeExclusive: false,
    open: (file, { readOnly, ignoresWal }): SqliteDatabase => {
      const db = new Database(ignoresWal ? immutableUri(file) : file, { readonly: readOnly });
      return {
        exec: (sql) => {
          db.exec(sql);
        },
        prepare: <Row>(sql: string): SqliteStatement<Row> => {
          const statement = db.prepare(sql);
          if (statement.reader) return statement as unknown as SqliteStatement<Row>;
          // better-sqlite3 throws on `get` and `all` for a statement that returns no data; the other drivers
          // return no rows.
          const run = statement.run.bind(statement);
          const all: SqliteStatement<Row>["all"] = (...parameters) => {
            run(...parameters);
            return [];
          };
          return { run, all, iterate: all, get: (...parameters) => all(...parameters)[0] };
        },
        close: () => db.close(),
      };
    },
  };
}
