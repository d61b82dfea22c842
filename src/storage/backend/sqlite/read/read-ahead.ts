/**
 * Prefetches `log` for full scans. Reading uncached rows from a busy disk can block the main thread for more
 * than 100 ms, so the writer thread loads them into the page cache first.
 */
import type { SqliteDatabase } from "../../../../runtime/sqlite/sqlite.ts";
import type { HistoryContent, HistoryPosition, HistoryPrefetcher } from "../../backend.ts";
import { joinExtents } from "../format/free-blocks.ts";
import { LogTable } from "../format/log-table.ts";
import type { Row } from "../format/record.ts";
import { blockBytes, hasLargeValue, referenceOf, ValueReader } from "../format/value-file.ts";

/**
 * Maximum rows between clock checks; fewer if values are large. The main thread must not read more history
 * rows than this in one call.
 */
const batchRowsMax = 512;
/** Maximum bytes per prefetch, unless a single value is larger. */
const windowBytesMax = 8 * 1024 * 1024;
/** Blocks of the value file per read. */
const readBlocks = 512;

/** The position of a row in `log`. */
export interface LogPosition {
  readonly seq: number;
  readonly modRevision: number;
  readonly sub: number;
}

/** The extent of one prefetch. */
export interface PrefetchResult {
  readonly last: LogPosition;
  /** The start of the last batch; undefined if there was only one. */
  readonly lastBatch: LogPosition | undefined;
}

/** Performs the prefetch in the writer thread. */
export class LogPrefetchReader {
  readonly #log: LogTable;
  readonly #values: ValueReader;
  #discarded: Uint8Array | undefined;

  constructor(db: SqliteDatabase, file: string) {
    this.#log = new LogTable(db, file);
    this.#values = new ValueReader(file);
  }

  close(): void {
    this.#values.close();
  }

  /** Prefetches rows after `seq` for about `budgetMs`. Returns undefined on reaching the end of `log`. */
  prefetch(seq: number, content: HistoryContent, budgetMs: number): PrefetchResult | undefined {
    const startMs = performance.now();
    let last: LogPosition | undefined;
    let lastBatch: LogPosition | undefined;
    let windowBytes = 0;
    do {
      const { rows, bytes, isLast } = this.#nextBatch(last?.seq ?? seq, content);
      windowBytes += bytes;
      // Defer the entire batch to the next window: a read that starts at a batch boundary relies on that
      // batch being fully prefetched.
      if (last !== undefined && windowBytes > windowBytesMax) break;
      if (content !== "digests") this.#loadBlocks(rows);
      if (isLast) return undefined;

      const end = rows.at(-1)!;
      lastBatch = last;
      last = { seq: end.seq, modRevision: end.modRevision, sub: end.sub };
    } while (performance.now() - startMs < budgetMs);
    return { last, lastBatch };
  }

  /** Reads the blocks of the rows' large values. */
  #loadBlocks(rows: readonly Row[]): void {
    const extents = rows.flatMap((row) => referenceOf(row)?.extents ?? []);
    for (const { start, end } of joinExtents(extents)) {
      this.#discarded ??= new Uint8Array(readBlocks * blockBytes);
      for (let at = start; at < end; at += readBlocks)
        this.#values.read([{ start: at, end }], this.#discarded);
    }
  }

  /** Reads the next rows: as many as fit into a window, and at least one. */
  #nextBatch(seq: number, content: HistoryContent): { rows: Row[]; bytes: number; isLast: boolean } {
    const rows: Row[] = [];
    let bytes = 0;
    for (const row of this.#log.batchAfter(seq, batchRowsMax)) {
      const isSkipped = hasLargeValue(row) && content === "digests";
      const rowBytes = isSkipped ? 0 : row.valueBytes;
      if (rows.length > 0 && bytes + rowBytes > windowBytesMax) return { rows, bytes, isLast: false };
      rows.push(row);
      bytes += rowBytes;
    }
    return { rows, bytes, isLast: rows.length < batchRowsMax };
  }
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
  #safe: LogPosition = { seq: -1, modRevision: -1, sub: 0 };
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

function compare({ revision, sub }: HistoryPosition, { modRevision, sub: rowSub }: LogPosition): number {
  return revision - modRevision || sub - rowSub;
}
