/**
 * Access to `cur` and `tombstone`, which have the same columns. The metadata of a key's latest version is in
 * exactly one of them.
 */

import { toBinaryKey } from "../../../../lib/binary-key.ts";
import { type LeaseId, noLease } from "../../../../lib/ids.ts";
import type { SqliteDatabase, SqliteStatement } from "../../../../runtime/sqlite/sqlite.ts";
import type { BinaryKey } from "../../backend.ts";
import { BackendCorruptError, unlessCorrupt } from "../../errors.ts";
import type { ReadTimer } from "../page-cache/read-timer.ts";
import { leasedChecksum } from "./checksums.ts";
import type { RecordFields } from "./key-metadata.ts";
import { leaseBytes, tombstoneFields } from "./key-metadata.ts";
import type { Lineage } from "./lineage.ts";
import { decodeRecords, encodeKeyedRecord, type Row } from "./record.ts";
import { type KeyColumns, type KeyTableName, tableOf } from "./schema.ts";
import { keyName, outOfOrder, verifyKeyRow } from "./verify-row.ts";

/** The stored keys [from, to). An undefined `to` means no upper bound. */
export interface StoredSpan {
  readonly from: Uint8Array;
  readonly to: Uint8Array | undefined;
}

export interface WalkOptions {
  readonly descending?: boolean;
  /** Maximum number of rows to visit. */
  readonly rowsMax: number;
  /**
   * Estimates how many more rows the visitor will take, at least 1. That sizes the next batch: one that is
   * too small costs another statement and its verification, and one that is too large wastes its rows.
   */
  readonly rowsLeft?: () => number | undefined;
  /**
   * Ends the walk between two batches once its loop is over, and keeps the batches small while the disk is
   * slow.
   */
  readonly timer?: Pick<ReadTimer, "isDiskSlow" | "isLate">;
}

/**
 * Fetching rows together costs less, but neither the clock nor the visitor can interrupt it. A batch
 * therefore has at most about five pages. It has one if the disk is slow, or if it starts a walk of unknown
 * length.
 */
const smallBatchRows = 32;
const batchRowsMax = 256;

interface WalkStatements {
  readonly rows: SqliteStatement<KeyColumns>;
  readonly batch: SqliteStatement<{ records: Uint8Array | null; count: number }>;
  /** The row that is a number of rows before a given one, in the order of the walk. */
  readonly back: SqliteStatement<KeyColumns>;
}

/** Verified reads of one table. */
export class KeyTable {
  readonly #db: SqliteDatabase;
  readonly #name: KeyTableName;
  readonly #file: string;
  readonly #get: SqliteStatement<Pick<KeyColumns, "record">>;
  readonly #neighbors: SqliteStatement<KeyColumns>;
  /** Indexed by the arguments of `#walkStatements`, one bit each. */
  readonly #walks: (WalkStatements | undefined)[] = [];

  constructor(db: SqliteDatabase, file: string, name: KeyTableName) {
    this.#db = db;
    this.#name = name;
    this.#file = file;
    this.#get = db.prepare(`SELECT record FROM ${name} WHERE key = +?`);
    this.#neighbors =
      db.prepare(`SELECT * FROM (SELECT * FROM ${name} WHERE key < +? ORDER BY key DESC LIMIT 2)
      UNION ALL SELECT * FROM (SELECT * FROM ${name} WHERE key >= +? ORDER BY key LIMIT 2)`);
  }

  /** Returns the key's row. Its absence is not verified. */
  get(key: Uint8Array): Row | undefined {
    const found = this.#get.get(key);
    return found ? verifyKeyRow({ key, record: found.record }, this.#file, this.#name) : undefined;
  }

  /**
   * Verifies the rows on both sides of `key`, because a search that a corrupt row has misdirected ends next
   * to that row. Returns the row of `key`, if there is one.
   */
  verifyAround(key: Uint8Array): Row | undefined {
    const next = this.#verifiedFrom(key);
    return next?.key === toBinaryKey(key) ? next : undefined;
  }

  /**
   * Returns the first key from `key` on, or null if there is none. Returns `key` if corruption prevents the
   * search.
   */
  firstKeyFrom(key: Uint8Array): BinaryKey | null {
    const found = unlessCorrupt(() => this.#verifiedFrom(key)?.key ?? null);
    return found === undefined ? toBinaryKey(key) : found;
  }

  /**
   * Returns the first row from `key` on. It verifies two rows on each side, because a corrupt cell pointer
   * can lead to an intact row, which only its order relative to the next one reveals.
   */
  #verifiedFrom(key: Uint8Array): Row | undefined {
    const wanted = toBinaryKey(key);
    const before: Row[] = [];
    const after: Row[] = [];
    for (const columns of this.#neighbors.all(key, key)) {
      const row = verifyKeyRow(columns, this.#file, this.#name);
      const isBefore = row.key < wanted;
      const side = isBefore ? before : after;
      this.#verifyOrder(side.at(-1), row, isBefore);

      const isMisplaced = side.length === 2 || (isBefore && after.length > 0);
      if (isMisplaced) throw outOfOrder(this.#file, this.#name, columns.key);
      side.push(row);
    }
    return after[0];
  }

  /**
   * Passes the rows of a span to `visit`, in order, until it returns false. Returns true if the span is
   * exhausted.
   * @throws BackendCorruptError
   */
  walk(span: StoredSpan, options: WalkOptions, visit: (row: Row) => boolean): boolean {
    const { descending = false, rowsMax, timer } = options;
    let rest = span;
    let last: Row | undefined;
    let visited = 0;

    for (;;) {
      const wanted = Math.min(nextBatchRows(options, visited), rowsMax - visited);
      const batchEnd = visited + wanted;
      for (const row of this.#fetch(rest, descending, wanted)) {
        this.#verifyOrder(last, row, descending);
        last = row;
        visited++;

        const wantsMore = visit(row);
        if (!wantsMore || visited >= rowsMax) return false;
      }
      if (last === undefined) return true;

      const bound = boundAfter(last, descending);
      const isExhausted = visited < batchEnd;
      if (isExhausted) {
        // A corrupt key can end the walk early.
        this.verifyAround(bound);
        return true;
      }
      if (timer?.isLate()) return false;

      rest = spanBeyond(span, bound, descending);
    }
  }

  /** A misplaced page or a wrong cell count shows up as repeated keys. */
  #verifyOrder(before: Row | undefined, row: Row, descending: boolean): void {
    if (before === undefined) return;

    const isInOrder = descending ? row.key < before.key : row.key > before.key;
    if (!isInOrder) throw outOfOrder(this.#file, this.#name, row.storedKey());
  }

  /**
   * If a batch is corrupt, its rows are fetched singly, so that the error names the row and spares those
   * before it.
   */
  #fetch(span: StoredSpan, descending: boolean, limit: number): Iterable<Row> {
    const { from, to } = span;
    const { rows, batch, back } = this.#walkStatements(to !== undefined, descending);
    const parameters = to === undefined ? [from, limit] : [from, to, limit];
    const { records, count } = batch.get(...parameters)!;

    const decoded = decodeRecords(records);
    const isIntact = decoded?.length === count && decoded.every((row) => tableOf(row.version) === this.#name);
    const lastKey = isIntact ? decoded.at(-1)?.storedKey() : undefined;
    // One flipped bit turns a key into a TEXT, which passes the batch's checksum and is below every upper
    // bound.
    if (lastKey !== undefined && isInSpan(lastKey, span)) {
      this.#verifyRowBefore(span, back.get(lastKey, count));
      return decoded!;
    }

    const start = descending ? to : from;
    if (start) this.verifyAround(start);
    return count === 0 ? [] : this.#verified(rows.all(...parameters));
  }

  /**
   * Verifies the row that is reached by stepping back over a batch. A seek that a corrupt key has misdirected
   * ends next to that key. If a corrupt pointer has replaced a page with another one, the way back ends
   * within the span.
   */
  #verifyRowBefore(span: StoredSpan, columns: KeyColumns | null | undefined): void {
    if (!columns) return;
    verifyKeyRow(columns, this.#file, this.#name);
    if (isInSpan(columns.key, span)) throw outOfOrder(this.#file, this.#name, columns.key);
  }

  *#verified(rows: readonly KeyColumns[]): Generator<Row> {
    for (const columns of rows) yield verifyKeyRow(columns, this.#file, this.#name);
  }

  #walkStatements(hasEnd: boolean, descending: boolean): WalkStatements {
    const index = (hasEnd ? 1 : 0) + (descending ? 2 : 0);
    const known = this.#walks[index];
    if (known !== undefined) return known;

    const inSpan = hasEnd ? "key >= +? AND key < +?" : "key >= +?";
    const forwards = descending ? "ORDER BY key DESC" : "ORDER BY key ASC";
    const backwards = descending ? "key >= +? ORDER BY key ASC" : "key <= +? ORDER BY key DESC";
    const walk = `FROM ${this.#name} WHERE ${inSpan} ${forwards} LIMIT +?`;
    this.#walks[index] = {
      rows: this.#db.prepare(`SELECT * ${walk}`),
      batch: this.#db.prepare(`SELECT CAST(group_concat(joined, '') AS BLOB) AS records, count(*) AS count
        FROM (SELECT key || record AS joined ${walk})`),
      back: this.#db.prepare(`SELECT * FROM ${this.#name} WHERE ${backwards} LIMIT 1 OFFSET +?`),
    };
    return this.#walks[index];
  }
}

function nextBatchRows({ rowsLeft, timer }: WalkOptions, visited: number): number {
  const expected = rowsLeft?.() ?? (visited === 0 ? smallBatchRows : batchRowsMax);
  return Math.min(expected, timer?.isDiskSlow ? smallBatchRows : batchRowsMax);
}

/** Returns the bound that separates a row from those that a walk visits after it. */
function boundAfter(row: Row, descending: boolean): Uint8Array {
  return descending ? row.storedKey() : justAbove(row.storedKey());
}

/** Returns the part of a span that a walk visits after `bound`. */
function spanBeyond({ from, to }: StoredSpan, bound: Uint8Array, descending: boolean): StoredSpan {
  return descending ? { from, to: bound } : { from: bound, to };
}

function isInSpan(key: Uint8Array, { from, to }: StoredSpan): boolean {
  return Buffer.compare(key, from) >= 0 && (to === undefined || Buffer.compare(key, to) < 0);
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
  readonly #insertLeased: SqliteStatement;
  readonly #deleteLeased: SqliteStatement;

  constructor(db: SqliteDatabase, file: string) {
    this.#file = file;
    this.cur = new KeyTable(db, file, "cur");
    this.tombstone = new KeyTable(db, file, "tombstone");
    const prepare = (table: KeyTableName) => ({
      insert: db.prepare(`INSERT INTO ${table} (record, key) VALUES (?, ?) ON CONFLICT DO NOTHING`),
      update: db.prepare(`UPDATE ${table} SET record = ? WHERE key = +?`),
      remove: db.prepare(`DELETE FROM ${table} WHERE key = +?`),
    });
    this.#statements = { cur: prepare("cur"), tombstone: prepare("tombstone") };
    this.#insertMilestone = db.prepare("INSERT INTO milestone VALUES (?, ?, ?)");
    this.#insertLeased = db.prepare("INSERT INTO leased VALUES (?, ?, ?)");
    this.#deleteLeased = db.prepare("DELETE FROM leased WHERE lease = +? AND key = +?");
  }

  addMilestone(key: Uint8Array, lineage: Lineage): void {
    this.#insertMilestone.run(key, lineage.seq, encodeKeyedRecord(key, tombstoneFields(0, 0, lineage)));
  }

  /**
   * Stores the metadata of a key whose current row is in `storedIn`, or that has none.
   * @throws BackendCorruptError if the tables contradict `storedIn`.
   */
  store(key: Uint8Array, fields: RecordFields, storedIn: KeyTableName | undefined): void {
    const table = tableOf(fields.version);
    if (storedIn !== undefined && storedIn !== table) this.#statements[storedIn].remove.run(key);

    const { insert, update } = this.#statements[table];
    const statement = storedIn === table ? update : insert;
    const { changes } = statement.run(encodeKeyedRecord(key, fields), key);
    if (Number(changes) !== 1) throw inconsistentVersion(this.#file, key);
  }

  /**
   * Moves a key's row in `leased`.
   * @throws BackendCorruptError if the key is not attached to `from`.
   */
  moveLease(key: Uint8Array, from: LeaseId, to: LeaseId): void {
    if (from === to) return;

    if (from !== noLease) {
      const { changes } = this.#deleteLeased.run(leaseBytes(from), key);
      const reason = "the key has no row in the leased table";
      if (Number(changes) !== 1) throw new BackendCorruptError(this.#file, `key ${keyName(key)}`, reason);
    }
    if (to !== noLease) {
      const lease = leaseBytes(to);
      this.#insertLeased.run(lease, key, leasedChecksum(lease, key));
    }
  }
}

export function inconsistentVersion(file: string, key: Uint8Array): BackendCorruptError {
  return new BackendCorruptError(
    file,
    `key ${keyName(key)}`,
    "the new version is inconsistent with the stored version",
  );
}
