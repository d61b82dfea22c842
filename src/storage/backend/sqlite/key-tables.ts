/**
 * Access to `cur` and `tombstone`, which have the same columns. The metadata of a key's latest version is in exactly
 * one of them.
 */
import { toBinaryKey } from "../../../lib/binary-key.ts";
import type { SqliteDatabase, SqliteStatement } from "../../../lib/runtime/sqlite.ts";
import type { BinaryKey } from "../backend.ts";
import { BackendCorruptError } from "../errors.ts";
import { curChecksum, milestoneChecksum } from "./checksums.ts";
import { type CurRow, type KeyTableName, type Lineage, tableOf } from "./schema.ts";
import { isCurIntact, keyName, verifyCur } from "./verify-row.ts";

const metadataColumns = "version, main, sub, create_rev, lease, seq, chain, head_check, older";
export const curColumns = `key, ${metadataColumns}`;

/** A row that was found by its key. */
export type StoredMetadata = Omit<CurRow, "key">;

/** Verified lookups in one table. */
export class KeyTable {
  readonly #name: KeyTableName;
  readonly #file: string;
  readonly #get: SqliteStatement<StoredMetadata>;
  readonly #neighbors: SqliteStatement<CurRow>;

  constructor(db: SqliteDatabase, file: string, name: KeyTableName) {
    this.#name = name;
    this.#file = file;
    this.#get = db.prepare(`SELECT ${metadataColumns} FROM ${name} WHERE key = +?`);
    this.#neighbors =
      db.prepare(`SELECT * FROM (SELECT ${curColumns} FROM ${name} WHERE key < +? ORDER BY key DESC LIMIT 1)
      UNION ALL SELECT * FROM (SELECT ${curColumns} FROM ${name} WHERE key >= +? ORDER BY key LIMIT 1)`);
  }

  /** Returns the key's row. Its absence is not verified. */
  get(key: Uint8Array): StoredMetadata | undefined {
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

/** Stores metadata, and moves a key between the tables when it is deleted or re-created. */
export class KeyTableWriter {
  readonly cur: KeyTable;
  readonly tombstone: KeyTable;
  readonly #file: string;
  readonly #statements: Readonly<Record<KeyTableName, WriteStatements>>;
  readonly #insertMilestone: SqliteStatement;

  constructor(db: SqliteDatabase, file: string) {
    this.#file = file;
    this.cur = new KeyTable(db, file, "cur");
    this.tombstone = new KeyTable(db, file, "tombstone");
    const prepare = (table: KeyTableName) => ({
      insert: db.prepare(`INSERT INTO ${table} (${metadataColumns}, key)
        VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?) ON CONFLICT DO NOTHING`),
      update:
        db.prepare(`UPDATE ${table} SET version = ?, main = ?, sub = ?, create_rev = ?, lease = ?, seq = ?,
        chain = ?, head_check = ?, older = ? WHERE key = +?`),
      remove: db.prepare(`DELETE FROM ${table} WHERE key = +?`),
    });
    this.#statements = { cur: prepare("cur"), tombstone: prepare("tombstone") };
    this.#insertMilestone = db.prepare("INSERT INTO milestone VALUES (?, ?, ?, ?, ?)");
  }

  addMilestone(key: Uint8Array, lineage: Lineage): void {
    const { seq, chain, older } = lineage;
    this.#insertMilestone.run(key, seq, chain, older, milestoneChecksum(lineage, key));
  }

  /**
   * Stores the metadata of a key whose current row is in `storedIn`, or that has none.
   * @throws BackendCorruptError if the tables contradict `storedIn`.
   */
  store(
    key: Uint8Array,
    metadata: Omit<StoredMetadata, "head_check">,
    storedIn: KeyTableName | undefined,
  ): void {
    const { version, main, sub, create_rev, lease, seq, chain, older } = metadata;
    const table = tableOf(version);
    if (storedIn !== undefined && storedIn !== table) this.#statements[storedIn].remove.run(key);
    const { insert, update } = this.#statements[table];
    const checksum = curChecksum(metadata, key);
    const statement = storedIn === table ? update : insert;
    const { changes } = statement.run(
      version,
      main,
      sub,
      create_rev,
      lease,
      seq,
      chain,
      checksum,
      older,
      key,
    );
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
