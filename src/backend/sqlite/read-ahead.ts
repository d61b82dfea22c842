/**
 * Reading the log ahead of who goes over all of it. Rows that are not in the machine's memory come from the disk, and a busy
 * disk took up to 140 ms for them. So the writer's thread reads them first, and the main thread finds them in memory.
 */
import type { SqliteDatabase, SqliteStatement } from "../../runtime/sqlite.ts";
import type { HistoryPosition, HistoryPrefetcher } from "../backend.ts";
import { pragmaValue } from "./connection.ts";

/** Rows between two looks at the clock: fewer of them where values are long. What is asked of the history at a time must not be
 * more. */
const batchRowsMax = 512;
/** What is read in one go, at most. A value may be longer. */
const aheadBytes = 8 * 1024 * 1024;
const aheadMs = 10;
/** Upper bound of what a row needs in its page besides key and value. A longer row has overflow pages. */
const rowOverheadBytes = 160;

/** A row of the log. */
export interface LogPlace {
  readonly seq: number;
  readonly main: number;
  readonly sub: number;
}

/** What was read. */
export interface Touched {
  readonly last: LogPlace;
  /** Where the last batch begins; undefined if there was only one. */
  readonly lastBatch: LogPlace | undefined;
}

type Batch = LogPlace & { readonly rows: number; readonly bytes: number; readonly longValues: number };

/** In the writer's thread. */
export class LogToucher {
  readonly #next: SqliteStatement<Batch>;
  readonly #touchValues: SqliteStatement;
  #batchRows = batchRowsMax;

  constructor(db: SqliteDatabase) {
    const pageBytes = Number(pragmaValue(db, "page_size"));
    const overflows = `length(key) + length(value) > ${pageBytes - rowOverheadBytes}`;
    this.#next = db.prepare(`SELECT max(seq) AS seq, main, sub, count(*) AS rows, sum(bytes) AS bytes,
      sum(overflows) AS longValues
      FROM (SELECT seq, main, sub, length(value) AS bytes, ${overflows} AS overflows
        FROM log WHERE seq > +? ORDER BY seq LIMIT +?)`);
    // A long value has pages of its own. All of them have to be read to get at its last byte.
    this.#touchValues = db.prepare(`SELECT count(substr(value, -1)) FROM log
      WHERE seq > +? AND seq <= +? AND ${overflows}`);
  }

  /** Reads the next rows after `seq`; undefined if there are no more after these. */
  touch(seq: number, withValues: boolean): Touched | undefined {
    const startMs = performance.now();
    const bytesMax = withValues ? aheadBytes : Number.POSITIVE_INFINITY;
    let last: LogPlace | undefined;
    let lastBatch: LogPlace | undefined;
    let bytes = 0;
    do {
      const from = last?.seq ?? seq;
      const batch = this.#nextBatch(from, bytesMax);
      bytes += batch.bytes;
      // It comes with the next stretch, as a whole: whoever goes on at its beginning relies on its length.
      if (last !== undefined && bytes > bytesMax) break;
      if (withValues && batch.longValues > 0) this.#touchValues.get(from, batch.seq);
      if (batch.rows < this.#batchRows) return undefined;
      lastBatch = last;
      last = { seq: batch.seq, main: batch.main, sub: batch.sub };
    } while (performance.now() - startMs < aheadMs);
    return { last, lastBatch };
  }

  #nextBatch(seq: number, bytesMax: number): Batch {
    this.#batchRows = Math.min(this.#batchRows * 2, batchRowsMax);
    for (;;) {
      const batch = this.#next.get(seq, this.#batchRows)!;
      if (batch.bytes <= bytesMax || this.#batchRows === 1) return batch;
      this.#batchRows = Math.ceil(this.#batchRows / 2);
    }
  }
}

/** In the main thread: it has the next stretch of the log read while the one before is gone over. */
export class LogAhead implements HistoryPrefetcher {
  /** Has the rows after a seq read. */
  readonly #read: (seq: number) => Promise<Touched | undefined>;
  /** Where the newest stretch begins. */
  #from: LogPlace = { seq: 0, main: 0, sub: 0 };
  /** Where it ends; undefined at the end of the log. */
  #to: LogPlace | undefined = this.#from;
  /** Who goes on from here, or from before, does not get beyond what was read. */
  #safe: LogPlace = { seq: -1, main: -1, sub: 0 };
  #reading: Promise<void> | undefined;

  constructor(read: (seq: number) => Promise<Touched | undefined>) {
    this.#read = read;
  }

  before(place: HistoryPosition): Promise<void> | undefined {
    if (this.#to === undefined) return undefined;
    if (compare(place, this.#from) >= 0) this.#reading ??= this.#goOn(this.#to);
    return compare(place, this.#safe) > 0 ? this.#reading : undefined;
  }

  async #goOn(from: LogPlace): Promise<void> {
    // What is wrong with the file shows when the rows themselves are read.
    const touched = await this.#read(from.seq).catch(() => undefined);
    this.#from = from;
    this.#to = touched?.last;
    this.#safe = touched?.lastBatch ?? from;
    this.#reading = undefined;
  }
}

function compare({ revision, sub }: HistoryPosition, { main, sub: ofMain }: LogPlace): number {
  return revision - main || sub - ofMain;
}
