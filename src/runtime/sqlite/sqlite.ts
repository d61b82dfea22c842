/**
 * A minimal SQLite interface for all runtimes. It is the common subset of `bun:sqlite`, `node:sqlite` and
 * `better-sqlite3`, so their statements are used directly, without wrappers on the hot path.
 *
 * Integers are returned as numbers, so only safe integers may be stored as INTEGER; 64-bit IDs are stored as
 * blobs. (Reading every integer as a bigint costs more than the rest of the row.) Blobs are returned as
 * Uint8Array.
 */
import { pathToFileURL } from "node:url";

export type SqliteParameter = number | string | Uint8Array | null;
export type SqliteValue = number | string | Uint8Array | null;

/**
 * A prepared statement with positional parameters. Use `?`, not `?1`, which better-sqlite3 treats as a named
 * parameter.
 */
export interface SqliteStatement<Row = Record<string, SqliteValue>> {
  /** The first row; null or undefined if there is none. */
  get(...parameters: SqliteParameter[]): Row | null | undefined;
  all(...parameters: SqliteParameter[]): Row[];
  /**
   * Exiting the loop early resets the statement and ends its read transaction. Errors are thrown during
   * iteration.
   */
  iterate(...parameters: SqliteParameter[]): Iterable<Row>;
  run(...parameters: SqliteParameter[]): { readonly changes: number | bigint };
}

export interface SqliteDatabase {
  exec(sql: string): void;
  prepare<Row = Record<string, SqliteValue>>(sql: string): SqliteStatement<Row>;
  close(): void;
}

export interface OpenOptions {
  readonly readOnly: boolean;
  /**
   * A read-only connection takes no locks, and reads the database file alone. better-sqlite3 cannot do that,
   * and throws.
   */
  readonly ignoresWal?: boolean;
  /**
   * For an existing file. Ignored unless the driver `canBeExclusive`.
   * - "unix-excl": the first read of a read-write connection locks out other processes, until this process
   *   has closed its last connection. The WAL's index is then on the heap instead of in a -shm file.
   * - "unix-none" takes no locks.
   */
  readonly vfs?: "unix-excl" | "unix-none" | undefined;
}

export interface SqliteDriver {
  readonly name: SqliteDriverName;
  /** True on Linux if the driver accepts URIs, which better-sqlite3 and Deno without `-A` do not. */
  readonly canBeExclusive: boolean;
  /** Opens `file`, creating it if necessary unless `readOnly` is set. */
  open(file: string, options: OpenOptions): SqliteDatabase;
}

/** The name under which SQLite opens `file` with `vfs`. @see https://sqlite.org/vfs.html */
export const vfsUri = (file: string, vfs: string, readOnly: boolean): string =>
  `${pathToFileURL(file).href}?vfs=${vfs}&mode=${readOnly ? "ro" : "rw"}`;

/** The name under which SQLite opens `file` without its -wal file. @see https://sqlite.org/uri.html */
export const immutableUri = (file: string): string => `${pathToFileURL(file).href}?immutable=1`;

export const sqliteDriverNames = ["bun:sqlite", "node:sqlite", "better-sqlite3"] as const;
export type SqliteDriverName = (typeof sqliteDriverNames)[number];

/** The SQLite primary result codes that etclite handles. */
export const SqliteCode = {
  permission: 3,
  busy: 5,
  noMemory: 7,
  readOnly: 8,
  ioError: 10,
  corrupt: 11,
  full: 13,
  cannotOpen: 14,
  lockProtocol: 15,
  constraint: 19,
  notADatabase: 26,
  /** SQLITE_IOERR_SHMMAP, an extended code: the -shm file could not be memory-mapped. */
  shmMap: 5386,
} as const;

const codeOfName: ReadonlyMap<string, number> = new Map([
  ["SQLITE_PERM", SqliteCode.permission],
  ["SQLITE_BUSY", SqliteCode.busy],
  ["SQLITE_NOMEM", SqliteCode.noMemory],
  ["SQLITE_READONLY", SqliteCode.readOnly],
  ["SQLITE_IOERR", SqliteCode.ioError],
  ["SQLITE_CORRUPT", SqliteCode.corrupt],
  ["SQLITE_FULL", SqliteCode.full],
  ["SQLITE_CANTOPEN", SqliteCode.cannotOpen],
  ["SQLITE_PROTOCOL", SqliteCode.lockProtocol],
  ["SQLITE_CONSTRAINT", SqliteCode.constraint],
  ["SQLITE_NOTADB", SqliteCode.notADatabase],
]);

/**
 * Whether `error` is SQLITE_IOERR_SHMSIZE: the -shm file could not be extended. SQLite does not report why,
 * and the usual reason is a full disk.
 */
export function isShmGrowthError(error: object): boolean {
  const { code, errno, errcode } = error as { code?: unknown; errno?: unknown; errcode?: unknown };
  return errcode === 4874 || errno === 4874 || code === "SQLITE_IOERR_SHMSIZE";
}

const writeErrors: readonly unknown[] = [778, 1546, "SQLITE_IOERR_WRITE", "SQLITE_IOERR_TRUNCATE"];

/** Whether a write or a truncation has failed with an errno that SQLite does not report, such as EDQUOT. */
export function isWriteError(error: object): boolean {
  const { code, errcode } = error as { code?: unknown; errcode?: unknown };
  return writeErrors.includes(errcode ?? code);
}

/**
 * Failed reads. SQLite itself reports most of them as SQLITE_CORRUPT, so these codes are treated in the same
 * way.
 */
const readErrors: readonly unknown[] = [
  266,
  522,
  8458,
  "SQLITE_IOERR_READ",
  "SQLITE_IOERR_SHORT_READ",
  "SQLITE_IOERR_CORRUPTFS",
];

/** The primary result code of an error thrown by any of the drivers; undefined if SQLite did not throw it. */
export function sqliteCodeOf(error: unknown): number | undefined {
  if (typeof error !== "object" || error === null) return undefined;
  const { code, errno, errcode } = error as { code?: unknown; errno?: unknown; errcode?: unknown };
  // node:sqlite has the (extended) code as `errcode`, bun:sqlite as `errno`; better-sqlite3 has only the
  // name.
  if (isShmGrowthError(error)) return SqliteCode.full;
  if (errcode === SqliteCode.shmMap || code === "SQLITE_IOERR_SHMMAP") return SqliteCode.shmMap;
  if (readErrors.includes(errcode ?? code)) return SqliteCode.corrupt;
  if (code === "ERR_SQLITE_ERROR" && typeof errcode === "number") return errcode & 0xff;
  if (typeof code !== "string" || !code.startsWith("SQLITE_")) return undefined;
  if (typeof errno === "number") return errno & 0xff;
  return codeOfName.get(code.split("_").slice(0, 2).join("_"));
}
