/** Reads the lengths of keys and values, for all versions. It never opens the file of large values. */

import type { SqliteDatabase } from "../../../../runtime/sqlite/sqlite.ts";
import {
  type BinaryKey,
  type KeySpan,
  plainKeyBytesMax,
  type SizesPart,
  spanAfter,
  type VersionReference,
  type VersionSize,
} from "../../backend.ts";
import { KeyTable } from "../format/key-tables.ts";
import { LogTable } from "../format/log-table.ts";
import { KeyCodec } from "../format/long-keys.ts";
import type { Row } from "../format/record.ts";
import type { ReadTimer } from "../page-cache/read-timer.ts";
import type { PastReader } from "./past.ts";

/** Maximum number of rows that one call reads from a table. */
const rowsMax = 512;
/** A call ends once it has decoded this many bytes of long keys. */
const longKeyBytesMax = 512 * 1024;

export class SizeReader {
  readonly #timer: ReadTimer;
  readonly #codec: KeyCodec;
  readonly #cur: KeyTable;
  readonly #tombstone: KeyTable;
  readonly #log: LogTable;
  readonly #past: PastReader;

  constructor(db: SqliteDatabase, file: string, past: PastReader, timer: ReadTimer) {
    this.#past = past;
    this.#timer = timer;
    this.#codec = KeyCodec.ofReader(db, file);
    this.#cur = new KeyTable(db, file, "cur");
    this.#tombstone = new KeyTable(db, file, "tombstone");
    this.#log = new LogTable(db, file);
  }

  /** @see Backend.latestSizes */
  latestSizes(span: KeySpan): SizesPart {
    const { from, to } = this.#codec.encodeSpan(span);
    const live = this.#walk(this.#cur, from, to);
    const deleted = this.#walk(this.#tombstone, from, live.last?.storedKey() ?? to);

    // Both tables have been read up to this row. Stored keys sort like their keys.
    const last = deleted.last ?? live.last;
    let { rows } = live;
    if (deleted.rows.length > 0) {
      rows = rows.filter(({ key }) => last === undefined || key <= last.key).concat(deleted.rows);
      rows.sort((a, b) => (a.key < b.key ? -1 : 1));
    }

    const sizes = this.#withKeys(rows);
    const isExhausted = last === undefined && sizes.length === rows.length;
    return { sizes, rest: isExhausted ? undefined : spanAfter(span, sizes.at(-1)!.key, false) };
  }

  /** `last` is set unless the span is exhausted. */
  #walk(table: KeyTable, from: Uint8Array, to: Uint8Array | undefined): { rows: Row[]; last?: Row } {
    const rows: Row[] = [];
    const options = { rowsMax, rowsLeft: () => rowsMax, timer: this.#timer };

    this.#timer.startLoop();
    const isExhausted = table.walk({ from, to }, options, (row) => {
      rows.push(row);
      return true;
    });
    return isExhausted ? { rows } : { rows, last: rows.at(-1)! };
  }

  /** Decodes the long keys. The result may end early, but not before the first row. */
  #withKeys(rows: readonly Row[]): readonly VersionSize[] {
    if (rows.every(hasPlainKey)) return rows;

    const sizes: VersionSize[] = [];
    let decodedBytes = 0;

    this.#timer.startLoop();
    for (const row of rows) {
      if (hasPlainKey(row)) {
        sizes.push(row);
        continue;
      }

      const key = this.#codec.keyOf(row);
      sizes.push(sizeOf(row, key));
      decodedBytes += key.length;
      if (decodedBytes >= longKeyBytesMax || this.#timer.isOver()) break;
    }
    return sizes;
  }

  /** @see Backend.olderSizes */
  olderSizes(from: VersionReference, compactRevision: number): VersionSize[] {
    const sizes: VersionSize[] = [];
    let row = from.link === undefined ? this.#search(from) : this.#log.get(from.link);

    this.#timer.startLoop();
    while (row !== undefined) {
      sizes.push(sizeOf(row, from.key));
      const { link, modRevision } = row;
      const isOldest = link === 0 || modRevision <= compactRevision;
      if (isOldest || sizes.length === rowsMax || this.#timer.isOver()) break;

      row = this.#log.get(link);
    }
    return sizes;
  }

  #search({ key, revision }: VersionReference): Row | undefined {
    const stored = this.#codec.encode(key);
    const latest = this.#cur.get(stored) ?? this.#tombstone.get(stored);
    return latest && this.#past.versionAt(latest, revision);
  }
}

const hasPlainKey = ({ keyAt, keyEnd }: Row): boolean => keyEnd - keyAt <= plainKeyBytesMax;

function sizeOf({ modRevision, sub, version, lease, valueBytes, link }: Row, key: BinaryKey): VersionSize {
  return { key, modRevision, sub, version, lease, valueBytes, link };
}
