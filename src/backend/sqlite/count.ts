/**
 * Counts live keys. If the database holds nothing newer than the requested revision, SQLite counts entries
 * without decoding them (50,000 keys in about 1 ms). Otherwise it reads each entry, and only keys deleted
 * since that revision need a history lookup.
 */
import { fromBinaryKey, toBinaryKey } from "../../lib/binary-key.ts";
import type { SqliteDatabase, SqliteStatement } from "../../runtime/sqlite.ts";
import type { BinaryKey, KeySpan } from "../backend.ts";
import type { Horizon } from "./horizon.ts";
import type { PastReader } from "./past.ts";
import { curColumns } from "./points.ts";
import type { CurRow } from "./schema.ts";
import { verifyCur } from "./verify-row.ts";

/** Spans with fewer entries than this fraction of the limit are counted with one statement instead of two. */
const shortSpanFraction = 1 / 2;
/** Maximum history lookups per call. Each can take 20 us. */
const pastVisitsMax = 200;

export interface CountResult {
  count: number;
  next: BinaryKey | undefined;
}

/**
 * Prepared separately for bounded and unbounded spans, because SQLite cannot use an optional bound in a
 * search.
 */
interface SpanStatements {
  readonly short: SqliteStatement<{ entries: number; dead: number; revision: number }>;
  readonly full: SqliteStatement<{ boundary: Uint8Array | null; dead: number; revision: number }>;
  readonly tail: SqliteStatement<{ all_keys: number; dead: number; revision: number }>;
  readonly boundary: SqliteStatement<{ key: Uint8Array }>;
  readonly old: SqliteStatement<{ live: number }>;
  readonly newer: SqliteStatement<CurRow>;
}

export class CountReader {
  readonly #file: string;
  readonly #horizon: Horizon;
  readonly #past: PastReader;
  readonly #begin: SqliteStatement;
  readonly #commit: SqliteStatement;
  readonly #bounded: SpanStatements;
  readonly #unbounded: SpanStatements;

  constructor(db: SqliteDatabase, file: string, horizon: Horizon, past: PastReader) {
    this.#file = file;
    this.#horizon = horizon;
    this.#past = past;
    this.#begin = db.prepare("BEGIN");
    this.#commit = db.prepare("COMMIT");
    this.#bounded = prepare(db, "key >= +? AND key < +?");
    this.#unbounded = prepare(db, "key >= +?");
  }

  count(span: KeySpan, at: number, limit: number): CountResult {
    const latest = at >= this.#horizon.writtenRevision ? this.#countLatest(span, at, limit) : undefined;
    return latest ?? this.#countPast(span, at, limit);
  }

  /**
   * Returns undefined if the database has a generation newer than `at`. An in-flight write may already be
   * visible.
   */
  #countLatest(span: KeySpan, at: number, limit: number): CountResult | undefined {
    const bounds = boundsOf(span);
    const statements = this.#statements(bounds);
    const shortEntries = Math.ceil(limit * shortSpanFraction);
    const short = statements.short.get(...bounds, shortEntries, ...bounds, shortEntries)!;
    if (short.revision > at) return undefined;
    if (short.entries < shortEntries) {
      return { count: short.entries - short.dead, next: undefined };
    }
    const full = statements.full.get(...bounds, limit, bounds[0])!;
    if (full.revision > at) return undefined;
    if (full.boundary) return { count: limit - full.dead, next: toBinaryKey(full.boundary) };
    const tail = statements.tail.get(...bounds, ...bounds)!;
    return tail.revision > at ? undefined : { count: tail.all_keys - tail.dead, next: undefined };
  }

  #countPast(span: KeySpan, at: number, limit: number): CountResult {
    // The statements must share one snapshot.
    this.#begin.run();
    try {
      return this.#countPastIn(span, at, limit);
    } finally {
      this.#commit.run();
    }
  }

  #countPastIn(span: KeySpan, at: number, limit: number): CountResult {
    let bounds = boundsOf(span);
    let next: BinaryKey | undefined;
    const truncateAt = (key: Uint8Array) => {
      bounds = [bounds[0], key];
      next = toBinaryKey(key);
    };
    const boundary = this.#statements(bounds).boundary.get(...bounds, limit);
    if (boundary) truncateAt(boundary.key);
    const newer = this.#statements(bounds).newer.all(...bounds, at, at);
    const tooMany = newer[pastVisitsMax];
    if (tooMany) {
      newer.pop();
      truncateAt(tooMany.key);
    }
    let count = this.#statements(bounds).old.get(...bounds, at)!.live;
    for (const row of newer) {
      verifyCur(row, row.key, this.#file);
      const version = this.#past.versionBefore(row.key, row, at);
      if (version && version.version > 0) count++;
    }
    return { count, next };
  }

  #statements(bounds: Bounds): SpanStatements {
    return bounds.length === 1 ? this.#unbounded : this.#bounded;
  }
}

/** SQL parameters for a span: its start and, if it has one, its end. */
type Bounds = readonly [Uint8Array] | readonly [Uint8Array, Uint8Array];

function boundsOf({ from, to }: KeySpan): Bounds {
  const start = fromBinaryKey(from);
  return to === undefined ? [start] : [start, fromBinaryKey(to)];
}

function prepare(db: SqliteDatabase, span: string): SpanStatements {
  const boundary = `SELECT key FROM cur WHERE ${span} ORDER BY key LIMIT 1 OFFSET +?`;
  const dead = "SELECT count(*) FROM cur INDEXED BY cur_tombstone WHERE version = 0 AND";
  const revision = "(SELECT revision FROM state WHERE id = 0) AS revision";
  return {
    short: db.prepare(`SELECT (SELECT count(*) FROM (SELECT 1 FROM cur WHERE ${span} LIMIT +?)) AS entries,
      (SELECT count(*) FROM (SELECT 1 FROM cur INDEXED BY cur_tombstone WHERE version = 0 AND ${span} LIMIT +?)) AS dead,
      ${revision}`),
    // Each count is one statement, so that it sees one snapshot. The boundary must be the only upper bound
    // for tombstones: given two, SQLite searches by the first and filters by the second, scanning past the
    // boundary.
    full: db.prepare(`WITH b(key) AS MATERIALIZED (${boundary})
      SELECT (SELECT key FROM b) AS boundary, (${dead} key >= +? AND key < (SELECT key FROM b)) AS dead, ${revision}`),
    tail: db.prepare(
      `SELECT (SELECT count(*) FROM cur WHERE ${span}) AS all_keys, (${dead} ${span}) AS dead, ${revision}`,
    ),
    boundary: db.prepare(boundary),
    // A live key has existed without interruption since its create revision.
    old: db.prepare(`SELECT count(*) AS live FROM cur WHERE ${span} AND version > 0 AND create_rev <= +?`),
    // Selects the keys that need a history lookup: those deleted or re-created after the revision. A key
    // whose only version is newer did not exist yet and is excluded.
    newer: db.prepare(`SELECT ${curColumns} FROM cur WHERE ${span} AND main > +? AND chain > 0
      AND (version = 0 OR create_rev > +?)
      ORDER BY key LIMIT ${pastVisitsMax + 1}`),
  };
}
