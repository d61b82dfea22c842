/**
 * Repacks the tables in place. SQLite merges pages only when they are less than a third full, so scattered
 * deletions free almost none. Deleting a window of adjacent rows and inserting them again in key order fills
 * their pages to about 90%, and needs no second copy of the database. The rows do not change, so readers are
 * not affected.
 */
import type { SqliteDatabase, SqliteValue } from "../../../../runtime/sqlite/sqlite.ts";
import { LogTable } from "../format/log-table.ts";
import type { KeyColumns, KeyPartRow, LogColumns, MetaRow } from "../format/schema.ts";
import {
  intactLogRow,
  outOfOrder,
  verifyKeyPart,
  verifyKeyRow,
  verifyLeased,
  verifyLogRow,
  verifyMeta,
  verifyMilestone,
} from "../format/verify-row.ts";
import { BulkInsert } from "./bulk-insert.ts";

export interface RepackOptions {
  readonly pageSize: number;
  /** The size of a window's rows. Each window may leave one page partly empty. */
  readonly windowBytes: number;
  readonly usedPages: () => number;
  /** Whether to rewrite all overflow pages, even if that frees nothing. */
  readonly erases: boolean;
}

/** Rows fetched per query. */
const batchRows = 64;

type Row = Record<string, SqliteValue>;

/**
 * Verifies a row of each table. Reinserting a corrupt key would move it away from the position where reads
 * detect it.
 */
const verifiers: Record<string, (row: never, file: string) => void> = {
  log: verifyLogRow,
  cur: (row: KeyColumns, file) => verifyKeyRow(row, file, "cur"),
  tombstone: (row: KeyColumns, file) => verifyKeyRow(row, file, "tombstone"),
  leased: verifyLeased,
  milestone: verifyMilestone,
  stem: (row: KeyPartRow, file) => verifyKeyPart(row, file, "stem"),
  tail: (row: KeyPartRow, file) => verifyKeyPart(row, file, "tail"),
  meta: (row: MetaRow & { bucket: string }, file) => verifyMeta(row, row.bucket, file),
};

/**
 * Yields one function per window, which the caller must run in a transaction before it requests the next. The
 * function returns whether the transaction is worth committing. A rollback writes nothing.
 * @throws BackendCorruptError from that function, if a row other than a value fails its checksum.
 */
export function* repackWindows(
  db: SqliteDatabase,
  file: string,
  options: RepackOptions,
): Generator<() => boolean> {
  for (const table of Object.keys(verifiers)) {
    const repacker = new TableRepacker(db, file, table, options);
    while (!repacker.isDone) yield () => repacker.repackWindow();
  }
}

class TableRepacker {
  readonly #file: string;
  readonly #table: string;
  readonly #options: RepackOptions;
  readonly #sql: ReturnType<typeof prepare>;
  /** Defined if the table is `log`. */
  readonly #log: LogTable | undefined;
  /** The primary key after which the next window starts. Undefined after the last window. */
  #after: SqliteValue[] | undefined;

  constructor(db: SqliteDatabase, file: string, table: string, options: RepackOptions) {
    this.#file = file;
    this.#table = table;
    this.#options = options;
    this.#sql = prepare(db, table);
    this.#log = table === "log" ? new LogTable(db, file) : undefined;
    // In SQLite's order, a number precedes every text and blob.
    this.#after = this.#sql.keyColumns.map(() => -1);
  }

  get isDone(): boolean {
    return this.#after === undefined;
  }

  /** Deletes and reinserts the next window. Returns whether the transaction is worth committing. */
  repackWindow(): boolean {
    const { usedPages, erases } = this.#options;
    const { columns, remove, insert } = this.#sql;
    if (this.#log !== undefined && this.#skipFullPages(this.#log)) return false;

    const rows = this.#readWindow();
    const last = rows.at(-1);
    if (last === undefined) return false;
    // A corrupt value is left where it is, because it may have been misread.
    if (this.#table === "log" && rows.some(hasCorruptValue)) return false;

    const pagesBefore = usedPages();
    const { changes } = remove.run(...this.#keyOf(rows[0]!), ...this.#keyOf(last));
    const parameters: SqliteValue[] = [];
    for (const row of rows) for (const column of columns) parameters.push(row[column]!);
    const isReplaced = Number(changes) === rows.length && insert.run(parameters) === rows.length;
    if (!isReplaced) throw outOfOrder(this.#file, this.#table, last["key"] ?? last["seq"]!);

    const hasErased = erases && rows.some((row) => this.#mayOverflow(this.#bytesOf(row)));
    return hasErased || usedPages() < pagesBefore;
  }

  /**
   * Rows of `log` are only appended, so their pages are full unless a compaction has left gaps in their seqs.
   * Verifies the rows up to the next gap, and advances past them. Returns true if they fill a window.
   */
  #skipFullPages(log: LogTable): boolean {
    const { windowBytes, erases } = this.#options;
    for (let bytes = 0; bytes < windowBytes;) {
      const after = this.#after![0] as number;
      let next = after + 1;
      for (const { seq, start, end } of log.batchAfter(after, batchRows)) {
        const rowBytes = sizeOf(seq) + end - start;
        const mustErase = erases && this.#mayOverflow(rowBytes);
        if (seq !== next || mustErase) return false;

        bytes += rowBytes;
        next++;
      }
      if (next <= after + batchRows) return false;
      this.#after = [after + batchRows];
    }
    return true;
  }

  /** Returns the verified rows of the next window, and advances past them. */
  #readWindow(): Row[] {
    const verify = verifiers[this.#table]!;
    const rows: Row[] = [];
    let bytes = 0;
    while (this.#after !== undefined && bytes < this.#options.windowBytes) {
      const batch: Row[] = this.#sql.select.all(...this.#after);
      const isLastBatch = batch.length < batchRows;
      this.#after = isLastBatch ? undefined : this.#keyOf(batch.at(-1)!);

      for (const row of batch) {
        verify(row as never, this.#file);
        rows.push(row);
        bytes += this.#bytesOf(row);
      }
    }
    return rows;
  }

  /** Whether a row may end in an overflow page, whose unused part `PageFile.erase` cannot locate. */
  #mayOverflow(rowBytes: number): boolean {
    const { pageSize } = this.#options;
    const hasRowid = this.#table === "log" || this.#table === "tail";
    const localBytesMax = hasRowid ? pageSize - 100 : pageSize / 5;
    return rowBytes > localBytesMax;
  }

  #keyOf(row: Row): SqliteValue[] {
    return this.#sql.keyColumns.map((column) => row[column]!);
  }

  #bytesOf(row: Row): number {
    return this.#sql.columns.reduce((sum, column) => sum + sizeOf(row[column]!), 0);
  }
}

function prepare(db: SqliteDatabase, table: string) {
  const info = db.prepare<{ name: string; pk: number }>(`PRAGMA table_info(${table})`).all();
  const columns = info.map(({ name }) => name);
  const keyColumns = info.filter(({ pk }) => pk > 0).map(({ name }) => name);
  const bound = keyColumns.map(() => "+?");
  return {
    columns,
    keyColumns,
    select: db.prepare(
      `SELECT * FROM ${table} WHERE (${keyColumns}) > (${bound}) ORDER BY ${keyColumns} LIMIT ${batchRows}`,
    ),
    remove: db.prepare(
      `DELETE FROM ${table} WHERE (${keyColumns}) >= (${bound}) AND (${keyColumns}) <= (${bound})`,
    ),
    insert: new BulkInsert(db, table, `(${columns.map(() => "?")})`),
  };
}

const sizeOf = (value: SqliteValue): number => (typeof value === "number" ? 4 : (value?.length ?? 0));

function hasCorruptValue(row: Row): boolean {
  return intactLogRow(row as unknown as LogColumns)!.hasCorruptValue;
}
