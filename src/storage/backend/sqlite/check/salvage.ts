/**
 * Copies what is intact in a corrupt database into an empty backend. The `log` table is the source. `cur` and
 * `tombstone` confirm the latest version of each key, and name the keys whose row in `log` is lost. All other
 * index tables are rebuilt by the copy. Any page may be stale, so the result is compared with the seal.
 */

import { join } from "node:path";
import { toBinaryKey } from "../../../../lib/binary-key.ts";
import { noBytes } from "../../../../lib/bytes.ts";
import { crc32 } from "../../../../runtime/crc32.ts";
import { existsBlocking } from "../../../../runtime/files/exists.ts";
import type { SqliteDatabase } from "../../../../runtime/sqlite/sqlite.ts";
import { sqliteDriver } from "../../../../runtime/sqlite/sqlite-driver.ts";
import { systemClock } from "../../../../runtime/system-clock.ts";
import type {
  Backend,
  BackendPosition,
  BinaryKey,
  KeyMetadata,
  MetaChange,
  SealedMemtable,
  Version,
} from "../../backend.ts";
import { BackendCorruptError, BackendIoError } from "../../errors.ts";
import { metaRowChecksum } from "../format/checksums.ts";
import { openReader, pragmaValue, verify } from "../format/connection.ts";
import { toBackendError } from "../format/failures.ts";
import { lengthOf } from "../format/file-length.ts";
import { blocksBucket } from "../format/free-blocks.ts";
import { metadataFrom, versionFrom } from "../format/key-metadata.ts";
import { hasLongKey, KeyCodec } from "../format/long-keys.ts";
import {
  copyOfRow,
  decodeRecord,
  hasCrcOf,
  type Row,
  recoverRecord,
  unverifiedKeyOf,
} from "../format/record.ts";
import { fileName, type KeyTableName, type LogColumns, type MetaRow } from "../format/schema.ts";
import { type Sealed, sealBucket, sealedWith } from "../format/seal.ts";
import { emptyState, readState, type State, toPosition } from "../format/state.ts";
import { hasLargeValue, referenceOf, ValueReader } from "../format/value-file.ts";
import { intactLogRow, keyName } from "../format/verify-row.ts";
import { confirmStoreRead } from "./confirm.ts";
import { removeReaderFiles } from "./reader-files.ts";
import { type Census, RowCensus } from "./row-census.ts";
import { attempt, IndexSalvager, LogSalvager, scanMilestones } from "./salvage-reader.ts";

const cacheBytes = 1024 * 1024;
/** The memtable then fits into a shared buffer of 512 KiB. */
const memtableBytes = 400 * 1024;
/** No row of `log` takes less space in the file. */
const rowBytesMin = 24;
const rowOverheadBytes = 100;
/** Maximum number of keys listed for unidentified rows. */
const keysListedMax = 100;

export interface SalvageOptions {
  /** The buckets to copy. */
  readonly buckets: readonly string[];
  /** The buckets that may lose rows. A corrupt row in any other bucket fails the salvage. */
  readonly expendableBuckets: readonly string[];
  /**
   * Called if values are corrupt. Offers values that keys may have had; one that passes a row's checksum
   * replaces the corrupt one.
   */
  readonly findValues?: (offer: (key: Uint8Array, value: Uint8Array) => void) => Promise<void>;
  /**
   * Called for latest versions that only `cur` still has, so that no checksum can confirm a value. Resolves
   * with the values that are certain, by seq.
   */
  readonly identifyValues?: (search: ValueSearch) => Promise<ReadonlyMap<number, Uint8Array>>;
  /**
   * Whether to copy the rows that are later than a stale position, at a raised revision. Set it unless the
   * WAL continues that position.
   */
  readonly keepsLaterRows?: boolean;
}

/** What is known about a database whose rows match the seal, but which has lost values. */
export interface ValueSearch {
  readonly wanted: readonly WantedValue[];
  readonly meta: readonly MetaChange[];
  /** Returns the seq of the latest version of any key, if that is certain. Seqs ascend with the history. */
  readonly latestSeqOf: (key: Uint8Array) => number | undefined;
}

export interface WantedValue extends KeyMetadata {
  readonly seq: number;
  readonly valueBytes: number;
  /** The mod revision of the key before this version, which is 0 for a new key. Undefined if unknown. */
  readonly previousRevision: number | undefined;
  /**
   * In the compacted history, nothing rules out that a stale row of `cur` hides a later write that is lost.
   */
  readonly mayBeSuperseded: boolean;
}

/** A part of the data that the seal does not confirm. It may be from an earlier time, entirely or partly. */
export type Doubt = "keys" | "metadata";

export interface Salvaged {
  /**
   * Versions that were copied without a valid value, or that may not be their key's latest. The caller must
   * remove them.
   */
  readonly placeholders: readonly Version[];
  /** Whether any version is missing from the copy or is a placeholder. */
  readonly hasLostVersions: boolean;
  /** Set if nothing but values is corrupt, and none of them was replaced. */
  readonly fixesNothing?: boolean;
  /**
   * Describes rows whose keys are unknown: they were lost in both `log` and `cur`, or a part of a long key
   * was.
   */
  readonly unidentified: readonly string[];
  /** Where in the history those rows were that both tables have lost, in ascending order. */
  readonly gaps: readonly HistoryGap[];
  readonly incompleteBuckets: readonly string[];
  readonly doubts: readonly Doubt[];
}

export interface SalvagedMeta {
  readonly meta: MetaChange[];
  readonly incompleteBuckets: string[];
  /** How all rows of `meta` compare with the seal. "unknown" if corruption prevents the comparison. */
  readonly seal: "matches" | "differs" | "unknown";
}

/** Consecutive versions that are lost without a trace. */
export interface HistoryGap {
  /** The revisions of the versions before and after them, or else the first and the last revision. */
  readonly afterRevision: number;
  readonly upToRevision: number;
  /** At least 1. Within compacted history, it is an estimate. */
  readonly count: number;
}

type BucketRow = MetaRow & { readonly bucket: string };

/** The findings of a pass over `log` and the index tables. Keys are stored keys. */
interface Survey extends Census {
  readonly rows: RowCensus;
  readonly corruptValues: Map<BinaryKey, Row[]>;
  /** Long keys of which a part is lost. */
  readonly undecodable: Set<BinaryKey>;
  /** The replacements whose value is lost. */
  readonly withoutValue: readonly Row[];
  /** The number of rows that the copy must find, and of those with an intact value. */
  readonly rowCount: number;
  readonly valueCount: number;
  /** The position of the copy. */
  readonly state: State;
  readonly sealedRows: number | undefined;
}

export class Salvage {
  readonly position: BackendPosition;
  /** Whether the writer has closed the database at `position`, and nothing shows that it was opened since. */
  readonly wasClosed: boolean;
  readonly #db: SqliteDatabase;
  readonly #file: string;
  readonly #hadWal: boolean;
  readonly #codec: KeyCodec;
  readonly #state: State;
  readonly #values: ValueReader;
  readonly #log: LogSalvager;
  /** Replacements for corrupt or lost values, by seq. */
  readonly #found = new Map<number, Uint8Array>();
  readonly #signal: AbortSignal | undefined;

  private constructor(db: SqliteDatabase, file: string, hadWal: boolean, signal: AbortSignal | undefined) {
    verify(db, file);
    // `cell_size_check` fails only on the first access to a cached page, but both passes over `log` must see
    // the same rows.
    pragmaValue(db, "cell_size_check = OFF");
    this.#db = db;
    this.#file = file;
    this.#hadWal = hadWal;
    this.#signal = signal;
    this.#codec = KeyCodec.ofReader(db, file);
    this.#values = new ValueReader(file);
    this.#log = new LogSalvager(db, file);
    this.#state = readState(db, file);
    this.position = toPosition(this.#state);

    // The seal stays closed until the first transaction, but even an empty -wal file shows a start.
    const isSealClosed = this.#sealed()?.isClosed === true;
    this.wasClosed = isSealClosed && !hadWal && this.#rowAfterState() === undefined;
  }

  /**
   * Opens the database read-only. Once `signal` has aborted, `copyTo` rejects.
   * @throws BackendCorruptError if its header, schema or position is unreadable.
   */
  static async open(dir: string, signal?: AbortSignal): Promise<Salvage> {
    const file = join(dir, fileName);
    const hadWal = existsBlocking(`${file}-wal`);
    return confirmStoreRead(file, async () => {
      let db: SqliteDatabase | undefined;
      try {
        db = openReader(await sqliteDriver(), file, cacheBytes);
        return new Salvage(db, file, hadWal, signal);
      } catch (error) {
        db?.close();
        if (db !== undefined && !hadWal) removeReaderFiles(file);
        throw toBackendError(error, file);
      }
    });
  }

  close(): void {
    this.#values.close();
    this.#db.close();
    if (!this.#hadWal) removeReaderFiles(this.#file);
  }

  /** Returns the intact rows of `buckets`, and the names of all buckets that have lost any. */
  readMeta(buckets: readonly string[]): Promise<SalvagedMeta> {
    const read = async () => {
      this.#db.exec("PRAGMA shrink_memory");
      return this.#readMeta(buckets);
    };
    const findingOf = ({ incompleteBuckets, seal }: SalvagedMeta) =>
      seal === "matches" && incompleteBuckets.length === 0 ? undefined : [seal, ...incompleteBuckets].join();
    return confirmStoreRead(this.#file, read, findingOf);
  }

  /**
   * Copies the intact data into `target`. Holds a few bytes for each row, and the keys that are in dispute.
   * @throws BackendCorruptError for a corrupt row in a bucket that is not expendable; BackendIoError with
   * `isUnconfirmed` if the rows differ between two reads.
   */
  async copyTo(target: Pick<Backend, "write">, options: SalvageOptions): Promise<Salvaged> {
    // Nothing counts as lost until two surveys agree. If nothing is lost, the copy is the second read.
    const readAll = async () => {
      this.#db.exec("PRAGMA shrink_memory");
      const found = this.#readMeta(options.buckets);
      this.#requireBuckets(found, options);
      return { ...found, survey: await this.#survey(options) };
    };
    const { meta, incompleteBuckets, seal, survey } = await confirmStoreRead(
      this.#file,
      readAll,
      (found) => (isLogComplete(found.survey, found) ? undefined : summaryOf(found.survey, found)),
      () => this.#signal?.throwIfAborted(),
    );

    const doubts: Doubt[] = [];
    if (survey.verdict === "doubtful") doubts.push("keys");
    if (seal !== "matches") doubts.push("metadata");

    if (survey.corruptValues.size > 0) {
      await options.findValues?.((key, value) => this.#offerValue(survey, key, value));
    }
    const isProven = survey.verdict === "proven" && seal === "matches" && incompleteBuckets.length === 0;
    if (isProven) await this.#identifyValues(survey, meta, options);

    const { traceless, sealedRows = 0 } = survey;
    const gaps = new GapFinder(traceless);
    const { placeholders, withoutKey } = await this.#copyRows(target, survey, meta, gaps);
    return {
      placeholders,
      hasLostVersions: survey.hasLostRows || placeholders.length > 0 || withoutKey.length > 0,
      fixesNothing: isProven && survey.hasIntactRows && withoutKey.length === 0 && this.#found.size === 0,
      unidentified: this.#describe([...traceless, ...withoutKey]),
      gaps: gaps.finish(survey.state.revision, sealedRows - survey.rowCount),
      incompleteBuckets,
      doubts,
    };
  }

  async #identifyValues(
    survey: Survey,
    meta: MetaChange[],
    { identifyValues }: SalvageOptions,
  ): Promise<void> {
    const { rows, withoutValue, undecodable } = survey;
    const wanted: WantedValue[] = [];
    await this.#forEach(withoutValue, (row) => {
      if (row.version === 0 || undecodable.has(row.key)) return;

      const { seq, valueBytes } = row;
      const mayBeSuperseded = seq <= rows.lastRemovable;
      if (valueBytes === 0 && !mayBeSuperseded) {
        this.#found.set(seq, noBytes);
        return;
      }
      const metadata = metadataFrom(row, this.#codec.keyOf(row));
      const previousRevision = this.#previousRevisionOf(row);
      wanted.push({ ...metadata, seq, valueBytes, previousRevision, mayBeSuperseded });
    });
    if (wanted.length === 0 || identifyValues === undefined) return;

    const { cur, tombstone } = this.#indexSalvagers();
    const lookUp = (key: BinaryKey) => cur.get(key) ?? tombstone.get(key);
    const latestSeqOf = (key: Uint8Array) => {
      const stored = this.#attempt(() => this.#codec.encodeBytes(key));
      return stored && rows.certainSeqOf(toBinaryKey(stored), lookUp);
    };
    for (const [seq, value] of await identifyValues({ wanted, meta, latestSeqOf }))
      this.#found.set(seq, value);
  }

  #previousRevisionOf({ version, createRevision, link }: Row): number | undefined {
    if (version === 1) return 0;
    if (version === 2) return createRevision;

    const previous = decodeRecord(this.#recordAt(link) ?? null);
    return previous?.seq === link ? previous.modRevision : undefined;
  }

  /** Keeps `value` as the replacement for each corrupt value of `key` whose checksum it passes. */
  #offerValue({ corruptValues }: Survey, key: Uint8Array, value: Uint8Array): void {
    const stored = this.#attempt(() => this.#codec.encodeBytes(key));
    if (stored === undefined) return;

    for (const row of corruptValues.get(toBinaryKey(stored)) ?? []) {
      if (isValueOf(row, value)) this.#found.set(row.seq, Uint8Array.from(value));
    }
  }

  /**
   * Writes the versions, and `meta` with the last of them. `withoutKey` has the seqs of the rows that it had
   * to omit.
   */
  async #copyRows(target: Pick<Backend, "write">, survey: Survey, meta: MetaChange[], gaps: GapFinder) {
    const placeholders: Version[] = [];
    const withoutKey: number[] = [];
    const batch = new ImportBatch();
    let rowCount = 0;
    let valueCount = 0;

    for (const { row, value } of this.#merged(survey)) {
      rowCount++;
      if (value !== undefined) valueCount++;
      if (survey.obsolete.has(row.seq)) continue;

      gaps.pass(row.seq, row.modRevision);
      if (survey.undecodable.has(row.key)) {
        withoutKey.push(row.seq);
        continue;
      }

      if (batch.isFull) await target.write(batch.take());
      const version = versionFrom(row, this.#codec.keyOf(row), value ?? noBytes);
      batch.add(version);

      if (isPlaceholder(row, value, survey)) placeholders.push({ ...version, value: noBytes });
    }

    const matchesSurvey = rowCount === survey.rowCount && valueCount === survey.valueCount + this.#found.size;
    if (!matchesSurvey) throw this.#unstableRead();

    await target.write({ ...toPosition(survey.state), versions: batch.versions, meta, isImport: true });
    return { placeholders, withoutKey };
  }

  /** Visits the items, and yields to the event loop as needed. @throws the signal's reason. */
  async #forEach<T>(items: Iterable<T>, visit: (item: T) => void): Promise<void> {
    for (const item of items) {
      visit(item);
      if (!systemClock.iterationBudget.isOver()) continue;

      await new Promise<void>((resolve) => systemClock.nextIteration(resolve));
      this.#signal?.throwIfAborted();
    }
  }

  #unstableRead(): BackendIoError {
    const what = "check the disk and try again: a second read has returned different rows";
    return Object.assign(new BackendIoError(this.#file, what, false), { isUnconfirmed: true });
  }

  /**
   * Compares `log` with the index tables and the seal. It yields to the event loop, or a watchdog would end
   * the repair of a large database.
   */
  async #survey({ keepsLaterRows = false }: SalvageOptions): Promise<Survey> {
    const last = this.#rowAfterState();
    const raised = last && { ...this.#state, next_seq: last.seq + 1, revision: last.modRevision };
    const state = (keepsLaterRows && raised) || this.#state;
    const sealedRows = this.#sealed()?.logRows;
    const rowsMax = Math.min(state.next_seq, (lengthOf(this.#file) ?? 0) / rowBytesMin);
    const rows = new RowCensus(state, sealedRows, sealedRows ?? rowsMax);
    if (last !== undefined) rows.addRowAfterState();

    const { intactRows, intactValues, corruptValues, undecodable } = await this.#surveyLog(rows);
    await this.#surveyIndex(rows);
    const census = rows.conclude();

    const withoutValue: Row[] = [];
    await this.#forEach(census.replacements, (row) => {
      if (!this.#hasDecodableKey(row)) undecodable.add(row.key);
      if (this.#recover(row) === undefined) withoutValue.push(row);
    });

    const rowCount = intactRows + census.replacements.length;
    const valueCount = intactValues + census.replacements.length - withoutValue.length;
    const counts = { rowCount, valueCount, sealedRows };
    return { ...census, ...counts, rows, corruptValues, undecodable, withoutValue, state };
  }

  async #surveyLog(rows: RowCensus) {
    const corruptValues = new Map<BinaryKey, Row[]>();
    const undecodable = new Set<BinaryKey>();
    let intactRows = 0;
    let intactValues = 0;

    await this.#forEach(this.#log.scan(rows), (row) => {
      if (typeof row === "number") {
        rows.addLostSeq(row);
        return;
      }

      intactRows++;
      rows.addLogRow(row);
      if (!this.#hasDecodableKey(row)) undecodable.add(row.key);

      const hasIntactValue = hasLargeValue(row) ? this.#intactValue(row) !== undefined : !row.hasCorruptValue;
      if (hasIntactValue) intactValues++;
      else corruptValues.set(row.key, [...(corruptValues.get(row.key) ?? []), copyOfRow(row)]);
    });
    return { intactRows, intactValues, corruptValues, undecodable };
  }

  async #surveyIndex(rows: RowCensus): Promise<void> {
    const { cur, tombstone } = this.#indexSalvagers();

    // Each key that has a row in `log` is unconfirmed until the scan of `cur` has passed it.
    await this.#forEach(scanIndex(cur, this.#unconfirmedRows(rows)), (row) => {
      if (row !== undefined) rows.addIndexRow(row);
    });
    await this.#forEach(scanIndex(tombstone, this.#log.scan(rows)), (row) => {
      if (row !== undefined) rows.addIndexRow(row, (key) => cur.get(key));
    });
    if (cur.isCorrupt || tombstone.isCorrupt) rows.addCorruptIndexRow();

    await this.#forEach(this.#unconfirmedRows(rows), (row) => rows.addUnconfirmedRow(row));
    if (!rows.hasLostSeqs) return;
    await this.#forEach(scanMilestones(this.#db, this.#file), (row) => rows.addMilestone(row));
  }

  #indexSalvagers(): Record<KeyTableName, IndexSalvager> {
    const salvagerOf = (table: KeyTableName) => new IndexSalvager(this.#db, this.#file, table);
    return { cur: salvagerOf("cur"), tombstone: salvagerOf("tombstone") };
  }

  *#unconfirmedRows(rows: RowCensus): Generator<Row> {
    for (const seq of rows.unconfirmedSeqs) {
      const row = this.#log.get(seq, (other) => rows.hasLogRow(other));
      if (row === undefined) throw this.#unstableRead();
      yield row;
    }
  }

  #sealed(): Sealed | undefined {
    return this.#attempt(() => sealedWith(this.#db, this.#state));
  }

  /** The last row of `log`, if it is later than `state`. */
  #rowAfterState(): Row | undefined {
    const select = "SELECT * FROM log ORDER BY seq DESC LIMIT 1";
    const columns = this.#attempt(() => this.#db.prepare<LogColumns>(select).get());
    const row = columns ? intactLogRow(columns) : undefined;
    return row !== undefined && row.seq >= this.#state.next_seq ? row : undefined;
  }

  #hasDecodableKey(row: Row): boolean {
    return !hasLongKey(row) || this.#attempt(() => this.#codec.keyOf(row)) !== undefined;
  }

  /**
   * The rows of `log` with intact metadata and the replacements from `cur`, in order. `value` is undefined if
   * it is lost.
   */
  *#merged({ rows, replacements }: Survey): Generator<{ row: Row; value: Uint8Array | undefined }> {
    const replaced = (row: Row) => ({ row, value: this.#found.get(row.seq) ?? this.#recover(row) });
    let next = 0;
    for (const row of this.#log.scan(rows)) {
      if (typeof row === "number") continue;

      while (next < replacements.length && replacements[next]!.seq < row.seq) {
        yield replaced(replacements[next++]!);
      }
      yield { row, value: this.#found.get(row.seq) ?? this.#intactValue(row) };
    }
    for (const row of replacements.slice(next)) yield replaced(row);
  }

  /** Recovers the value of a `log` row whose metadata is corrupt. */
  #recover(row: Row): Uint8Array | undefined {
    const corrupt = this.#recordAt(row.seq);
    const record = corrupt && recoverRecord(corrupt, row);
    return record && this.#intactValue(copyOfRow(decodeRecord(record)!));
  }

  /** A small value is a view of the row's buffer. */
  #intactValue(row: Row): Uint8Array | undefined {
    if (hasLargeValue(row)) return this.#attempt(() => this.#values.valueOf(row));
    return row.hasCorruptValue ? undefined : row.bytes.subarray(row.start, row.keyAt);
  }

  /** Returns the unverified record of a row of `log`. */
  #recordAt(seq: number): Uint8Array | undefined {
    const columns = this.#attempt(() =>
      this.#db.prepare<LogColumns>("SELECT * FROM log WHERE seq = +?").get(seq),
    );
    return columns?.record instanceof Uint8Array ? columns.record : undefined;
  }

  #requireBuckets({ incompleteBuckets }: SalvagedMeta, { expendableBuckets }: SalvageOptions): void {
    const bucket = incompleteBuckets.find((name) => !expendableBuckets.includes(name));
    if (bucket === undefined) return;

    const location = `bucket ${keyName(bucket)}`;
    throw new BackendCorruptError(this.#file, location, "a row that cannot be dropped is corrupt");
  }

  #readMeta(buckets: readonly string[]): SalvagedMeta {
    // A stale page may be one of another table, whose rows have fewer columns.
    const isForeign = ({ bucket, row_check }: BucketRow) => typeof bucket !== "string" && row_check === null;
    const scanned = this.#attempt(() => this.#db.prepare<BucketRow>("SELECT * FROM meta").all());
    const all = scanned?.filter((row) => !isForeign(row));
    const seal = this.#compareWithSeal(all);

    // Only a scan finds a row whose bucket name is corrupt. The copy builds its own free list.
    const corrupt = (all ?? []).filter((row) => row.bucket !== blocksBucket && !isIntactMeta(row));
    const incomplete = new Set(corrupt.map(({ bucket }) => bucket));

    // A search may find other rows than the scan that the seal has confirmed.
    const rowsOf = (bucket: string) =>
      seal === "matches" ? all!.filter((row) => row.bucket === bucket) : this.#searchBucket(bucket);
    const meta: MetaChange[] = [];
    for (const bucket of buckets) {
      const rows = rowsOf(bucket);
      const intact = (rows ?? []).filter((row) => isIntactMeta({ ...row, bucket }));
      if (intact.length !== rows?.length) incomplete.add(bucket);
      for (const { key, value } of intact) meta.push({ bucket, key: toBinaryKey(key), value });
    }
    return { meta, incompleteBuckets: [...incomplete], seal };
  }

  #searchBucket(bucket: string): MetaRow[] | undefined {
    return this.#attempt(() => this.#db.prepare<MetaRow>("SELECT * FROM meta WHERE bucket = +?").all(bucket));
  }

  /** @param all The rows of `meta`. Undefined if a page is unreadable. */
  #compareWithSeal(all: readonly BucketRow[] | undefined): SalvagedMeta["seal"] {
    if (all === undefined) return "unknown";

    const hasCorruptRows = !all.every(isIntactMeta);
    const sealed = this.#sealed();
    if (sealed === undefined) {
      const hasIntactSeal = all.some((row) => row.bucket === sealBucket && isIntactMeta(row));
      return hasCorruptRows && !hasIntactSeal ? "unknown" : "differs";
    }

    // In a corrupt row, either the checksum or the other columns may still be as they were written.
    let storedSum = 0;
    let computedSum = 0;
    for (const { bucket, key, value, row_check } of all) {
      if (bucket === sealBucket) continue;
      storedSum = (storedSum + Number(row_check)) >>> 0;
      computedSum = (computedSum + metaRowChecksum(bucket, key, value)) >>> 0;
    }
    if (storedSum === sealed.metaSum || computedSum === sealed.metaSum) return "matches";
    return hasCorruptRows ? "unknown" : "differs";
  }

  /**
   * One line per run of consecutive seqs, with the keys that can still be read there. Those keys may be
   * corrupt themselves.
   */
  #describe(seqs: readonly number[]): string[] {
    const runs: number[][] = [];
    for (const seq of seqs) {
      const run = runs.at(-1);
      if (run?.at(-1) === seq - 1) run.push(seq);
      else runs.push([seq]);
    }

    return runs.map((run) => {
      const records = run.slice(-keysListedMax).map((seq) => this.#recordAt(seq));
      const keys = records.flatMap((record) => (record && unverifiedKeyOf(record)) ?? []).map(keyName);
      const rows = `history rows ${run[0]} to ${run.at(-1)}`;
      return keys.length > 0 ? `${rows}, whose corrupt keys are ${keys.join(", ")}` : rows;
    });
  }

  /** Undefined if `read` encounters a corrupt page. */
  #attempt<T>(read: () => T): T | undefined {
    return attempt(this.#file, read);
  }
}

/**
 * Yields the intact rows of a table. If it is corrupt, the scan resumes at the key of each of `logRows`.
 * After each of those it yields undefined, so that the caller can yield to the event loop.
 */
function* scanIndex(table: IndexSalvager, logRows: Iterable<Row | number>): Generator<Row | undefined> {
  yield* table.scanFrom("");
  if (!table.isCorrupt) return;

  for (const row of logRows) {
    if (typeof row !== "number") yield* table.scanFrom(row.key);
    yield undefined;
  }
}

/** Finds the revisions around lost seqs, while the remaining rows pass in order. */
class GapFinder {
  readonly #lostSeqs: readonly number[];
  readonly #gaps: HistoryGap[] = [];
  #next = 0;
  #afterRevision = 1;

  constructor(lostSeqs: readonly number[]) {
    this.#lostSeqs = lostSeqs;
  }

  pass(seq: number, revision: number): void {
    const first = this.#next;
    while (this.#next < this.#lostSeqs.length && this.#lostSeqs[this.#next]! < seq) this.#next++;

    const count = this.#next - first;
    if (count > 0) this.#gaps.push({ afterRevision: this.#afterRevision, upToRevision: revision, count });
    this.#afterRevision = revision;
  }

  /**
   * A lost seq need not have had a row, because compaction removes rows. It starts with the earliest ones, so
   * the latest gaps get their share of `missingRows` first.
   */
  finish(lastRevision: number, missingRows: number): HistoryGap[] {
    this.pass(Number.POSITIVE_INFINITY, lastRevision);

    const gaps: HistoryGap[] = [];
    let remaining = missingRows;
    for (const gap of this.#gaps.toReversed()) {
      const count = Math.max(1, Math.min(gap.count, remaining));
      remaining -= count;
      gaps.push({ ...gap, count });
    }
    return gaps.reverse();
  }
}

/** Collects the versions for one memtable of the copy. */
class ImportBatch {
  versions: Version[] = [];
  #bytes = 0;

  add(version: Version): void {
    this.versions.push(version);
    this.#bytes += version.key.length + version.value.length + rowOverheadBytes;
  }

  get isFull(): boolean {
    return this.#bytes >= memtableBytes;
  }

  /** Returns the versions as a memtable that is not the last one, and starts the next batch. */
  take(): SealedMemtable {
    const { versions } = this;
    this.versions = [];
    this.#bytes = 0;

    const revision = versions.at(-1)!.modRevision;
    return { ...toPosition(emptyState), meta: [], versions, revision, isImport: true, importContinues: true };
  }
}

function isIntactMeta({ bucket, key, value, row_check }: BucketRow): boolean {
  return metaRowChecksum(bucket, key, value) === row_check;
}

/** Whether the seal confirms that `log` and `meta` have every row, and no other, and all are intact. */
function isLogComplete(survey: Survey, { seal, incompleteBuckets }: SalvagedMeta): boolean {
  const { verdict, hasLostRows, replacements, obsolete, corruptValues, undecodable } = survey;
  const isProven = verdict === "proven" && seal === "matches" && incompleteBuckets.length === 0;
  const findings = replacements.length + obsolete.size + corruptValues.size + undecodable.size;
  return isProven && !hasLostRows && findings === 0;
}

/** Returns a text that two surveys have in common if they agree. */
function summaryOf(survey: Survey, { meta, seal }: SalvagedMeta): string {
  const { rowCount, valueCount, obsolete, traceless, undecodable, verdict } = survey;
  const counts = [meta.length, rowCount, valueCount, obsolete.size, traceless.length, undecodable.size];
  return [...counts, seal, verdict].join();
}

function isPlaceholder(row: Row, value: Uint8Array | undefined, survey: Survey): boolean {
  const isLive = row.version !== 0;
  return isLive && (value === undefined || mayBeStale(row, survey));
}

/** Whether a lost row of `log` may have superseded `row`. Only the key's row in `cur` could rule that out. */
function mayBeStale(row: Row, { rows, traceless }: Survey): boolean {
  return row.seq < (traceless.at(-1) ?? 0) && rows.isUnconfirmed(row);
}

/** Whether `value` passes the checksum in `row`, or in the intact reference that `row` holds. */
function isValueOf(row: Row, value: Uint8Array): boolean {
  if (value.length !== row.valueBytes) return false;

  const reference = referenceOf(row);
  if (reference !== undefined) return crc32(value) === reference.crc32;
  return hasCrcOf(row.bytes, row.storedKey(), row, value);
}
