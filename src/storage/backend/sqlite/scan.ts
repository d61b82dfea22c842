/** Range scans. */

import { noBytes } from "../../../lib/bytes.ts";
import type { SqliteDatabase, SqliteStatement } from "../../../lib/runtime/sqlite.ts";
import {
  type BinaryKey,
  type KeySpan,
  type ScanOptions,
  type ScanPart,
  type ScanPartOptions,
  spanAfter,
  type Version,
} from "../backend.ts";
import type { DeletedReader } from "./deleted.ts";
import { versionFrom } from "./key-metadata.ts";
import { curColumns, justAbove, KeyTable } from "./key-tables.ts";
import { KeyCodec } from "./long-keys.ts";
import { type PastReader, pastVisitsMax } from "./past.ts";
import { type JoinedRow, joined, verifyJoined } from "./points.ts";
import type { ReadTimer } from "./read-timer.ts";
import type { CurRow, LogRow } from "./schema.ts";
import type { ValueReader } from "./value-file.ts";
import { outOfOrder, verifyCur } from "./verify-row.ts";

/** Default number of keys visited per part: 5 ms at 1 us per row. */
const visitsDefault = 5000;

/** Fetching rows together costs less, but the clock cannot interrupt it. This many keys take about five pages. */
const batchKeysMax = 256;

/** A visited key: its version at the requested revision, or a newer one to search back from. */
type VisitedKey = Version | { readonly key: BinaryKey; readonly newer: CurRow };

/** The keys of one part of a scan, in scan order, and the remainder of the span. */
interface VisitedPart {
  readonly keys: VisitedKey[];
  readonly rest: KeySpan | undefined;
  /** All keys are versions. */
  readonly isResolved?: boolean;
}

export class ScanReader {
  readonly #timer: ReadTimer;
  readonly #db: SqliteDatabase;
  readonly #file: string;
  readonly #codec: KeyCodec;
  readonly #cur: KeyTable;
  readonly #past: PastReader;
  readonly #values: ValueReader;
  readonly #deleted: DeletedReader;
  /** Indexed by the options of `#statement`, one bit each. */
  readonly #statements: (SqliteStatement<JoinedRow> | undefined)[] = [];

  constructor(
    db: SqliteDatabase,
    file: string,
    past: PastReader,
    deleted: DeletedReader,
    values: ValueReader,
    timer: ReadTimer,
  ) {
    this.#timer = timer;
    this.#values = values;
    this.#db = db;
    this.#file = file;
    this.#codec = new KeyCodec(db, file);
    this.#cur = new KeyTable(db, file, "cur");
    this.#past = past;
    this.#deleted = deleted;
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
    const {
      atRevision,
      limit,
      bytes = Number.POSITIVE_INFINITY,
      keysOnly = false,
      descending = false,
    } = options;
    if (limit <= 0) return { rows: [], rest: span };
    const { keys, rest, isResolved } = this.#withDeleted(span, this.#visitLive(span, options), options);
    if (isResolved) return { rows: keys as Version[], rest };
    const rows: Version[] = [];
    let size = 0;
    let last: BinaryKey | undefined;
    this.#timer.startLoop();
    for (const visited of keys) {
      const { key } = visited;
      const isFull =
        rows.length >= Math.min(limit, options.visits ?? visitsDefault) || (size >= bytes && rows.length > 0);
      const isLate = last !== undefined && this.#timer.isOver();
      if (isFull || isLate) return { rows, rest: spanAfter(span, last!, descending) };
      last = key;
      const found = "newer" in visited ? this.#fromPast(key, visited.newer, atRevision, keysOnly) : visited;
      if (!found) continue;
      rows.push(found);
      size += key.length + found.value.length;
    }
    return { rows, rest };
  }

  /** Visits the rows of `cur` and defers history lookups, so that only one statement is open at a time. */
  #visitLive(span: KeySpan, options: ScanPartOptions): VisitedPart {
    const { atRevision, limit, visits = visitsDefault, descending = false, keysOnly = false } = options;
    const { bytes = Number.POSITIVE_INFINITY } = options;
    const from = this.#codec.encode(span.from);
    const to = span.to === undefined ? undefined : this.#codec.encode(span.to);
    // A corrupt key can misdirect the initial seek or end the walk early.
    const start = descending ? to : from;
    if (start) this.#cur.verifyAround(start);
    const rowsMax = Math.min(limit, visits);
    const statement = this.#statement(to !== undefined, descending, keysOnly);
    const keys: VisitedKey[] = [];
    let last: Uint8Array | undefined;
    let past = 0;
    let size = 0;
    const walk = to ? [from, to, rowsMax] : [from, rowsMax];
    this.#timer.startLoop();
    const parameters = keysOnly ? walk : [atRevision, ...walk];
    const isBatched = keysOnly && rowsMax <= batchKeysMax && !this.#timer.isDiskSlow;
    for (const row of isBatched ? statement.all(...parameters) : statement.iterate(...parameters)) {
      if (keysOnly) verifyCur(row, row.key, this.#file);
      else verifyJoined(row, atRevision, this.#file);
      last = row.key;
      const key = this.#inOrder(last, descending, keys);
      if (row.main > atRevision) {
        past++;
        size += key.length;
        keys.push({ key, newer: row });
      } else {
        const value = keysOnly ? noBytes : this.#valueOf(row, options);
        size += key.length + value.length;
        keys.push(versionFrom(row, key, value));
      }
      if (keys.length >= rowsMax || past >= pastVisitsMax || size >= bytes || this.#timer.isOver()) {
        return { keys, rest: spanAfter(span, key, descending), isResolved: past === 0 };
      }
    }
    if (last) this.#cur.verifyAround(descending ? last : justAbove(last));
    return { keys, rest: undefined, isResolved: past === 0 };
  }

  #valueOf(row: LogRow, { arena, lengthsOnly }: ScanPartOptions): Uint8Array {
    if (lengthsOnly && arena && typeof row.value === "string")
      return arena.allocate(Number.parseInt(row.value, 10));
    return this.#values.valueOf(row, arena);
  }

  /** Adds the keys that were deleted after the requested revision. The part may become shorter. */
  #withDeleted(span: KeySpan, live: VisitedPart, options: ScanPartOptions): VisitedPart {
    const { atRevision, visits = visitsDefault, descending = false } = options;
    let visited = span;
    if (live.rest)
      visited = descending ? { from: live.rest.to!, to: span.to } : { from: span.from, to: live.rest.from };
    const { rows, rest } = this.#deleted.find({ span: visited, revision: atRevision, descending, visits });
    if (rows.length === 0 && rest === undefined) return live;
    const keys = live.keys.filter(
      ({ key }) => rest === undefined || (descending ? key >= rest.to! : key < rest.from),
    );
    for (const row of rows) {
      if (row.main > atRevision) keys.push({ key: this.#codec.decode(row.key), newer: row });
    }
    keys.sort((a, b) => (a.key < b.key === descending ? 1 : -1));
    if (rest === undefined) return { keys, rest: live.rest };
    return { keys, rest: descending ? { from: span.from, to: rest.to } : { from: rest.from, to: span.to } };
  }

  /**
   * Converts the key and checks its order. A misplaced page or a wrong cell count shows up as repeated keys.
   */
  #inOrder(bytes: Uint8Array, descending: boolean, keys: readonly VisitedKey[]): BinaryKey {
    const key = this.#codec.decode(bytes);
    const before = keys.length > 0 ? keys[keys.length - 1]!.key : undefined;
    if (before === undefined || (descending ? key < before : key > before)) return key;
    throw outOfOrder(this.#file, "cur", bytes);
  }

  #fromPast(key: BinaryKey, newer: CurRow, at: number, keysOnly: boolean): Version | undefined {
    const row = this.#past.versionBefore(newer.key, newer, at);
    if (!row || row.version === 0) return undefined;
    return versionFrom(row, key, keysOnly ? noBytes : this.#values.valueOf(row));
  }

  #statement(hasEnd: boolean, descending: boolean, keysOnly: boolean): SqliteStatement<JoinedRow> {
    const index = (hasEnd ? 1 : 0) + (descending ? 2 : 0) + (keysOnly ? 4 : 0);
    this.#statements[index] ??=
      this.#db.prepare<JoinedRow>(`${keysOnly ? `SELECT ${curColumns} FROM cur c` : joined}
      WHERE c.key >= +?${hasEnd ? " AND c.key < +?" : ""} ORDER BY c.key ${descending ? "DESC" : "ASC"} LIMIT +?`);
    return this.#statements[index];
  }
}
