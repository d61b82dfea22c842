/** Range scans. */
import { fromBinaryKey, toBinaryKey } from "../../lib/binary-key.ts";
import type { SqliteDatabase, SqliteStatement } from "../../runtime/sqlite.ts";
import type { BinaryKey, KeySpan, ScanOptions, ScanPart, ScanPartOptions, Version } from "../backend.ts";
import { noBytes, versionFrom } from "./heads.ts";
import type { PastReader } from "./past.ts";
import { curColumns, joinedLive, type PointReader, verifyJoinedLive } from "./points.ts";
import type { LogRow } from "./schema.ts";
import { type Segment, SparseReader } from "./sparse.ts";
import type { ValueReader } from "./value-file.ts";
import { outOfOrder, verifyCur } from "./verify-row.ts";

/** Default number of keys visited per part: 5 ms at 1 us per row. */
const visitsDefault = 5000;
/** Maximum history lookups per part. Each can take 20 us. */
const pastVisitsMax = 200;
/**
 * After this many tombstones, if they are at least half of the keys visited, the scan switches to sparse mode
 * (sparse.ts), in which SQLite filters them out.
 */
const deadExpected = 32;
/** Keys in the first sparse segment. Each subsequent segment is four times as long. */
const firstSegmentKeys = 256;

/**
 * A visited key, with either its version at the requested revision or a newer version to search back from.
 */
interface VisitedKey {
  readonly key: BinaryKey;
  readonly version: Version | undefined;
  readonly newer: LogRow | undefined;
}

/** The progress of one part of a scan. */
interface Walk {
  readonly keys: VisitedKey[];
  /** Keys visited, including deleted ones. */
  visited: number;
  past: number;
  /** Bytes of keys and values. */
  size: number;
  last: Uint8Array | undefined;
  /**
   * Number of deleted keys seen since `visited` was equal to `visitedBefore`. Used only while `sparse` is
   * true.
   */
  dead: number;
  visitedBefore: number;
  sparse: boolean;
}

/**
 * Why a walk stopped. "enough": the part is full. "exhausted": the span has no more keys. "more": it may have
 * more. "sparse": most keys are deleted.
 */
type WalkEnd = "enough" | "exhausted" | "more" | "sparse";

function newWalk(sparse: boolean): Walk {
  return { keys: [], visited: 0, past: 0, size: 0, last: undefined, dead: 0, visitedBefore: 0, sparse };
}

export class ScanReader {
  readonly #db: SqliteDatabase;
  readonly #file: string;
  readonly #points: PointReader;
  readonly #past: PastReader;
  readonly #values: ValueReader;
  readonly #sparse: SparseReader;
  readonly #statements = new Map<string, SqliteStatement<LogRow>>();

  constructor(db: SqliteDatabase, file: string, points: PointReader, past: PastReader, values: ValueReader) {
    this.#values = values;
    this.#db = db;
    this.#file = file;
    this.#points = points;
    this.#past = past;
    this.#sparse = new SparseReader(db, past);
  }

  scan(span: KeySpan, options: ScanOptions): Version[] {
    const rows: Version[] = [];
    let rest: KeySpan | undefined = span;
    while (rest && rows.length < options.limit) {
      const part = this.scanPart(rest, { ...options, limit: options.limit - rows.length });
      if (rows.length === 0 && !part.rest) return part.rows;
      for (const row of part.rows) rows.push(row);
      rest = part.rest;
    }
    return rows;
  }

  scanPart(span: KeySpan, options: ScanPartOptions): ScanPart {
    if (options.limit <= 0) return { rows: [], rest: span };
    const { keys, rest } = this.#visit(span, options);
    const { atRevision, bytes = Number.POSITIVE_INFINITY, keysOnly = false } = options;
    const rows: Version[] = [];
    let size = 0;
    let last: BinaryKey | undefined;
    for (const { key, version, newer } of keys) {
      if (size >= bytes && rows.length > 0) return { rows, rest: after(span, last!, options) };
      last = key;
      const found = version ?? (newer && this.#fromPast(key, newer, atRevision, keysOnly));
      if (!found) continue;
      rows.push(found);
      size += key.length + found.value.length;
    }
    return { rows, rest };
  }

  /** Visits the keys and defers history lookups, so that only one statement is open at a time. */
  #visit(span: KeySpan, options: ScanPartOptions): { keys: VisitedKey[]; rest: KeySpan | undefined } {
    const { limit, visits = visitsDefault, descending = false } = options;
    const walk = newWalk(!descending);
    const { keys } = walk;
    let from = fromBinaryKey(span.from);
    let to = span.to === undefined ? undefined : fromBinaryKey(span.to);
    const rest = () =>
      descending ? { from: span.from, to: toBinaryKey(to!) } : { from: toBinaryKey(from), to: span.to };
    // A corrupt key can misdirect the initial seek or end the walk early.
    const start = descending ? to : from;
    if (start) this.#points.verifyAround(start);
    // Some drivers fetch all rows eagerly, so request only as many as are likely to be needed.
    for (let rows = limit + 4; ; rows *= 2) {
      const requested = Math.min(rows, visits - walk.visited);
      let end = this.#walk(from, to, requested, options, walk);
      if (end === "exhausted") {
        if (walk.last) this.#points.verifyAround(walk.last);
        return { keys, rest: undefined };
      }
      if (descending) to = walk.last!;
      else from = justAbove(walk.last!);
      if (end === "sparse") ({ from, end } = this.#walkSparse(from, to, options, walk));
      if (end === "enough" || walk.visited >= visits) return { keys, rest: rest() };
    }
  }

  #walk(
    from: Uint8Array,
    to: Uint8Array | undefined,
    rowsMax: number,
    options: ScanPartOptions,
    walk: Walk,
  ): WalkEnd {
    const { descending = false, keysOnly = false } = options;
    const statement = this.#statement(to !== undefined, descending, keysOnly);
    const rows = to ? statement.iterate(from, to, rowsMax) : statement.iterate(from, rowsMax);
    const before = walk.visited;
    for (const row of rows) {
      walk.visited++;
      if (this.#visitRow(row, options, walk)) return "enough";
      if (walk.dead >= deadExpected && walk.sparse && 2 * walk.dead >= walk.visited - walk.visitedBefore) {
        return "sparse";
      }
    }
    return walk.visited - before < rowsMax ? "exhausted" : "more";
  }

  /** Continues from `from` while most keys are deleted. Returns the key to resume at. */
  #walkSparse(
    from: Uint8Array,
    to: Uint8Array | undefined,
    options: ScanPartOptions,
    walk: Walk,
  ): { from: Uint8Array; end: WalkEnd } {
    const { visits = visitsDefault } = options;
    let next = from;
    for (let entriesMax = firstSegmentKeys; ; entriesMax *= 4) {
      const left = visits - walk.visited;
      const segment = left > 0 ? this.#sparse.nextSegment(next, to, Math.min(entriesMax, left)) : undefined;
      if (segment === undefined) break;
      const { keys, size, past, last } = walk;
      const count = keys.length;
      const { live, reached } = this.#visitSegment(segment, options, walk);
      const covered = reached && this.#sparse.entriesOf(reached, live);
      if (covered === undefined) {
        // The segment is corrupt or was modified concurrently: fall back to verifying every row.
        keys.length = count;
        Object.assign(walk, { size, past, last, sparse: false });
        break;
      }
      walk.visited += covered;
      next = reached!.end;
      if (reached !== segment) return { from: next, end: "enough" };
      if (2 * live > covered) break;
    }
    walk.dead = 0;
    walk.visitedBefore = walk.visited;
    // If no further rows are found, the neighbors of this key are verified.
    walk.last = next;
    return { from: next, end: "more" };
  }

  /**
   * Visits the live keys of a segment. `reached` is the portion covered: all of it unless the part filled up,
   * or undefined if unknown.
   */
  #visitSegment(
    segment: Segment,
    options: ScanPartOptions,
    walk: Walk,
  ): { live: number; reached: Segment | undefined } {
    const { atRevision, limit, keysOnly = false } = options;
    const rowsMax = limit - walk.keys.length;
    let rows = 0;
    let live = 0;
    for (const row of this.#sparse.rows(segment, atRevision, keysOnly, rowsMax)) {
      rows++;
      if (row.version !== 0) live++;
      if (!this.#visitRow(row, options, walk)) continue;
      return { live, reached: { from: segment.from, end: justAbove(row.key), entries: undefined } };
    }
    return { live, reached: rows < rowsMax ? segment : undefined };
  }

  /** Verifies and records a row. Returns true when the part is full. */
  #visitRow(row: LogRow, options: ScanPartOptions, walk: Walk): boolean {
    const { atRevision, limit, bytes, keysOnly = false } = options;
    if (keysOnly) verifyCur(row, row.key, this.#file);
    else verifyJoinedLive(row, this.#file);
    walk.last = row.key;
    if (row.main > atRevision) {
      walk.past++;
      walk.keys.push({ key: this.#inOrder(row.key, options, walk), version: undefined, newer: row });
    } else if (row.version > 0) {
      const value = keysOnly ? noBytes : this.#values.valueOf(row);
      const key = this.#inOrder(row.key, options, walk);
      walk.size += key.length + value.length;
      walk.keys.push({ key, version: versionFrom(row, key, value), newer: undefined });
    } else {
      walk.dead++;
      return false;
    }
    return (
      walk.keys.length >= limit ||
      walk.past >= pastVisitsMax ||
      walk.size >= (bytes ?? Number.POSITIVE_INFINITY)
    );
  }

  /**
   * Converts the key and checks its order. A misplaced page or a wrong cell count shows up as repeated keys.
   */
  #inOrder(bytes: Uint8Array, { descending = false }: ScanPartOptions, { keys }: Walk): BinaryKey {
    const key = toBinaryKey(bytes);
    const before = keys.length > 0 ? keys[keys.length - 1]!.key : undefined;
    if (before === undefined || (descending ? key < before : key > before)) return key;
    throw outOfOrder(this.#file, "cur", bytes);
  }

  #fromPast(key: BinaryKey, newer: LogRow, at: number, keysOnly: boolean): Version | undefined {
    const row = this.#past.versionBefore(newer.key, newer, at);
    if (!row || row.version === 0) return undefined;
    return versionFrom(row, key, keysOnly ? noBytes : this.#values.valueOf(row));
  }

  #statement(hasEnd: boolean, descending: boolean, keysOnly: boolean): SqliteStatement<LogRow> {
    const select = keysOnly ? `SELECT ${curColumns} FROM cur c` : joinedLive;
    const end = hasEnd ? " AND c.key < +?" : "";
    const sql = `${select} WHERE c.key >= +?${end} ORDER BY c.key ${descending ? "DESC" : "ASC"} LIMIT +?`;
    let statement = this.#statements.get(sql);
    if (!statement) {
      statement = this.#db.prepare<LogRow>(sql);
      this.#statements.set(sql, statement);
    }
    return statement;
  }
}

/** The lowest key above `key`. */
function justAbove(key: Uint8Array): Uint8Array {
  const above = new Uint8Array(key.length + 1);
  above.set(key);
  return above;
}

/** The remainder of the span after `key`. */
function after(span: KeySpan, key: BinaryKey, options: ScanOptions): KeySpan {
  return options.descending ? { from: span.from, to: key } : { from: `${key}\0`, to: span.to };
}
