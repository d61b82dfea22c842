/**
 * Counts live keys. If the database holds nothing newer than the requested revision, SQLite counts the entries
 * of `cur` without decoding them (50,000 keys in about 1 ms). Otherwise it reads each entry, and only keys
 * deleted since that revision need a history lookup.
 */

import type { SqliteDatabase, SqliteStatement } from "../../../lib/runtime/sqlite.ts";
import type { BinaryKey, KeySpan } from "../backend.ts";
import type { DeletedReader } from "./deleted.ts";
import { curColumns } from "./key-tables.ts";
import { KeyCodec } from "./long-keys.ts";
import { type PastReader, pastVisitsMax } from "./past.ts";
import type { ReadTimer } from "./read-timer.ts";
import type { ReadTransaction } from "./read-transaction.ts";
import type { CurRow } from "./schema.ts";
import { verifyCur } from "./verify-row.ts";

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
  readonly old: SqliteStatement<{ live: number }>;
  readonly recreated: SqliteStatement<CurRow>;
}

export class CountReader {
  readonly #timer: ReadTimer;
  readonly #file: string;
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
    this.#file = file;
    this.#codec = new KeyCodec(db, file);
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
    return {
      count: next === undefined ? this.#statements(span).all.get(...this.#boundsOf(span))!.live : limit,
      next,
    };
  }

  /** Returns the key that follows the span's first `entries` entries in `cur`. */
  #keyAfter(span: KeySpan, entries: number): BinaryKey | undefined {
    const row = this.#statements(span).boundary.get(...this.#boundsOf(span), entries);
    return row ? this.#codec.decode(row.key) : undefined;
  }

  /** Shortens the span until its live, re-created and deleted keys are within their limits, and counts it. */
  #countPast({ from, to }: KeySpan, at: number, limit: number): CountResult {
    const deletedMax = Math.min(pastVisitsMax, Math.floor(limit / 2));
    let span = { from, to: this.#keyAfter({ from, to }, limit - deletedMax) ?? to };
    const recreated = this.#statements(span).recreated.all(...this.#boundsOf(span), at);
    for (const row of recreated) verifyCur(row, row.key, this.#file);
    if (recreated.length > pastVisitsMax) span = { from, to: this.#codec.decode(recreated.pop()!.key) };
    const deleted = this.#deleted.find({ span, revision: at, descending: false, visits: limit });
    const excess = deleted.rows[deletedMax];
    const end = excess ? this.#codec.decode(excess.key) : deleted.rest?.from;
    // With a limit of 1, the first key may be the excess.
    if (end !== undefined) span = { from, to: end === from ? `${from}\0` : end };

    const changed = this.#countChanged([...recreated, ...deleted.rows], span, at);
    span = { from, to: changed.end };
    const unchanged = this.#statements(span).old.get(...this.#boundsOf(span), at)!.live;
    return { count: changed.live + unchanged, next: span.to === to ? undefined : span.to };
  }

  /** Counts the keys of `rows` that were live at revision `at`, up to `end`: the end of the span, unless time runs out. */
  #countChanged(
    rows: readonly CurRow[],
    { to }: KeySpan,
    at: number,
  ): { live: number; end: BinaryKey | undefined } {
    const changed = rows
      .map((row) => ({ row, key: this.#codec.decode(row.key) }))
      .filter(({ row, key }) => row.main > at && (to === undefined || key < to))
      .sort((a, b) => (a.key < b.key ? -1 : 1));

    let live = 0;
    this.#timer.startLoop();
    for (const [index, { row, key }] of changed.entries()) {
      if (index > 0 && this.#timer.isOver()) return { live, end: key };
      const version = this.#past.versionBefore(row.key, row, at);
      if (version && version.version > 0) live++;
    }
    return { live, end: to };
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
    // A live key has existed without interruption since its create revision.
    old: db.prepare(`SELECT count(*) AS live FROM cur WHERE ${span} AND create_rev <= +?`),
    // A key whose only version is newer than the revision did not exist yet and is excluded.
    recreated: db.prepare(`SELECT ${curColumns} FROM cur WHERE ${span} AND create_rev > +? AND chain > 0
      ORDER BY key LIMIT ${pastVisitsMax + 1}`),
  };
}
