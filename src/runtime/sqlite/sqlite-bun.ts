/** The bun:sqlite driver. */
import { connectOnMacos } from "./apple-sqlite.ts";
import {
  immutableUri,
  type OpenOptions,
  type SqliteDatabase,
  type SqliteDriver,
  type SqliteStatement,
  vfsUri,
} from "./sqlite.ts";

/** SQLITE_OPEN_READONLY and SQLITE_OPEN_URI. */
const readOnlyUriFlags = 0x01 | 0x40;
/** SQLITE_OPEN_READWRITE and SQLITE_OPEN_URI. */
const readWriteUriFlags = 0x02 | 0x40;

/**
 * In a compiled binary, Bun responds to a failed read-only open by loading the file into memory. That copy
 * lacks the -wal file and all later writes. Bun finds no file under a URI, and then reports the error.
 */
const uriOf = (file: string): string => `file:${encodeURIComponent(file)}`;

export async function openDriver(): Promise<SqliteDriver> {
  const { Database } = process.getBuiltinModule("bun:sqlite") as typeof import("bun:sqlite");
  const canBeExclusive = process.platform === "linux";
  const isMacos = process.platform === "darwin";
  const connect = (file: string, { readOnly, ignoresWal, vfs }: OpenOptions) => {
    if (vfs && canBeExclusive)
      return new Database(vfsUri(file, vfs, readOnly), readOnly ? readOnlyUriFlags : readWriteUriFlags);
    if (readOnly) return new Database(ignoresWal ? immutableUri(file) : uriOf(file), readOnlyUriFlags);
    return new Database(file, { readwrite: true, create: true });
  };

  return {
    name: "bun:sqlite",
    canBeExclusive,
    open: (file, options): SqliteDatabase => {
      const db = isMacos
        ? connectOnMacos(file, options, () => connect(file, options))
        : connect(file, options);
      return {
        exec: (sql) => db.exec(sql),
        prepare: <Row>(sql: string) => db.prepare(sql) as unknown as SqliteStatement<Row>,
        // This also finalizes the statements. Otherwise the connection and its -wal file remain until they
        // are garbage collected.
        close: () => db.close(true),
      };
    },
  };
}
