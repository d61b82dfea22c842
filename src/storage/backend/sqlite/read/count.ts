/**
 * Counts live keys. If the database holds nothing newer than the requested revision, SQLite counts the
 * entries of `cur` without decoding them (50,000 keys in about 1 ms). Otherwise each entry is decoded, and
 * only keys deleted since that revision need a history lookup.
 */

import type { SqliteDatabase, SqliteStatement } from "../../../../runtime/sqlite/sqlite.ts";
import type { BinaryKey, KeySpan } from "../../backend.ts";
import { KeyTable } from "../format/key-tables.ts";
import { KeyCodec } from "../format/long-keys.ts";
import type { Row } from "../format/record.ts";
import type { ReadTimer } from "../page-cache/read-timer.ts";
import type { DeletedReader } from "./deleted.ts";
import { type PastReader, pastVisitsMax } from "./past.ts";
import type { ReadTransaction } from "./read-transaction.ts";

export interface CountResult {
  count: number;
  next: BinaryKey | undefined;
}

/**
 * Prepared separately for bounded and unbounded spans, because SQLite cannot use an optional bound in a
 * search.
 */
interface SpanStatements {
  readonly boundary: SqliteStatement<{ key: Uint8Array }>;
  readonly all: SqliteStatement<{ live: number }>;
}

export class CountReader {
  readonly #timer: ReadTimer;
  readonly #cur: KeyTable;
  readonly #codec: KeyCodec;
  readonly #transaction: ReadTransaction;
  readonly #past: PastReader;
  readonly #deleted: DeletedReader;
  readonly #bounded: SpanStatements;
  readonly #unbounded: SpanStatements;

  constructor(
    db: SqliteDatabase,
    file: string,
    transaction: ReadTransaction,
    past: PastReader,
    deleted: DeletedReader,
    timer: ReadTimer,
  ) {
    this.#timer = timer;
    this.#cur = new KeyTable(db, file, "cur");
    this.#codec = KeyCodec.ofReader(db, file);
    this.#transaction = transaction;
    this.#past = past;
    this.#deleted = deleted;
    this.#bounded = prepare(db, "key >= +? AND key < +?");
    this.#unbounded = prepare(db, "key >= +?");
  }

  count(span: KeySpan, at: number, rowsMax: number): CountResult {
    const limit = this.#timer.walkRows(rowsMax);
    if (this.#transaction.isAfter(at)) return this.#countPast(span, at, limit);

    const next = this.#keyAfter(span, limit);
    if (next !== undefined) return { count: limit, next };

    const { live } = this.#statements(span).all.get(...this.#boundsOf(span))!;
    return { count: live, next: undefined };
  }

  /** Returns the key that follows the span's first `entries` entries in `cur`. */
  #keyAfter(span: KeySpan, entries: number): BinaryKey | undefined {
    const row = this.#statements(span).boundary.get(...this.#boundsOf(span), entries);
    return row ? this.#codec.decode(row.key) : undefined;
  }

  /** Counts the deleted keys and then the live ones. Each stage may shorten the span. */
  #countPast({ from, to }: KeySpan, at: number, limit: number): CountResult {
    const deletedMax = Math.min(pastVisitsMax, Math.floor(limit / 2));
    const visited = { from, to: this.#keyAfter({ from, to }, limit - deletedMax) ?? to };
    const deleted = this.#findDeleted(visited, at, limit, deletedMax);
    const { count, end } = this.#countLive({ from, to: deleted.end }, at);

    const deletedCount = deleted.keys.filter((key) => end === undefined || key < end).length;
    return { count: count + deletedCount, next: end === to ? undefined : end };
  }

  /**
   * Returns the deleted keys before `end` that were live at revision `at`. It looks up about `lookupsMax`
   * keys.
   */
  #findDeleted(
    span: KeySpan,
    at: number,
    visits: number,
    lookupsMax: number,
  ): { keys: BinaryKey[]; end: BinaryKey | undefined } {
    const { rows, rest } = this.#deleted.find({ span, revision: at, descending: false, visits });
    const keys: BinaryKey[] = [];

    this.#timer.startLoop();
    for (const [index, row] of rows.entries()) {
      const key = this.#codec.keyOf(row);
      const isExcess = index >= lookupsMax || (index > 0 && this.#timer.isOver());
      if (isExcess && key !== span.from) return { keys, end: key };
      if (row.modRevision > at && this.#wasLive(row, at)) keys.push(key);
      // With a limit of 1, the span's first key is the excess, and the count must still advance.
      if (isExcess) return { keys, end: `${key}\0` };
    }
    return { keys, end: rest?.from ?? span.to };
  }

  /** Counts the keys of `cur` before `end` that were live at revision `at`. */
  #countLive(span: KeySpan, at: number): { count: number; end: BinaryKey | undefined } {
    const walk = { rowsMax: Number.POSITIVE_INFINITY, timer: this.#timer };
    let count = 0;
    let lookups = 0;
    let last: Row | undefined;

    this.#timer.startLoop();
    const isExhausted = this.#cur.walk(this.#codec.encodeSpan(span), walk, (row) => {
      last = row;
      // A live key has existed without interruption since its create revision.
      if (row.createRevision <= at) {
        count++;
        return true;
      }
      const hasEarlierVersions = row.chain > 0;
      if (!hasEarlierVersions) return true;

      if (this.#wasLive(row, at)) count++;
      lookups++;
      return lookups < pastVisitsMax && !this.#timer.isOver();
    });
    return { count, end: isExhausted ? span.to : `${this.#codec.keyOf(last!)}\0` };
  }

  #wasLive(latest: Row, at: number): boolean {
    const row = this.#past.versionAt(latest, at);
    return row !== undefined && row.version > 0;
  }

  #statements({ to }: KeySpan): SpanStatements {
    return to === undefined ? this.#unbounded : this.#bounded;
  }

  /** SQL parameters for a span: its start and, if it has one, its end. */
  #boundsOf({ from, to }: KeySpan): Uint8Array[] {
    const start = this.#codec.encode(from);
    return to === undefined ? [start] : [start, this.#codec.encode(to)];
  }
}

function prepare(db: SqliteDatabase, span: string): SpanStatements {
  return {
    boundary: db.prepare(`SELECT key FROM cur WHERE ${span} ORDER BY key LIMIT 1 OFFSET +?`),
    all: db.prepare(`SELECT count(*) AS live FROM cur WHERE ${span}`),
  };
}
