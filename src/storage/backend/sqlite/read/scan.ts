/** Range scans. */

import { toBinaryKey } from "../../../../lib/binary-key.ts";
import { noBytes } from "../../../../lib/bytes.ts";
import type { SqliteDatabase } from "../../../../runtime/sqlite/sqlite.ts";
import {
  type KeySpan,
  type ScanOptions,
  type ScanPart,
  type ScanPartOptions,
  spanAfter,
  type Version,
} from "../../backend.ts";
import { versionFrom } from "../format/key-metadata.ts";
import { KeyTable } from "../format/key-tables.ts";
import { KeyCodec } from "../format/long-keys.ts";
import type { Row } from "../format/record.ts";
import type { ValueReader } from "../format/value-file.ts";
import type { ReadTimer } from "../page-cache/read-timer.ts";
import type { DeletedReader } from "./deleted.ts";
import { type PastReader, pastVisitsMax, type VersionLocation } from "./past.ts";

/** Default number of keys visited per part: 5 ms at 1 us per row. */
const visitsDefault = 5000;
/** Rows differ in size, and fetching a few too many costs less than another statement. */
const estimateMargin = 1.125;

/** The keys of one part of a scan, in scan order, and the remainder of the span. */
interface VisitedPart {
  /** Rows of `cur` or `tombstone`. */
  readonly keys: Row[];
  readonly rest: KeySpan | undefined;
}

export class ScanReader {
  readonly #timer: ReadTimer;
  readonly #codec: KeyCodec;
  readonly #cur: KeyTable;
  readonly #past: PastReader;
  readonly #values: ValueReader;
  readonly #deleted: DeletedReader;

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
    this.#codec = KeyCodec.ofReader(db, file);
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

  /**
   * Finds the keys, then the location of their versions in `log`, and then reads those. Each stage may
   * shorten the part.
   */
  scanPart(span: KeySpan, options: ScanPartOptions): ScanPart {
    if (options.limit <= 0) return { rows: [], rest: span };

    const { keys, rest } = this.#withDeleted(span, this.#visitLive(span, options), options);
    if (areResult(keys, options)) return { rows: keys, rest };

    const locations = this.#locate(keys, options);
    const rows: Version[] = [];
    const done = this.#resolve(keys, locations, options, rows);
    if (done === keys.length) return { rows, rest };

    const lastKey = this.#codec.keyOf(keys[done - 1]!);
    return { rows, rest: spanAfter(span, lastKey, options.descending ?? false) };
  }

  #visitLive(span: KeySpan, options: ScanPartOptions): VisitedPart {
    const { atRevision, limit, visits = visitsDefault, descending = false } = options;
    const { bytes = Number.POSITIVE_INFINITY } = options;
    // Without values, a part rarely reaches its size limit.
    const { expectedRows = options.keysOnly ? limit : undefined } = options;
    const keys: Row[] = [];
    let past = 0;
    let size = 0;

    const rowsLeft = () => {
      const rows = keys.length === 0 ? expectedRows : (bytes - size) / (size / keys.length);
      return rows === undefined ? undefined : 1 + Math.floor(rows * estimateMargin);
    };
    const walk = { descending, rowsMax: Math.min(limit, visits), rowsLeft, timer: this.#timer };

    this.#timer.startLoop();
    const isExhausted = this.#cur.walk(this.#codec.encodeSpan(span), walk, (latest) => {
      keys.push(latest);
      if (latest.modRevision > atRevision) past++;
      size += latest.keyEnd - latest.keyAt + returnedValueBytes(latest, options);
      return past < pastVisitsMax && size < bytes;
    });
    if (isExhausted) return { keys, rest: undefined };
    return { keys, rest: spanAfter(span, this.#codec.keyOf(keys.at(-1)!), descending) };
  }

  /** Returns an element for each of the first keys: undefined if the key needs no row of `log`. */
  #locate(keys: readonly Row[], options: ScanPartOptions): (VersionLocation | undefined)[] {
    const { atRevision } = options;
    const locations: (VersionLocation | undefined)[] = [];

    this.#timer.startLoop();
    for (const latest of keys) {
      const isPast = latest.modRevision > atRevision;
      const readsLog = isPast || needsValue(latest, options);
      locations.push(readsLog ? this.#past.locate(latest, atRevision) : undefined);
      if (isPast && this.#timer.isOver()) break;
    }
    return locations;
  }

  /**
   * Appends the live versions to `rows` until a limit is reached. Returns the number of keys that it has
   * processed.
   */
  #resolve(
    keys: readonly Row[],
    locations: readonly (VersionLocation | undefined)[],
    options: ScanPartOptions,
    rows: Version[],
  ): number {
    const { atRevision, limit, visits = visitsDefault, bytes = Number.POSITIVE_INFINITY } = options;
    const rowsMax = Math.min(limit, visits);
    const wanted = locations.filter((location) => location !== undefined);
    const stored = this.#past.versionsAt(wanted, atRevision);
    let done = 0;
    let size = 0;

    this.#timer.startLoop();
    try {
      while (done < locations.length) {
        const readsLog = locations[done] !== undefined;
        const row: Row | undefined = readsLog ? stored.next().value : keys[done];
        done++;

        const version = this.#liveVersionOf(row, options);
        if (version !== undefined) {
          rows.push(version);
          size += version.key.length + returnedValueBytes(row!, options);
          if (rows.length >= rowsMax || size >= bytes) break;
        }

        // Any version other than the row itself may have read a long key or a large value.
        const mayHaveWaited = readsLog || version !== row;
        if (mayHaveWaited && this.#timer.isOver()) break;
      }
    } finally {
      // Resets the statement, which would otherwise keep the read transaction open.
      stored.return(undefined);
    }
    return done;
  }

  /**
   * Returns undefined unless the row is live at the requested revision. Returns the row itself if it needs no
   * copy.
   */
  #liveVersionOf(row: Row | undefined, options: ScanPartOptions): Version | undefined {
    const isLive = row !== undefined && row.version !== 0 && row.modRevision <= options.atRevision;
    if (!isLive) return undefined;

    const mayReturnRow = options.arena !== undefined;
    if (mayReturnRow && row.isSelfContained(needsValue(row, options))) return row;
    return versionFrom(row, this.#codec.keyOf(row), this.#valueOf(row, options));
  }

  #valueOf(row: Row, options: ScanPartOptions): Uint8Array {
    if (omitsValue(row, options)) return noBytes;
    if (!needsValues(options)) return options.arena!.allocate(row.valueBytes);
    return this.#values.valueOf(row, options.arena);
  }

  /** Adds the keys that were deleted after the requested revision. The part may become shorter. */
  #withDeleted(span: KeySpan, live: VisitedPart, options: ScanPartOptions): VisitedPart {
    const { atRevision, visits = visitsDefault, descending = false } = options;
    const visited = spanBefore(span, live.rest, descending);
    const deleted = this.#deleted.find({ span: visited, revision: atRevision, descending, visits });
    if (deleted.rows.length === 0 && deleted.rest === undefined) return live;

    const keys = this.#rowsBefore(live.keys, deleted.rest, descending);
    for (const row of deleted.rows) {
      if (row.modRevision > atRevision) keys.push(row);
    }
    keys.sort(descending ? descendingByKey : ascendingByKey);

    const { rest } = deleted;
    if (rest === undefined) return { keys, rest: live.rest };
    return { keys, rest: descending ? { from: span.from, to: rest.to } : { from: rest.from, to: span.to } };
  }

  /** Returns a new array of the rows that precede `rest` in scan order. */
  #rowsBefore(rows: readonly Row[], rest: KeySpan | undefined, descending: boolean): Row[] {
    if (rest === undefined) return [...rows];

    // Stored keys sort like their keys.
    const bound = toBinaryKey(this.#codec.encode(descending ? rest.to! : rest.from));
    return rows.filter(({ key }) => (descending ? key >= bound : key < bound));
  }
}

/**
 * Whether the rows of `cur` are themselves the versions to return, as in most parts of a scan without values.
 */
function areResult(keys: readonly Row[], options: ScanPartOptions): boolean {
  const isResult = (row: Row) =>
    row.modRevision <= options.atRevision && !needsValue(row, options) && row.isSelfContained(false);
  return options.arena !== undefined && keys.every(isResult);
}

/** Returns the part of `span` that a scan has visited when `rest` is left. */
function spanBefore(span: KeySpan, rest: KeySpan | undefined, descending: boolean): KeySpan {
  if (rest === undefined) return span;
  return descending ? { from: rest.to!, to: span.to } : { from: span.from, to: rest.from };
}

const ascendingByKey = (a: Row, b: Row): number => (a.key < b.key ? -1 : 1);
const descendingByKey = (a: Row, b: Row): number => (a.key < b.key ? 1 : -1);

function returnedValueBytes(row: Row, options: ScanPartOptions): number {
  return omitsValue(row, options) ? 0 : row.valueBytes;
}

function omitsValue(row: Row, { keysOnly, wantsValue }: ScanPartOptions): boolean {
  return keysOnly === true || wantsValue?.(row) === false;
}

const needsValue = (row: Row, options: ScanPartOptions): boolean =>
  needsValues(options) && !omitsValue(row, options);

function needsValues({ keysOnly, lengthsOnly, arena }: ScanPartOptions): boolean {
  const needsOnlyLengths = lengthsOnly === true && arena !== undefined;
  return !keysOnly && !needsOnlyLengths;
}
