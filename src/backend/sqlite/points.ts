/** Single-key reads. */
import { fromBinaryKey } from "../../lib/binary-key.ts";
import type { SqliteDatabase, SqliteStatement } from "../../runtime/sqlite.ts";
import type { BinaryKey, Version, VersionHead } from "../backend.ts";
import { BackendCorruptError } from "../errors.ts";
import { headFrom, versionFrom } from "./heads.ts";
import type { Horizon } from "./horizon.ts";
import type { KnownKeys } from "./known-keys.ts";
import type { PastReader } from "./past.ts";
import type { CurRow, LogRow } from "./schema.ts";
import type { ValueReader } from "./value-file.ts";
import { keyName, verifyCur, verifyLogRow } from "./verify-row.ts";

/**
 * Columns of the join of `cur` and `log`. Shared columns are taken from `cur` and verified against the
 * checksum from `log`, which validates both rows and the link between them.
 */
export const joinedColumns = `c.key AS key, c.version AS version, c.main AS main, c.seq AS seq, c.chain AS chain,
  l.sub AS sub, l.create_rev AS create_rev, l.lease AS lease, l.prev AS prev, l.head_check AS head_check,
  l.value_check AS value_check, l.value AS value`;
export const joined = `SELECT ${joinedColumns} FROM cur c LEFT JOIN log l ON l.seq = c.seq`;
/**
 * Like `joined`, but reads `log` only for live keys. `cur` has all of a tombstone's data, and tens of
 * thousands of tombstones may separate two live keys. Tombstones are verified with the checksum from `cur`,
 * which also catches a row that corruption turned into one.
 */
export const joinedLive = `SELECT c.key AS key, c.version AS version, c.main AS main, c.seq AS seq, c.chain AS chain,
  coalesce(l.sub, c.sub) AS sub, coalesce(l.create_rev, c.create_rev) AS create_rev, l.lease AS lease, l.prev AS prev,
  coalesce(l.head_check, c.head_check) AS head_check, l.value_check AS value_check, l.value AS value
  FROM cur c LEFT JOIN log l ON l.seq = iif(c.version = 0, NULL, c.seq)`;
export const curColumns = "key, version, main, sub, create_rev, lease, seq, chain, head_check";

/** Throws unless both rows exist and are intact. */
export function verifyJoined(row: LogRow, file: string): void {
  if (row.prev === null) {
    const location = `row of cur, key ${keyName(row.key)}`;
    throw new BackendCorruptError(
      file,
      location,
      `the key's latest version is missing from the log table (row ${row.seq})`,
    );
  }
  verifyLogRow(row, file);
}

/** Throws unless a row returned by `joinedLive` is intact. */
export function verifyJoinedLive(row: LogRow, file: string): void {
  if (row.version === 0) verifyCur(row, row.key, file);
  else verifyJoined(row, file);
}

export class PointReader {
  readonly #file: string;
  readonly #horizon: Horizon;
  readonly #past: PastReader;
  readonly #keys: KnownKeys;
  readonly #values: ValueReader;
  readonly #head: SqliteStatement<Omit<CurRow, "key">>;
  readonly #latest: SqliteStatement<LogRow>;
  readonly #neighbors: SqliteStatement<CurRow>;

  constructor(
    db: SqliteDatabase,
    file: string,
    horizon: Horizon,
    past: PastReader,
    keys: KnownKeys,
    values: ValueReader,
  ) {
    this.#values = values;
    this.#file = file;
    this.#horizon = horizon;
    this.#past = past;
    this.#keys = keys;
    this.#head = db.prepare(
      "SELECT version, main, sub, create_rev, lease, seq, chain, head_check FROM cur WHERE key = +?",
    );
    this.#latest = db.prepare(`${joined} WHERE c.key = +?`);
    this.#neighbors =
      db.prepare(`SELECT * FROM (SELECT ${curColumns} FROM cur WHERE key < +? ORDER BY key DESC LIMIT 1)
      UNION ALL SELECT * FROM (SELECT ${curColumns} FROM cur WHERE key > +? ORDER BY key LIMIT 1)`);
  }

  latestHead(key: BinaryKey): VersionHead | undefined {
    const bytes = fromBinaryKey(key);
    if (this.#keys.isMissing(bytes)) return undefined;
    const row = this.#head.get(bytes);
    if (!row) return this.#notFound(bytes);
    verifyCur(row as CurRow, bytes, this.#file);
    if (row.seq >= this.#horizon.nextSeq) {
      const location = `row of cur, key ${keyName(key)}`;
      throw new BackendCorruptError(
        this.#file,
        location,
        `the key's latest version is beyond the end of the log table (row ${row.seq})`,
      );
    }
    return headFrom(row, key);
  }

  versionAt(key: BinaryKey, at: number, link?: number): Version | undefined {
    const bytes = fromBinaryKey(key);
    const linked = link ? this.#past.linkedVersion(bytes, link, at) : undefined;
    if (linked) return versionFrom(linked, key, this.#values.valueOf(linked));
    if (this.#keys.isMissing(bytes)) return undefined;
    const latest = this.#latest.get(bytes);
    if (!latest) return this.#notFound(bytes);
    verifyJoined(latest, this.#file);
    const row = latest.main <= at ? latest : this.#past.versionBefore(bytes, latest, at);
    return row && versionFrom(row, key, this.#values.valueOf(row));
  }

  #notFound(key: Uint8Array): undefined {
    this.#keys.recordMiss();
    this.verifyAround(key);
  }

  /** Verifies the neighbors of `key`. A search that a corrupt key has misdirected ends next to that key. */
  verifyAround(key: Uint8Array): void {
    for (const row of this.#neighbors.all(key, key)) verifyCur(row, row.key, this.#file);
  }
}
