/**
 * Rebuilds a corrupt row from the other copy of its metadata: a row of `cur` or `tombstone` from `log`, and
 * the reverse. Until then, it fails not only its own key, but every lookup or scan that ends next to it.
 *
 * Everything runs inside the caller's transaction, which must be rolled back unless the result is above 0.
 */
import type { SqliteDatabase } from "../../../../runtime/sqlite/sqlite.ts";
import { pragmaValue } from "../format/connection.ts";
import { KeyTableWriter } from "../format/key-tables.ts";
import type { KeyCollector } from "../format/known-keys.ts";
import { LogTable } from "../format/log-table.ts";
import { decodeRecord, fieldsOf, type Row, recoverRecord } from "../format/record.ts";
import {
  headTableNames,
  isMilestone,
  type KeyColumns,
  type KeyTableName,
  type LogColumns,
} from "../format/schema.ts";
import { intactKeyRow, intactLogRow, type RowId } from "../format/verify-row.ts";

/** More than this is not a flipped bit but a failing disk, which needs a repair or a replacement. */
const corruptRowsMax = 64;

/**
 * A corrupt row of a key table. Its key, which may be what is corrupt, lies between the intact keys around
 * it.
 */
interface CorruptRow {
  readonly table: KeyTableName;
  /** Its position in the table. */
  readonly offset: number;
  readonly above: string | undefined;
  below: string | undefined;
}

export class RowRebuilder {
  readonly #db: SqliteDatabase;
  readonly #log: LogTable;
  readonly #tables: KeyTableWriter;
  readonly #keys: KeyCollector;

  constructor(db: SqliteDatabase, file: string, keys: KeyCollector) {
    this.#db = db;
    this.#log = new LogTable(db, file);
    this.#tables = new KeyTableWriter(db, file);
    this.#keys = keys;
  }

  /**
   * Returns the number of corrupt rows that it has replaced. It reads both key tables, and for one of their
   * rows also all of `log`.
   * @throws BackendCorruptError if the other copy is corrupt too.
   */
  rebuild(row: RowId): number {
    return row.table === "log" ? this.#rebuildLogRow(row.seq) : this.#rebuildKeyRows();
  }

  /** Only a key's latest version has a second copy, and its value has none. */
  #rebuildLogRow(seq: number): number {
    const columns = this.#db.prepare<LogColumns>("SELECT * FROM log WHERE seq = +?").get(seq);
    if (!(columns?.record instanceof Uint8Array) || intactLogRow(columns) !== undefined) return 0;

    let copy: Row | undefined;
    for (const table of headTableNames) {
      for (const row of this.#rowsOf(table)) {
        if (row?.seq === seq) copy = row;
      }
    }

    const record = copy && recoverRecord(columns.record, copy);
    // Another length means that the page is corrupt, where a write could destroy the adjacent rows.
    if (record?.length !== columns.record.length) return 0;

    this.#db.prepare("UPDATE log SET record = ? WHERE seq = +?").run(record, seq);
    return 1;
  }

  #rebuildKeyRows(): number {
    const corrupt = this.#findCorruptRows();
    if (corrupt === undefined || corrupt.length === 0) return 0;

    for (const table of headTableNames) {
      const rows = corrupt.filter((row) => row.table === table);
      if (rows.length > 0 && !this.#remove(table, rows)) return 0;
    }

    const lost = this.#versionsWithoutRow(corrupt);
    if (lost === undefined) return 0;

    // A corrupt tombstone may have outlived its row of `log`. Any other difference means that `log` is
    // incomplete.
    const liveCount = lost.filter(({ version }) => version > 0).length;
    if (liveCount !== corrupt.filter(({ table }) => table === "cur").length) return 0;

    for (const row of lost) {
      this.#tables.store(row.storedKey(), fieldsOf(row, { older: this.#olderOf(row) }), undefined);
      this.#keys.add(row.storedKey());
    }
    return this.#findCorruptRows()?.length === 0 ? corrupt.length : 0;
  }

  /** Yields undefined for a corrupt row. */
  *#rowsOf(table: KeyTableName): Generator<Row | undefined> {
    for (const columns of this.#db.prepare<KeyColumns>(`SELECT * FROM ${table}`).iterate()) {
      yield intactKeyRow(columns, table);
    }
  }

  /**
   * Returns undefined if there are too many, or if intact rows are out of order, which only a corrupt page
   * explains.
   */
  #findCorruptRows(): CorruptRow[] | undefined {
    const cur = this.#findCorruptRowsIn("cur");
    const tombstone = this.#findCorruptRowsIn("tombstone");
    return cur && tombstone && [...cur, ...tombstone];
  }

  #findCorruptRowsIn(table: KeyTableName): CorruptRow[] | undefined {
    const found: CorruptRow[] = [];
    let previous: string | undefined;
    let offset = -1;

    for (const row of this.#rowsOf(table)) {
      offset++;
      if (row === undefined) {
        found.push({ table, offset, above: previous, below: undefined });
        if (found.length > corruptRowsMax) return undefined;
        continue;
      }

      if (previous !== undefined && row.key <= previous) return undefined;
      for (const open of found) open.below ??= row.key;
      previous = row.key;
    }
    return found;
  }

  /**
   * Deletes by content during a scan, because a search need not find a corrupt key. Returns false if that is
   * unsafe or fails.
   */
  #remove(table: KeyTableName, rows: readonly CorruptRow[]): boolean {
    // In a corrupt page, a deletion could free the bytes of adjacent rows.
    if (pragmaValue(this.#db, `quick_check(${table})`) !== "ok") return false;

    const content = "'[' || hex(key) || ' ' || hex(record) || ']'";
    const select = this.#db.prepare<{ content: string }>(
      `SELECT ${content} AS content FROM ${table} LIMIT 1 OFFSET +?`,
    );
    const contents = rows.map(({ offset }) => select.get(offset)!.content).join("");

    const { changes } = this.#db
      .prepare(`DELETE FROM ${table} WHERE instr(+?, ${content}) > 0`)
      .run(contents);
    return Number(changes) === rows.length;
  }

  /**
   * Returns the latest version of each key that the removed rows may have had, and that neither table has.
   * Undefined if there are too many, or if a corrupt row of `log` may be such a version.
   */
  #versionsWithoutRow(removed: readonly CorruptRow[]): Row[] | undefined {
    const latest = new Map<string, Row>();
    /** The corrupt rows of `log` that no intact row refers to so far. */
    const unexplained = new Set<number>();

    for (const columns of this.#db.prepare<LogColumns>("SELECT * FROM log ORDER BY seq").iterate()) {
      const row = intactLogRow(columns);
      if (row === undefined) {
        // If the seq itself is corrupt, it may equal that of any other version.
        if (decodeRecord(columns.record) !== undefined) return undefined;
        unexplained.add(columns.seq);
      } else {
        // A superseded version is not the latest of any key.
        unexplained.delete(row.link);
        if (this.#hasLostItsRow(row, removed)) latest.set(row.key, row);
      }
      if (latest.size > removed.length || unexplained.size > corruptRowsMax) return undefined;
    }
    return this.#areOfOtherKeys(unexplained) ? [...latest.values()] : undefined;
  }

  #hasLostItsRow(version: Row, removed: readonly CorruptRow[]): boolean {
    const { key } = version;
    const mayBeRemoved = removed.some(
      ({ above, below }) => (above === undefined || key > above) && (below === undefined || key < below),
    );
    if (!mayBeRemoved) return false;

    const { cur, tombstone } = this.#tables;
    const storedKey = version.storedKey();
    return cur.get(storedKey) === undefined && tombstone.get(storedKey) === undefined;
  }

  /** Whether each of these rows of `log` is the latest version of a key that has an intact row. */
  #areOfOtherKeys(seqs: ReadonlySet<number>): boolean {
    if (seqs.size === 0) return true;

    let found = 0;
    for (const table of headTableNames) {
      for (const row of this.#rowsOf(table)) {
        if (row !== undefined && seqs.has(row.seq)) found++;
      }
    }
    return found === seqs.size;
  }

  /**
   * Follows the links back to the previous milestone, or to the first version that compaction has removed.
   */
  #olderOf(latest: Row): number[] {
    const older: number[] = [];
    let row: Row | undefined = latest;
    while (row !== undefined && row.chain > 0) {
      older.push(row.link);
      row = isMilestone(row.chain - 1) ? undefined : this.#log.get(row.link);
    }
    return older;
  }
}
