/**
 * Writes one memtable inside the caller's transaction.
 *
 * Rows are appended to `log` in order. The metadata is updated once per key, in key order: adjacent keys
 * share pages, which keeps scattered writes cheap.
 */

import { assert } from "../../../../lib/assert.ts";
import { binarySearch } from "../../../../lib/binary-search.ts";
import { noLease, type Revision } from "../../../../lib/ids.ts";
import type { SqliteDatabase, SqliteStatement } from "../../../../runtime/sqlite/sqlite.ts";
import type { RangeTombstone } from "../../backend.ts";
import { BackendCorruptError } from "../../errors.ts";
import { precedes } from "../../range-tombstone.ts";
import type { RecordFields } from "../format/key-metadata.ts";
import { inconsistentVersion, KeyTableWriter } from "../format/key-tables.ts";
import type { KeyCollector } from "../format/known-keys.ts";
import { type Lineage, lineageAfter, linkTo } from "../format/lineage.ts";
import { StemWriter } from "../format/long-keys.ts";
import type { MemtableReader } from "../format/memtable-buffer.ts";
import type { MetaWriter } from "../format/meta-writer.ts";
import { encodeRecord, type Row } from "../format/record.ts";
import { isMilestone, largeValueBytesMin, tableOf } from "../format/schema.ts";
import type { State } from "../format/state.ts";
import { keyName } from "../format/verify-row.ts";
import type { Headroom } from "./headroom.ts";
import { defaultKeysMax, ImportWriter } from "./import-writer.ts";
import { RangeRemover } from "./range-remover.ts";
import type { ValueWriter } from "./value-writer.ts";

/** What `#applyKey` or `#appendLog` allocates, besides the row's bytes. */
const garbageBytesPerRow = 256;
const rowsPerReport = 2048;

interface WriterParts {
  readonly meta: MetaWriter;
  readonly values: ValueWriter;
  readonly headroom: Headroom;
  readonly onGarbage?: ((bytes: number) => void) | undefined;
}

interface VersionId {
  readonly main: number;
  readonly sub: number;
}

export class MemtableWriter {
  readonly #db: SqliteDatabase;
  readonly #file: string;
  readonly #stems: StemWriter;
  readonly #keys: KeyCollector;
  readonly #importKeysMax: number;
  /** Set during an import. */
  #import: ImportWriter | undefined;
  /** The last version of that import, whose revision the next memtable may continue. */
  #lastImported: VersionId | undefined;
  readonly #insertLog: SqliteStatement;
  readonly #keyTables: KeyTableWriter;
  /** Created on first use, because most members never need its long statements. */
  #ranges: RangeRemover | undefined;
  readonly #meta: MetaWriter;
  readonly #values: ValueWriter;
  readonly #headroom: Headroom;
  readonly #onGarbage: WriterParts["onGarbage"];

  constructor(
    db: SqliteDatabase,
    file: string,
    keys: KeyCollector,
    { meta, values, headroom, onGarbage }: WriterParts,
    importKeysMax = defaultKeysMax,
  ) {
    this.#keys = keys;
    this.#importKeysMax = importKeysMax;
    this.#db = db;
    this.#file = file;
    this.#stems = new StemWriter(db, file);
    this.#insertLog = db.prepare("INSERT INTO log VALUES (?, ?)");
    this.#keyTables = new KeyTableWriter(db, file);
    this.#meta = meta;
    this.#values = values;
    this.#headroom = headroom;
    this.#onGarbage = onGarbage;
  }

  get isImporting(): boolean {
    return this.#import !== undefined;
  }

  /** Returns the new state, which the caller must store. Calls `pause` periodically during bulk writes. */
  apply(memtable: MemtableReader, state: State, pause: () => void): State {
    const rowCount = memtable.rangeTombstones.reduce((rows, { count }) => rows + count, memtable.rowCount);
    const last = checkOrder(memtable, state, this.#lastImported);
    if (memtable.isImport || memtable.rangeTombstones.length > 0) this.#headroom.invalidate();
    this.#values.reserve(memtable.largeValueBlocks);

    memtable.storeLongKeys(this.#stems.storing(state.next_seq));

    // Buffering metadata during an import is only correct if the table started empty.
    if (memtable.importContinues && state.next_seq === 1) {
      this.#import ??= new ImportWriter(this.#db, this.#file, this.#importKeysMax);
    }
    if (this.#import === undefined) this.#applyChanges(memtable, state.next_seq);
    else this.#importRows(this.#import, memtable, state.next_seq, pause);
    this.#lastImported = this.isImporting ? last : undefined;

    for (const { bucket, key, value } of memtable.changes()) this.#meta.set(bucket, key, value);
    return {
      ...state,
      revision: memtable.revision,
      applied_index: memtable.appliedIndex,
      applied_term: memtable.appliedTerm,
      compact_revision: memtable.compactRevision,
      next_seq: state.next_seq + rowCount,
    };
  }

  /** A range tombstone refers to the state that the rows before it leave, so those are written first. */
  #applyChanges(memtable: MemtableReader, firstSeq: number): void {
    const { rowCount } = memtable;
    const work: Work = {
      memtable,
      before: new Int32Array(rowCount),
      firstSeq,
      prev: new Float64Array(rowCount),
      chain: new Float64Array(rowCount),
      nextTombstone: "",
    };

    let start = 0;
    for (const range of memtable.rangeTombstones) {
      const end = binarySearch(rowCount, (row) =>
        precedes(range, { modRevision: memtable.main(row) as Revision, sub: memtable.sub(row) }),
      );
      this.#applyRows(work, start, end);
      this.#applyRange(range, work.firstSeq + end);
      work.firstSeq += range.count;
      start = end;
    }
    this.#applyRows(work, start, rowCount);
  }

  #applyRows(work: Work, start: number, end: number): void {
    const { memtable, firstSeq } = work;
    const lastRowOf = groupByKey(work, start, end);
    work.nextTombstone = "";
    let keyCount = 0;
    for (const key of [...lastRowOf.keys()].sort()) {
      this.#applyKey(work, key, lastRowOf.get(key)!);
      this.#reportGarbage(++keyCount);
    }

    for (let row = start; row < end; row++) {
      const link = linkTo(work.prev[row]!, firstSeq + row, work.chain[row]!);
      this.#appendLog(memtable.key(row), memtable.fields(row, link), memtable.value(row));
      this.#reportGarbage(row + 1);
    }
  }

  #reportGarbage(rowCount: number): void {
    if (rowCount % rowsPerReport === 0) this.#onGarbage?.(rowsPerReport * garbageBytesPerRow);
  }

  #applyRange(range: RangeTombstone, firstSeq: number): void {
    const first = this.#stems.codec.encode(range.firstKey);
    const last = this.#stems.codec.encode(range.lastKey);
    this.#ranges ??= new RangeRemover(this.#db, this.#file, this.#keyTables, this.#keys);
    this.#ranges.remove(range, first, last, firstSeq);
  }

  #importRows(importer: ImportWriter, memtable: MemtableReader, firstSeq: number, pause: () => void): void {
    assert(memtable.isImport, "sqlite: regular write during an unfinished import");
    for (let row = 0; row < memtable.rowCount; row++) {
      if (importer.isFull) importer.flush(pause);
      const key = memtable.key(row);
      this.#appendLog(key, importer.add(key, memtable, row, firstSeq + row), memtable.value(row));
    }

    if (memtable.importContinues) return;
    importer.end(pause);
    this.#import = undefined;
  }

  /**
   * Links the new versions of one key to each other and to the stored version, and stores its metadata.
   */
  #applyKey(work: Work, text: string, lastRow: number): void {
    const { memtable, before, firstSeq, prev, chain } = work;
    // Oldest first, for the links.
    const rows = [lastRow];
    for (let row = before[lastRow]!; row >= 0; row = before[row]!) rows.push(row);
    rows.reverse();

    const key = memtable.key(lastRow);
    const creates = memtable.version(rows[0]!) === 1;
    const previous = this.#stored(work, text, key, creates);

    let lineage: Lineage | undefined = previous;
    for (const row of rows) {
      prev[row] = lineage?.seq ?? 0;
      lineage = lineageAfter(lineage, firstSeq + row);
      chain[row] = lineage.chain;
      if (isMilestone(lineage.chain)) this.#keyTables.addMilestone(key, lineage);
    }

    const metadata = memtable.fields(lastRow, lineage!);
    const storedIn = previous && tableOf(previous.version);
    // Storing a live key fails if the key is live already, but storing a tombstone would not.
    const mayMissLiveRow = metadata.version === 0 && storedIn !== "cur";
    if (mayMissLiveRow && this.#keyTables.cur.get(key)) throw inconsistentVersion(this.#file, key);

    this.#keyTables.store(key, metadata, storedIn);
    this.#headroom.replace(key, previous, metadata);
    if (storedIn !== tableOf(metadata.version)) this.#keys.add(key);
    this.#keyTables.moveLease(key, previous?.lease ?? noLease, metadata.lease);
  }

  /** Reads and verifies the key's stored metadata. `creates` states that the key is not live. */
  #stored(work: Work, text: string, key: Uint8Array, creates: boolean): Row | undefined {
    const { isImport } = work.memtable;
    const { cur, tombstone } = this.#keyTables;
    if (isImport || !creates) {
      const row = cur.get(key);
      if (row !== undefined) return row;
      if (!isImport) {
        // If a corrupt key has hidden the row, the error must name that row, so that it is rebuilt.
        cur.verifyAround(key);
        throw new BackendCorruptError(
          this.#file,
          `key ${keyName(key)}`,
          "an existing key has no row in the cur table",
        );
      }
    }

    // Keys arrive in ascending order, so one search serves all keys up to the next tombstone.
    const mustSearch = work.nextTombstone !== null && work.nextTombstone < text;
    if (mustSearch) work.nextTombstone = tombstone.firstKeyFrom(key);
    return work.nextTombstone === text ? tombstone.get(key) : undefined;
  }

  #appendLog(key: Uint8Array, fields: RecordFields, value: Uint8Array): void {
    const storedValue = value.length < largeValueBytesMin ? value : this.#values.store(value);
    this.#insertLog.run(fields.seq, encodeRecord(key, fields, storedValue));
  }
}

/** A memtable and the links computed for its rows. */
interface Work {
  readonly memtable: MemtableReader;
  /** For each row, the index of the previous row with the same key, or -1. */
  readonly before: Int32Array;
  /** The seq of row 0, plus the keys of the range tombstones written so far. */
  firstSeq: number;
  /** For each row, the seq of its predecessor and its `chain`. */
  readonly prev: Float64Array;
  readonly chain: Float64Array;
  /** No key between the last search and this one has a tombstone. Null if no further key has. */
  nextTombstone: string | null;
}

/** Returns the last version so far. */
function checkOrder(memtable: MemtableReader, state: State, previous: VersionId | undefined): VersionId {
  let { main, sub } = previous ?? { main: state.revision, sub: Number.POSITIVE_INFINITY };
  for (let row = 0; row < memtable.rowCount; row++) {
    const rowMain = memtable.main(row);
    const rowSub = memtable.sub(row);
    const isNewer = rowMain > main || (rowMain === main && rowSub > sub);
    assert(isNewer, `version ${rowMain}.${rowSub} is not newer`);
    main = rowMain;
    sub = rowSub;
  }

  assert(memtable.revision >= main, `revision ${memtable.revision} is older than its versions`);
  assert(memtable.appliedIndex >= state.applied_index, "applied index decreased");
  assert(memtable.compactRevision >= state.compact_revision, "compact revision decreased");
  return { main, sub };
}

/** Fills `before` for the rows in [start, end), and returns the last row of each key. */
function groupByKey({ memtable, before }: Work, start: number, end: number): Map<string, number> {
  const lastRowOf = new Map<string, number>();
  for (let row = start; row < end; row++) {
    const key = memtable.keyText(row);
    before[row] = lastRowOf.get(key) ?? -1;
    lastRowOf.set(key, row);
  }
  return lastRowOf;
}
