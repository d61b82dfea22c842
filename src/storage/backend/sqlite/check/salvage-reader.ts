/**
 * Reads the intact rows of a corrupt database. A scan through a stale page can miss rows that a search finds,
 * so every row is searched for. One statement runs the searches of a batch. See "Salvage" in DESIGN.md.
 */
import { fromBinaryKey, toBinaryKey } from "../../../../lib/binary-key.ts";
import { binarySearch } from "../../../../lib/binary-search.ts";
import type { SqliteDatabase, SqliteStatement } from "../../../../runtime/sqlite/sqlite.ts";
import type { BinaryKey } from "../../backend.ts";
import { BackendCorruptError } from "../../errors.ts";
import { toBackendError } from "../format/failures.ts";
import { decodeRecords, type Row } from "../format/record.ts";
import {
  type KeyColumns,
  type KeyTableName,
  type LogColumns,
  type MilestoneColumns,
  tableOf,
} from "../format/schema.ts";
import { intactKeyRow, intactLogRow, intactMilestone } from "../format/verify-row.ts";

const batchRowsMax = 256;

/** Batches grow while they succeed. After a failure they start again at 0, and rows are read singly. */
function nextBatchRows(wantedRows: number, foundRows: number): number {
  return foundRows < wantedRows ? 0 : Math.min(2 * wantedRows + 2, batchRowsMax);
}

/** Returns undefined if `read` encounters a corrupt page of the database `file`. */
export function attempt<T>(file: string, read: () => T): T | undefined {
  try {
    return read();
  } catch (cause) {
    const error = toBackendError(cause, file);
    if (error instanceof BackendCorruptError) return undefined;
    throw error;
  }
}

/** The seqs that `log` can have. */
export interface LogBounds {
  /** The first seq after the database's position. */
  readonly endSeq: number;
  /** Every later seq has had a row. It may fall while the rows are consumed. */
  readonly lastRemovable: number;
}

/** Whether `row` can be the first from `seq` on. Only compaction leaves gaps. */
function mayBeNext(row: Row, seq: number, { endSeq, lastRemovable }: LogBounds): boolean {
  const followsGap = row.seq > seq && row.seq <= lastRemovable + 1;
  return (row.seq === seq || followsGap) && row.seq < endSeq;
}

/**
 * Returns the end of the gap that a search has skipped to reach `found`, which is null at the end of the
 * table. A stale page may have led it too far, so the search must be repeated there.
 */
function gapEndOf(found: Row | null | undefined, { endSeq, lastRemovable }: LogBounds): number {
  const foundSeq = found === null ? endSeq : (found?.seq ?? 0);
  return Math.min(foundSeq, lastRemovable + 1);
}

/** Rows of one batch share a buffer. Keep a `copyOfRow`, or the entire batch stays in memory. */
export class LogSalvager {
  readonly #file: string;
  readonly #first: SqliteStatement<LogColumns>;
  readonly #batch: SqliteStatement<{ records: Uint8Array | null; seqs: string | null }>;

  constructor(db: SqliteDatabase, file: string) {
    this.#file = file;
    this.#first = db.prepare("SELECT * FROM log WHERE seq >= +? ORDER BY seq LIMIT 1");
    this.#batch = db.prepare(`
      SELECT CAST(group_concat(successor, '') AS BLOB) AS records, group_concat(seq) AS seqs
      FROM (
        SELECT seq, (
          SELECT iif(typeof(record) = 'blob', record, NULL)
          FROM log WHERE seq >= scanned.seq + 1 ORDER BY seq LIMIT 1) AS successor
        FROM log scanned WHERE seq >= +? ORDER BY seq LIMIT +?)`);
  }

  /** Returns a row that `scan` has yielded, unless it has become unreadable. `wasYielded` knows them all. */
  get(seq: number, wasYielded: (seq: number) => boolean): Row | undefined {
    // Below a stale page, only a search from the gap before the row may find it.
    for (let from = seq; from > 0; from--) {
      const row = this.#firstFrom(from);
      if (row?.seq === seq) return row;
      if (wasYielded(from - 1)) break;
    }
    return undefined;
  }

  /**
   * Yields the rows with intact metadata. Between them, it yields every other seq that may have had a row.
   */
  *scan(bounds: LogBounds): Generator<Row | number> {
    let seq = 1;
    let batchRows = 0;
    while (seq < bounds.endSeq) {
      const first = this.#firstFrom(seq);
      if (!first || !mayBeNext(first, seq, bounds)) {
        const gapEnd = gapEndOf(first, bounds);
        if (gapEnd > seq) seq = gapEnd;
        else yield seq++;
        batchRows = 0;
        continue;
      }

      let takenRows = 0;
      for (const row of [first, ...this.#batchAfter(first.seq, batchRows)]) {
        if (!mayBeNext(row, seq, bounds)) break;

        yield row;
        seq = row.seq + 1;
        takenRows++;
      }
      batchRows = nextBatchRows(batchRows, takenRows);
    }
  }

  /** Returns null if there is no row from `seq` on, and undefined if the first one is corrupt. */
  #firstFrom(seq: number): Row | null | undefined {
    const columns = attempt(this.#file, () => this.#first.get(seq) ?? null);
    return columns && intactLogRow(columns);
  }

  /**
   * Scans `limit` rows from `seq` on, and searches for the successor of each. Returns no rows unless all of
   * those are intact, and the scan has continued with each of them.
   */
  #batchAfter(seq: number, limit: number): readonly Row[] {
    if (limit === 0) return [];

    const batch = attempt(this.#file, () => this.#batch.get(seq, limit));
    if (!batch) return [];

    // The scan has not reached the last successor, and so has not verified its column `seq`.
    const rows = decodeRecords(batch.records)?.slice(0, -1) ?? [];
    const seqs = [seq, ...rows.map((row) => row.seq)];
    return seqs.join() === batch.seqs ? rows : [];
  }
}

/** The stored keys from `first` to `last`, or to the end of the table if that is undefined. */
interface KeyRange {
  readonly first: BinaryKey;
  readonly last: BinaryKey | undefined;
}

/** Reads each row of `cur` or `tombstone` at most once. Rows share a buffer, as those of `LogSalvager` do. */
export class IndexSalvager {
  readonly #file: string;
  readonly #table: KeyTableName;
  readonly #first: SqliteStatement<KeyColumns>;
  readonly #batch: SqliteStatement<{ records: Uint8Array | null; keys: Uint8Array | null }>;
  /** What has been read, in ascending order. Corruption separates the ranges. */
  readonly #ranges: KeyRange[] = [];
  #isCorrupt = false;

  constructor(db: SqliteDatabase, file: string, table: KeyTableName) {
    this.#file = file;
    this.#table = table;
    this.#first = db.prepare(`SELECT * FROM ${table} WHERE key >= +? ORDER BY key LIMIT 1`);
    this.#batch = db.prepare(`
      SELECT CAST(group_concat(successor, '') AS BLOB) AS records, CAST(group_concat(key, '') AS BLOB) AS keys
      FROM (
        SELECT key, (
          SELECT iif(typeof(key) = 'blob' AND typeof(record) = 'blob', key || record, NULL)
          FROM ${table} WHERE key > scanned.key ORDER BY key LIMIT 1) AS successor
        FROM ${table} scanned WHERE key >= +? ORDER BY key LIMIT +?)`);
  }

  /** Whether a scan has ended at a corrupt row or page. */
  get isCorrupt(): boolean {
    return this.#isCorrupt;
  }

  /** Returns the row of a stored key if it is intact. */
  get(key: BinaryKey): Row | undefined {
    const row = this.#firstFrom(key);
    return row?.key === key ? row : undefined;
  }

  /** Yields the rows from the stored key `first` on, up to corruption or to a row that was read before. */
  *scanFrom(first: BinaryKey): Generator<Row> {
    const ranges = this.#ranges;
    const at = binarySearch(ranges.length, (index) => ranges[index]!.first > first);
    const [before, after] = [ranges[at - 1], ranges[at]];
    const wasRead = before !== undefined && (before.last === undefined || first <= before.last);
    if (wasRead) return;

    let last: BinaryKey | undefined;
    for (const row of this.#rowsFrom(first)) {
      if (row === undefined) {
        this.#isCorrupt = true;
        if (last !== undefined) ranges.splice(at, 0, { first, last });
        return;
      }
      if (after !== undefined && row.key >= after.first) {
        ranges[at] = { first, last: after.last };
        return;
      }
      yield row;
      last = row.key;
    }
    ranges.splice(at, ranges.length, { first, last: undefined });
  }

  /** Ends with undefined if it meets corruption. */
  *#rowsFrom(first: BinaryKey): Generator<Row | undefined> {
    let batchRows = 0;
    let row = this.#firstFrom(first);
    while (row) {
      yield row;
      const batch = this.#batchAfter(row.key, batchRows);
      yield* batch;

      batchRows = nextBatchRows(batchRows, batch.length);
      row = this.#firstFrom(`${(batch.at(-1) ?? row).key}\0`);
    }
    if (row === undefined) yield undefined;
  }

  /** Returns null if there is no row from `key` on, and undefined if it is corrupt or out of order. */
  #firstFrom(key: BinaryKey): Row | null | undefined {
    const columns = attempt(this.#file, () => this.#first.get(fromBinaryKey(key)) ?? null);
    if (!columns) return columns;

    const row = intactKeyRow(columns, this.#table);
    return row !== undefined && row.key >= key ? row : undefined;
  }

  /**
   * Scans from `key` on, and searches for the successor of each row. Returns no rows unless all of those are
   * intact and in order, and the scan has continued with each of them.
   */
  #batchAfter(key: BinaryKey, limit: number): readonly Row[] {
    if (limit === 0) return [];

    const batch = attempt(this.#file, () => this.#batch.get(fromBinaryKey(key), limit));
    const rows = batch && decodeRecords(batch.records);
    if (!rows || batch.keys === null) return [];

    let previous = key;
    let searchedKeys = "";
    for (const row of rows) {
      const isIndexRow = row.start === row.keyAt && tableOf(row.version) === this.#table;
      if (!isIndexRow || row.key <= previous) return [];

      searchedKeys += previous;
      previous = row.key;
    }
    return searchedKeys === toBinaryKey(batch.keys) ? rows : [];
  }
}

/** Yields the rows of `milestone`, up to the first that is corrupt or out of order. */
export function* scanMilestones(db: SqliteDatabase, file: string): Generator<Row> {
  const select = db.prepare<MilestoneColumns>(
    "SELECT * FROM milestone WHERE (key, seq) > (+?, +?) ORDER BY key, seq LIMIT 1",
  );
  let after = { key: "", seq: 0 };
  for (;;) {
    const { key, seq } = after;
    const columns = attempt(file, () => select.get(fromBinaryKey(key), seq));
    const row = columns ? intactMilestone(columns) : undefined;
    if (row === undefined) return;

    const isInOrder = row.key > key || (row.key === key && row.seq > seq);
    if (!isInOrder) return;
    yield row;
    after = row;
  }
}
