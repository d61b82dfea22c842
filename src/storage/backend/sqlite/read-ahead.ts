/**
 * Prefetches `log` for full scans. Reading uncached rows from a busy disk blocked the main thread for up to
 * 140 ms, so the writer thread loads them into the page cache first.
 */
import type { SqliteDatabase, SqliteStatement } from "../../../lib/runtime/sqlite.ts";
import type { HistoryContent, HistoryPosition, HistoryPrefetcher } from "../backend.ts";
import { pragmaValue } from "./connection.ts";
import { joinExtents } from "./free-blocks.ts";
import { blockBytes, ValueReader, valueBytesSql } from "./value-file.ts";
import { intactReference, type ReferenceRow, referenceColumns } from "./value-writer.ts";

/**
 * Maximum rows between clock checks; fewer if values are large. The main thread must not read more history
 * rows than this in one call.
 */
const batchRowsMax = 512;
/** Maximum bytes per prefetch, unless a single value is larger. */
const windowBytesMax = 8 * 1024 * 1024;
const windowMs = 10;
/** Blocks of the value file per read. */
const readBlocks = 512;
/**
 * Upper bound on a row's size in its page, excluding key and value. A row that does not fit has overflow
 * pages.
 */
const rowOverheadBytes = 160;

/** The position of a row in `log`. */
export interface LogPosition {
  readonly seq: number;
  readonly main: number;
  readonly sub: number;
}

/** The extent of one prefetch. */
export interface PrefetchResult {
  readonly last: LogPosition;
  /** The start of the last batch; undefined if there was only one. */
  readonly lastBatch: LogPosition | undefined;
}

type Batch = LogPosition & {
  readonly rows: number;
  readonly bytes: number;
  readonly longValues: number;
  readonly referencedBytes: number;
};

/** Performs the prefetch in the writer thread. */
export class LogPrefetchReader {
  readonly #next: SqliteStatement<Batch>;
  readonly #loadValues: SqliteStatement;
  readonly #references: SqliteStatement<ReferenceRow>;
  readonly #values: ValueReader;
  #discarded: Uint8Array | undefined;
  #batchRows = batchRowsMax;

  constructor(db: SqliteDatabase, file: string) {
    this.#values = new ValueReader(file);
    const pageBytes = Number(pragmaValue(db, "page_size"));
    const overflows = `length(key) + length(value) > ${pageBytes - rowOverheadBytes}`;
    this.#next = db.prepare(`SELECT max(seq) AS seq, main, sub, count(*) AS rows, sum(bytes) AS bytes,
      sum(overflows) AS longValues, sum(referenced) AS referencedBytes
      FROM (SELECT seq, main, sub, length(value) AS bytes, ${overflows} AS overflows,
        iif(typeof(value) = 'text', ${valueBytesSql}, 0) AS referenced
        FROM log WHERE seq > +? ORDER BY seq LIMIT +?)`);
    // Reading the last byte of a large value loads all of its overflow pages.
    this.#loadValues = db.prepare(`SELECT count(substr(value, -1)) FROM log
      WHERE seq > +? AND seq <= +? AND ${overflows}`);
    this.#references = db.prepare(`SELECT seq, ${referenceColumns} FROM log
      WHERE seq > +? AND seq <= +? AND typeof(value) = 'text'`);
  }

  close(): void {
    this.#values.close();
  }

  /** Prefetches rows after `seq`. Returns undefined on reaching the end of `log`. */
  prefetch(seq: number, content: HistoryContent): PrefetchResult | undefined {
    const startMs = performance.now();
    const withValues = content !== "sizes";
    const bytesMax = withValues ? windowBytesMax : Number.POSITIVE_INFINITY;
    let last: LogPosition | undefined;
    let lastBatch: LogPosition | undefined;
    let bytes = 0;
    do {
      const from = last?.seq ?? seq;
      const batch = this.#nextBatch(from, bytesMax, content);
      bytes += bytesToRead(batch, content);
      // Defer the entire batch to the next window: a read that starts at a batch boundary relies on that
      // batch being fully prefetched.
      if (last !== undefined && bytes > bytesMax) break;
      if (withValues && batch.longValues > 0) this.#loadValues.get(from, batch.seq);
      if (content === "values" && batch.referencedBytes > 0) this.#loadBlocks(from, batch.seq);
      if (batch.rows < this.#batchRows) return undefined;
      lastBatch = last;
      last = { seq: batch.seq, main: batch.main, sub: batch.sub };
    } while (performance.now() - startMs < windowMs);
    return { last, lastBatch };
  }

  /** Reads the blocks of the large values in rows (from, to]. */
  #loadBlocks(from: number, to: number): void {
    this.#discarded ??= new Uint8Array(readBlocks * blockBytes);
    const extents = this.#references.all(from, to).flatMap((row) => intactReference(row)?.extents ?? []);
    for (const { start, end } of joinExtents(extents)) {
      for (let at = start; at < end; at += readBlocks)
        this.#values.read([{ start: at, end }], this.#discarded);
    }
  }

  #nextBatch(seq: number, bytesMax: number, content: HistoryContent): Batch {
    this.#batchRows = Math.min(this.#batchRows * 2, batchRowsMax);
    for (;;) {
      const batch = this.#next.get(seq, this.#batchRows)!;
      if (bytesToRead(batch, content) <= bytesMax || this.#batchRows === 1) return batch;
      this.#batchRows = Math.ceil(this.#batchRows / 2);
    }
  }
}

function bytesToRead(batch: Batch, content: HistoryContent): number {
  return batch.bytes + (content === "values" ? batch.referencedBytes : 0);
}

/** Runs in the main thread and requests the next window of `log` while the current one is being read. */
export class LogPrefetcher implements HistoryPrefetcher {
  /** Prefetches the rows after a seq. */
  readonly #read: (seq: number) => Promise<PrefetchResult | undefined>;
  /** The start of the latest window. */
  #from: LogPosition;
  /** The end of the latest window; undefined at the end of `log`. */
  #to: LogPosition | undefined;
  /** A read that starts at or before this position stays within the prefetched rows. */
  #safe: LogPosition = { seq: -1, main: -1, sub: 0 };
  #reading: Promise<void> | undefined;

  constructor(read: (seq: number) => Promise<PrefetchResult | undefined>, from: LogPosition) {
    this.#read = read;
    this.#from = from;
    this.#to = from;
  }

  before(position: HistoryPosition): Promise<void> | undefined {
    if (this.#to === undefined) return undefined;
    if (compare(position, this.#from) >= 0) this.#reading ??= this.#prefetchNext(this.#to);
    return compare(position, this.#safe) > 0 ? this.#reading : undefined;
  }

  async #prefetchNext(from: LogPosition): Promise<void> {
    // Errors are ignored here; the actual read reports them.
    const prefetched = await this.#read(from.seq).catch(() => undefined);
    this.#from = from;
    this.#to = prefetched?.last;
    this.#safe = prefetched?.lastBatch ?? from;
    this.#reading = undefined;
  }
}

function compare({ revision, sub }: HistoryPosition, { main, sub: rowSub }: LogPosition): number {
  return revision - main || sub - rowSub;
}
