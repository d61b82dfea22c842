/**
 * Access to `cur` and `tombstone`, which have the same columns. The head of a key's latest version is in exactly
 * one of them.
 */
import { toBinaryKey } from "../../lib/binary-key.ts";
import type { SqliteDatabase, SqliteStatement } from "../../runtime/sqlite.ts";
import type { BinaryKey } from "../backend.ts";
import { BackendCorruptError } from "../errors.ts";
import { curRow, headChecksum } from "./checksums.ts";
import { type CurRow, type HeadTableName, tableOf } from "./schema.ts";
import { isCurIntact, keyName, verifyCur } from "./verify-row.ts";

const headColumns = "version, main, sub, create_rev, lease, seq, chain, head_check";
export const curColumns = `key, ${headColumns}`;

/** A row that was found by its key. */
export type StoredHead = Omit<CurRow, "key">;

/** Verified lookups in one table. */
export class HeadTable {
  readonly #name: HeadTableName;
  readonly #file: string;
  readonly #get: SqliteStatement<StoredHead>;
  readonly #neighbors: SqliteStatement<CurRow>;

  constructor(db: SqliteDatabase, file: string, name: HeadTableName) {
    this.#name = name;
    this.#file = file;
    this.#get = db.prepare(`SELECT ${headColumns} FROM ${name} WHERE key = +?`);
    this.#neighbors =
      db.prepare(`SELECT * FROM (SELECT ${curColumns} FROM ${name} WHERE key < +? ORDER BY key DESC LIMIT 1)
      UNION ALL SELECT * FROM (SELECT ${curColumns} FROM ${name} WHERE key >= +? ORDER BY key LIMIT 1)`);
  }

  /** Returns the key's row. Its absence is not verified. */
  get(key: Uint8Array): StoredHead | undefined {
    const row = this.#get.get(key);
    if (!row) return undefined;
    verifyCur(row, key, this.#file, this.#name);
    return row;
  }

  /**
   * Verifies the last row before `key` and the first row from `key` on, because a search that a corrupt key has
   * misdirected ends next to that key. Returns the row of `key`, if there is one.
   */
  verifyAround(key: Uint8Array): CurRow | undefined {
    const rows = this.#neighbors.all(key, key);
    for (const row of rows) verifyCur(row, row.key, this.#file, this.#name);
    const last = rows.at(-1);
    return last !== undefined && Buffer.compare(last.key, key) === 0 ? last : undefined;
  }

  /** Returns the first key from `key` on, or null if there is none. Returns `key` if corruption prevents the search. */
  firstKeyFrom(key: Uint8Array): BinaryKey | null {
    const rows = this.#neighbors.all(key, key);
    if (!rows.every((row) => isCurIntact(row, row.key, this.#name))) return toBinaryKey(key);
    const last = rows.at(-1);
    return last !== undefined && Buffer.compare(last.key, key) >= 0 ? toBinaryKey(last.key) : null;
  }
}

/** The lowest key above `key`. */
export function justAbove(key: Uint8Array): Uint8Array {
  const above = new Uint8Array(key.length + 1);
  above.set(key);
  return above;
}

type WriteStatements = Readonly<Record<"insert" | "update" | "remove", SqliteStatement>>;

/** Stores heads, and moves a key between the tables when it is deleted or re-created. */
export class HeadWriter {
  readonly cur: HeadTable;
  readonly tombstone: HeadTable;
  readonly #file: string;
  readonly #statements: Readonly<Record<HeadTableName, WriteStatements>>;

  constructor(db: SqliteDatabase, file: string) {
    this.#file = file;
    this.cur = new HeadTable(db, file, "cur");
    this.tombstone = new HeadTable(db, file, "tombstone");
    const prepare = (table: HeadTableName) => ({
      insert: db.prepare(`INSERT INTO ${table} (${headColumns}, key)
        VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?) ON CONFLICT DO NOTHING`),
      update:
        db.prepare(`UPDATE ${table} SET version = ?, main = ?, sub = ?, create_rev = ?, lease = ?, seq = ?,
        chain = ?, head_check = ? WHERE key = +?`),
      remove: db.prepare(`DELETE FROM ${table} WHERE key = +?`),
    });
    this.#statements = { cur: prepare("cur"), tombstone: prepare("tombstone") };
  }

  /**
   * Stores the head of a key whose current row is in `storedIn`, or that has none.
   * @throws BackendCorruptError if the tables contradict `storedIn`.
   */
  store(key: Uint8Array, head: Omit<StoredHead, "head_check">, storedIn: HeadTableName | undefined): void {
    const { version, main, sub, create_rev, lease, seq, chain } = head;
    const table = tableOf(version);
    if (storedIn !== undefined && storedIn !== table) this.#statements[storedIn].remove.run(key);
    const { insert, update } = this.#statements[table];
    const checksum = headChecksum(head, curRow, key);
    const statement = storedIn === table ? update : insert;
    const { changes } = statement.run(version, main, sub, create_rev, lease, seq, chain, checksum, key);
    if (Number(changes) !== 1) throw inconsistentVersion(this.#file, key);
  }
}

export function inconsistentVersion(file: string, key: Uint8Array): BackendCorruptError {
  return new BackendCorruptError(
    file,
    `key ${keyName(key)}`,
    "the new version is inconsistent with the stored version",
  );
}
