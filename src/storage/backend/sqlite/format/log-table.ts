/** Verified reads of `log`. A returned row may still have a corrupt value (`Row.hasCorruptValue`). */
import type { SqliteDatabase, SqliteStatement } from "../../../../runtime/sqlite/sqlite.ts";
import { BackendCorruptError } from "../../errors.ts";
import { decodeRecords, type Row } from "./record.ts";
import type { LogColumns } from "./schema.ts";
import { verifyLogRow } from "./verify-row.ts";

/** Concatenated records, and the sum of their seqs. */
interface Batch {
  readonly records: Uint8Array | null;
  readonly seqSum: number;
}

/** Every method throws BackendCorruptError for a row whose key or fields are corrupt. */
export class LogTable {
  readonly #file: string;
  readonly #get: SqliteStatement<LogColumns>;
  readonly #floor: SqliteStatement<LogColumns>;
  readonly #after: SqliteStatement<LogColumns>;
  readonly #batch: SqliteStatement<Batch>;
  readonly #each: SqliteStatement<LogColumns | { readonly seq: null }>;

  constructor(db: SqliteDatabase, file: string) {
    const after = "SELECT * FROM log WHERE seq > +? ORDER BY seq LIMIT +?";
    this.#file = file;
    this.#get = db.prepare("SELECT * FROM log WHERE seq = +?");
    this.#floor = db.prepare("SELECT * FROM log WHERE seq <= +? ORDER BY seq DESC LIMIT 1");
    this.#after = db.prepare(after);
    this.#batch = db.prepare(
      `SELECT CAST(group_concat(record, '') AS BLOB) AS records, total(seq) AS seqSum FROM (${after})`,
    );
    this.#each = db.prepare(
      "SELECT seq, record FROM json_each(?) wanted LEFT JOIN log ON seq = wanted.value",
    );
  }

  /** An error names the key of `latest`, the row of `cur` or `tombstone` that has led to `seq`. */
  get(seq: number, latest?: Row): Row | undefined {
    const columns = this.#get.get(seq);
    return columns ? verifyLogRow(columns, this.#file, latest) : undefined;
  }

  /** Returns the last row at or before `seq`. */
  floor(seq: number): Row | undefined {
    const columns = this.#floor.get(seq);
    if (!columns) return undefined;

    // A corrupt interior page can lead to a later row, and a search that accepted it would never end.
    const row = verifyLogRow(columns, this.#file);
    if (row.seq > seq)
      throw new BackendCorruptError(this.#file, `row ${row.seq} of log`, "the row is out of order");
    return row;
  }

  /** Like `get`, for each of `wanted`. Each row is fetched only when it is needed. */
  *each(wanted: readonly { readonly seq: number; readonly latest: Row }[]): Generator<Row | undefined> {
    let index = 0;
    for (const columns of this.#each.iterate(JSON.stringify(wanted.map(({ seq }) => seq)))) {
      const { latest } = wanted[index++]!;
      yield columns.seq === null ? undefined : verifyLogRow(columns, this.#file, latest);
    }
  }

  /** Yields up to `limit` rows after `seq`. Each row is fetched only when it is needed. */
  *after(seq: number, limit: number): Generator<Row> {
    for (const columns of this.#after.iterate(seq, limit)) yield verifyLogRow(columns, this.#file);
  }

  /**
   * Like `after`, but fetches all rows at once, which costs less. A corrupt page among them fails the whole
   * call.
   */
  batchAfter(seq: number, limit: number): Iterable<Row> {
    const { records, seqSum } = this.#batch.get(seq, limit)!;
    const rows = decodeRecords(records);
    const isIntact = rows !== undefined && areInOrder(rows, seq, seqSum);
    return isIntact ? rows : this.after(seq, limit);
  }
}

/**
 * The sum reveals a corrupt seq column, and a record that SQLite has skipped because corruption made it NULL.
 */
function areInOrder(rows: readonly Row[], afterSeq: number, seqSum: number): boolean {
  let previous = afterSeq;
  let sum = 0;
  for (const { seq } of rows) {
    if (seq <= previous) return false;
    previous = seq;
    sum += seq;
  }
  return sum === seqSum;
}
