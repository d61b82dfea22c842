/**
 * Copies what is intact in a corrupt database into an empty backend. The `log` table is the source. `cur` and
 * `tombstone` confirm the latest version of each key, and name the keys whose row in `log` is lost. All other
 * index tables are rebuilt by the copy.
 */

import { join } from "node:path";
import { fromBinaryKey, toBinaryKey } from "../../../../lib/binary-key.ts";
import { noBytes } from "../../../../lib/bytes.ts";
import { crc32 } from "../../../../lib/runtime/crc32.ts";
import type { SqliteDatabase } from "../../../../lib/runtime/sqlite/sqlite.ts";
import { sqliteDriver } from "../../../../lib/runtime/sqlite/sqlite-driver.ts";
import { systemClock } from "../../../../lib/runtime/system-clock.ts";
import { iterateYielding } from "../../../../lib/yielding-queue.ts";
import type {
  Backend,
  BackendPosition,
  BinaryKey,
  MetaChange,
  SealedMemtable,
  Version,
} from "../../backend.ts";
import { BackendCorruptError, BackendIoError } from "../../errors.ts";
import { metaRowChecksum } from "../format/checksums.ts";
import { openReader, pragmaValue, verify } from "../format/connection.ts";
import { toBackendError } from "../format/failures.ts";
import { blocksBucket } from "../format/free-blocks.ts";
import { versionFrom } from "../format/key-metadata.ts";
import { KeyCodec } from "../format/long-keys.ts";
import { decodeRecord, hasCrcOf, type Row, recoverRecord, unverifiedKeyOf } from "../format/record.ts";
import {
  fileName,
  headTableNames,
  type KeyColumns,
  type KeyTableName,
  type LogColumns,
  type MetaRow,
} from "../format/schema.ts";
import { sealedLogRows } from "../format/seal.ts";
import { emptyState, readState, type State, toPosition } from "../format/state.ts";
import { referenceOf, ValueReader } from "../format/value-file.ts";
import { intactKeyRow, intactLogRow, keyName } from "../format/verify-row.ts";
import { confirmStoreRead } from "./confirm.ts";

const cacheBytes = 16 * 1024 * 1024;
const memtableBytes = 4 * 1024 * 1024;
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
}

export interface Salvaged {
  /**
   * Versions that were copied without a valid value, or that may not be their key's latest. The caller must
   * remove them.
   */
  readonly placeholders: readonly Version[];
  /** Whether any version is missing from the copy or is a placeholder. */
  readonly hasLostVersions: boolean;
  /**
   * Describes rows whose keys are unknown: they were lost in both `log` and `cur`, or a part of a long key
   * was.
   */
  readonly unidentified: readonly string[];
  /** Where in the history those rows were that both tables have lost, in ascending order. */
  readonly gaps: readonly HistoryGap[];
  readonly incompleteBuckets: readonly string[];
}

export interface SalvagedMeta {
  readonly meta: MetaChange[];
  readonly incompleteBuckets: string[];
}

/** Consecutive versions that are lost without a trace. */
export interface HistoryGap {
  /** The revisions of the versions before and after them, or else the first and the last revision. */
  readonly afterRevision: number;
  readonly upToRevision: number;
  /** At least 1. Within compacted history, it is an estimate. */
  readonly count: number;
}

/** The findings of a pass over `log`. Keys are stored keys. */
interface LogSurvey {
  /** The seq of the latest row of each key with intact metadata, until `cur` or `tombstone` confirms it. */
  readonly unconfirmed: Map<BinaryKey, number>;
  /** The seqs that may have had a row, but have none with intact metadata. */
  readonly lost: Set<number>;
  /** The lost seqs that a later version of their key links to. */
  readonly superseded: Set<number>;
  readonly corruptValues: Map<BinaryKey, Row[]>;
  /** Long keys of which a part is lost. */
  readonly undecodable: Set<BinaryKey>;
  intactRows: number;
  intactValues: number;
}

/** The result of comparing `log` with `cur` and `tombstone`. */
interface Survey extends Pick<LogSurvey, "unconfirmed" | "corruptValues" | "undecodable"> {
  /** Rows of `cur` and `tombstone` whose row in `log` is lost, ordered by seq. */
  readonly replacements: readonly Row[];
  /** The number of rows that the copy must find, and of those with an intact value. */
  readonly rowCount: number;
  readonly valueCount: number;
  readonly isIndexIntact: boolean;
  /** The lost seqs that are neither replaced nor superseded, in ascending order. */
  readonly unexplained: readonly number[];
  readonly hasLostRows: boolean;
}

export class Salvage {
  readonly position: BackendPosition;
  readonly #db: SqliteDatabase;
  readonly #file: string;
  readonly #codec: KeyCodec;
  readonly #state: State;
  readonly #values: ValueReader;
  /** Replacements for corrupt values, by seq. */
  readonly #found = new Map<number, Uint8Array>();

  private constructor(db: SqliteDatabase, file: string) {
    verify(db, file);
    // `cell_size_check` fails only on the first access to a cached page, but both passes over `log` must see
    // the same rows.
    pragmaValue(db, "cell_size_check = OFF");
    this.#db = db;
    this.#file = file;
    this.#codec = new KeyCodec(db, file);
    this.#values = new ValueReader(file);
    this.#state = readState(db, file);
    this.position = toPosition(this.#state);
  }

  /**
   * Opens the database read-only.
   * @throws BackendCorruptError if its header, schema or position is unreadable.
   */
  static async open(dir: string): Promise<Salvage> {
    const file = join(dir, fileName);
    return confirmStoreRead(file, async () => {
      let db: SqliteDatabase | undefined;
      try {
        db = openReader(await sqliteDriver(), file, cacheBytes);
        return new Salvage(db, file);
      } catch (error) {
        db?.close();
        throw toBackendError(error, file);
      }
    });
  }

  close(): void {
    this.#values.close();
    this.#db.close();
  }

  /** Returns the intact rows of `buckets`, and the names of all buckets that have lost any. */
  readMeta(buckets: readonly string[]): Promise<SalvagedMeta> {
    const read = async () => {
      this.#db.exec("PRAGMA shrink_memory");
      return this.#readMeta(buckets);
    };
    return confirmStoreRead(
      this.#file,
      read,
      ({ incompleteBuckets }) => incompleteBuckets.join() || undefined,
    );
  }

  /**
   * Copies the intact data into `target`. Holds every key in memory, but no values.
   * @throws BackendCorruptError for a corrupt row in a bucket that is not expendable; BackendIoError with
   * `isUnconfirmed` if the rows differ between two reads.
   */
  async copyTo(target: Pick<Backend, "write">, options: SalvageOptions): Promise<Salvaged> {
    // Nothing counts as lost until two surveys agree.
    const readAll = async () => {
      this.#db.exec("PRAGMA shrink_memory");
      const found = this.#readMeta(options.buckets);
      this.#requireBuckets(found, options);
      return { ...found, survey: await this.#survey() };
    };
    const { meta, incompleteBuckets, survey } = await confirmStoreRead(this.#file, readAll, (found) =>
      summaryOf(found.survey, found.meta),
    );

    if (survey.corruptValues.size > 0) {
      await options.findValues?.((key, value) => this.#offerValue(survey, key, value));
    }

    const traceless = survey.isIndexIntact ? [] : survey.unexplained;
    const gaps = new GapFinder(traceless);
    const { placeholders, withoutKey } = await this.#copyRows(target, survey, meta, gaps);
    const sealedRows = this.#attempt(() => sealedLogRows(this.#db, this.#state)) ?? 0;
    return {
      placeholders,
      hasLostVersions: survey.hasLostRows || placeholders.length > 0 || withoutKey.length > 0,
      unidentified: this.#describe([...traceless, ...withoutKey]),
      gaps: gaps.finish(this.position.revision, sealedRows - survey.rowCount),
      incompleteBuckets,
    };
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

    for (const { row, value } of this.#merged(survey.replacements)) {
      gaps.pass(row.seq, row.modRevision);
      rowCount++;
      if (value !== undefined) valueCount++;
      if (survey.undecodable.has(row.key)) {
        withoutKey.push(row.seq);
        continue;
      }

      if (batch.endsBefore(row.modRevision)) await target.write(batch.take());
      const version = versionFrom(row, this.#codec.keyOf(row), value ?? noBytes);
      batch.add(version);

      const isDoubtful = value === undefined || mayBeStale(row, survey);
      if (row.version !== 0 && isDoubtful) placeholders.push({ ...version, value: noBytes });
    }

    const matchesSurvey = rowCount === survey.rowCount && valueCount === survey.valueCount + this.#found.size;
    if (!matchesSurvey) {
      const what = "check the disk and try again: a second read has returned different rows";
      throw Object.assign(new BackendIoError(this.#file, what, false), { isUnconfirmed: true });
    }
    await target.write({ ...this.position, versions: batch.versions, meta, isImport: true });
    return { placeholders, withoutKey };
  }

  /**
   * Compares `log` with `cur`. It yields to the event loop, or a watchdog would end the repair of a large
   * database.
   */
  async #survey(): Promise<Survey> {
    const log = await this.#surveyLog();
    const { unconfirmed, lost, superseded, corruptValues, undecodable } = log;

    const replacements: Row[] = [];
    let hasCorruptIndexRows = false;
    const onCorrupt = () => {
      hasCorruptIndexRows = true;
    };
    for (const table of headTableNames) {
      const keyRows = this.#keyTableRows(table, [...unconfirmed.keys()].sort(), onCorrupt);
      for await (const row of iterateYielding(keyRows, systemClock)) {
        const latestInLog = unconfirmed.get(row.key) ?? 0;
        if (row.seq > latestInLog) replacements.push(row);
        if (latestInLog === 0 && !this.#hasDecodableKey(row)) undecodable.add(row.key);
        unconfirmed.delete(row.key);
      }
    }

    for (const { seq } of replacements) lost.delete(seq);
    replacements.sort((a, b) => a.seq - b.seq);
    const recovered = replacements.filter((row) => this.#recover(row).value !== undefined);
    return {
      replacements,
      rowCount: log.intactRows + replacements.length,
      valueCount: log.intactValues + recovered.length,
      corruptValues,
      undecodable,
      unconfirmed,
      isIndexIntact: !hasCorruptIndexRows && unconfirmed.size === 0,
      unexplained: [...lost].filter((seq) => !superseded.has(seq)),
      hasLostRows: lost.size > 0,
    };
  }

  async #surveyLog(): Promise<LogSurvey> {
    const log: LogSurvey = {
      unconfirmed: new Map(),
      lost: new Set(),
      superseded: new Set(),
      corruptValues: new Map(),
      undecodable: new Set(),
      intactRows: 0,
      intactValues: 0,
    };

    const rows = this.#logRows((seq) => log.lost.add(seq));
    for await (const row of iterateYielding(rows, systemClock)) {
      const { key } = row;
      log.intactRows++;
      log.unconfirmed.set(key, row.seq);
      if (!this.#hasDecodableKey(row)) log.undecodable.add(key);
      if (log.lost.has(row.link)) log.superseded.add(row.link);

      if (this.#intactValue(row)) {
        log.intactValues++;
      } else {
        const earlier = log.corruptValues.get(key) ?? [];
        log.corruptValues.set(key, [...earlier, row]);
      }
    }
    return log;
  }

  #hasDecodableKey(row: Row): boolean {
    return this.#attempt(() => this.#codec.keyOf(row)) !== undefined;
  }

  /**
   * The rows of `log` with intact metadata and the replacements from `cur`, in order. `value` is undefined if
   * it is lost.
   */
  *#merged(replacements: readonly Row[]): Generator<{ row: Row; value: Uint8Array | undefined }> {
    let next = 0;
    for (const row of this.#logRows(() => {})) {
      while (next < replacements.length && replacements[next]!.seq < row.seq) {
        yield this.#recover(replacements[next++]!);
      }
      yield { row, value: this.#found.get(row.seq) ?? this.#intactValue(row) };
    }
    for (const row of replacements.slice(next)) yield this.#recover(row);
  }

  /** Recovers the value of a `log` row whose metadata is corrupt. */
  #recover(row: Row): { row: Row; value: Uint8Array | undefined } {
    const corrupt = this.#recordAt(row.seq);
    const record = corrupt && recoverRecord(corrupt, row);
    return { row, value: record && this.#intactValue(decodeRecord(record)!) };
  }

  #intactValue(row: Row): Uint8Array | undefined {
    return this.#attempt(() => this.#values.valueOf(row));
  }

  /** Returns the unverified record of a row of `log`. */
  #recordAt(seq: number): Uint8Array | undefined {
    const columns = this.#attempt(() =>
      this.#db.prepare<LogColumns>("SELECT * FROM log WHERE seq = +?").get(seq),
    );
    return columns?.record instanceof Uint8Array ? columns.record : undefined;
  }

  /**
   * The rows of `log` with intact metadata. `onLost` receives, in ascending order, every other seq that may
   * have had a row.
   */
  *#logRows(onLost: (seq: number) => void): Generator<Row> {
    const select = this.#db.prepare<LogColumns>("SELECT * FROM log WHERE seq >= +? ORDER BY seq LIMIT 1");
    const { next_seq: end, compact_revision: compactRevision } = this.#state;
    // Only compaction leaves gaps.
    let mayHaveGaps = compactRevision > 0;
    for (let seq = 1; seq < end; seq++) {
      const columns = this.#attempt(() => select.get(seq) ?? null);
      if (columns === null && mayHaveGaps) return;

      const row = columns ? intactLogRow(columns) : undefined;
      if (row && row.seq >= seq && (mayHaveGaps || row.seq === seq)) {
        mayHaveGaps &&= row.modRevision <= compactRevision;
        seq = row.seq;
        yield row;
      } else {
        onLost(seq);
      }
    }
  }

  /**
   * The intact rows of a table. After a corrupt row or page, the scan resumes at the next of the sorted
   * `knownKeys`.
   */
  *#keyTableRows(
    table: KeyTableName,
    knownKeys: readonly BinaryKey[],
    onCorrupt: () => void,
  ): Generator<Row> {
    const select = this.#db.prepare<KeyColumns>(
      `SELECT * FROM ${table} WHERE key >= +? ORDER BY key LIMIT 1`,
    );
    let next = 0;
    for (let from: BinaryKey | undefined = ""; from !== undefined; ) {
      const bytes: Uint8Array = fromBinaryKey(from);
      const columns = this.#attempt(() => select.get(bytes) ?? null);
      if (columns === null) return;

      const row = columns && intactKeyRow(columns, table);
      if (row && row.key >= from) {
        yield row;
        from = `${row.key}\0`;
        continue;
      }
      onCorrupt();
      while (next < knownKeys.length && knownKeys[next]! <= from) next++;
      from = knownKeys[next];
    }
  }

  #requireBuckets({ incompleteBuckets }: SalvagedMeta, { expendableBuckets }: SalvageOptions): void {
    const bucket = incompleteBuckets.find((name) => !expendableBuckets.includes(name));
    if (bucket === undefined) return;

    const location = `bucket ${keyName(bucket)}`;
    throw new BackendCorruptError(this.#file, location, "a row that cannot be dropped is corrupt");
  }

  #readMeta(buckets: readonly string[]): SalvagedMeta {
    const incomplete = new Set<string>();
    const meta: MetaChange[] = [];
    const select = this.#db.prepare<MetaRow>("SELECT * FROM meta WHERE bucket = +?");
    for (const bucket of buckets) {
      const rows = this.#attempt(() => select.all(bucket));
      if (rows === undefined) incomplete.add(bucket);
      for (const { key, value, row_check } of rows ?? []) {
        const isIntact = metaRowChecksum(bucket, key, value) === row_check;
        if (isIntact) meta.push({ bucket, key: toBinaryKey(key), value });
        else incomplete.add(bucket);
      }
    }

    // The queries above miss a row whose bucket name is corrupt.
    const all = this.#attempt(() =>
      this.#db.prepare<MetaRow & { bucket: string }>("SELECT * FROM meta").all(),
    );
    for (const { bucket, key, value, row_check } of all ?? []) {
      // The copy builds its own free list.
      if (bucket !== blocksBucket && metaRowChecksum(bucket, key, value) !== row_check)
        incomplete.add(bucket);
    }
    return { meta, incompleteBuckets: [...incomplete] };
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
    try {
      return read();
    } catch (cause) {
      const error = toBackendError(cause, this.#file);
      if (error instanceof BackendCorruptError) return undefined;
      throw error;
    }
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

  /**
   * Whether the batch must be written before a version of `revision` is added. A memtable holds complete
   * revisions.
   */
  endsBefore(revision: number): boolean {
    return this.#bytes >= memtableBytes && this.versions.at(-1)!.modRevision < revision;
  }

  /** Returns the versions as a memtable that is not the last one, and starts the next batch. */
  take(): SealedMemtable {
    const { versions } = this;
    this.versions = [];
    this.#bytes = 0;

    const revision = versions.at(-1)!.modRevision;
    return { ...toPosition(emptyState), meta: [], versions, revision, isImport: true };
  }
}

/** Returns a text that two surveys have in common if they agree. */
function summaryOf(survey: Survey, meta: readonly MetaChange[]): string {
  const { rowCount, valueCount, unconfirmed, undecodable, isIndexIntact } = survey;
  return [meta.length, rowCount, valueCount, unconfirmed.size, undecodable.size, isIndexIntact].join();
}

/** Whether a lost row of `log` may have superseded `row`. Only the key's row in `cur` could rule that out. */
function mayBeStale(row: Row, { unconfirmed, unexplained }: Survey): boolean {
  const isUnconfirmed = unconfirmed.get(row.key) === row.seq;
  return isUnconfirmed && row.seq < (unexplained.at(-1) ?? 0);
}

/** Whether `value` passes the checksum in `row`, or in the intact reference that `row` holds. */
function isValueOf(row: Row, value: Uint8Array): boolean {
  if (value.length !== row.valueBytes) return false;

  const reference = referenceOf(row);
  if (reference !== undefined) return crc32(value) === reference.crc32;
  return hasCrcOf(row.bytes, row.storedKey(), row, value);
}
