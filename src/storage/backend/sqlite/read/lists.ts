/** Ordered reads of the history, a lease's keys and the metadata buckets. */

import { Arena } from "../../../../lib/arena.ts";
import { fromBinaryKey, toBinaryKey } from "../../../../lib/binary-key.ts";
import { noBytes } from "../../../../lib/bytes.ts";
import type { LeaseId } from "../../../../lib/ids.ts";
import type { SqliteDatabase, SqliteStatement } from "../../../../runtime/sqlite/sqlite.ts";
import type {
  BinaryKey,
  CorruptVersion,
  DigestedVersion,
  HistoryContent,
  HistoryPosition,
  Version,
} from "../../backend.ts";
import { BackendCorruptError } from "../../errors.ts";
import { leaseBytes, versionFrom } from "../format/key-metadata.ts";
import { LogTable } from "../format/log-table.ts";
import { KeyCodec } from "../format/long-keys.ts";
import type { Row } from "../format/record.ts";
import type { LeasedRow, MetaRow } from "../format/schema.ts";
import { referenceOf, type ValueReader } from "../format/value-file.ts";
import { outOfOrder, verifyLeased, verifyMeta } from "../format/verify-row.ts";
import type { ReadTimer } from "../page-cache/read-timer.ts";
import type { Horizon } from "./horizon.ts";
import type { PastReader } from "./past.ts";
import type { LogPosition } from "./read-ahead.ts";

interface HistoryOptions {
  readonly limit: number;
  readonly bytes: number;
  readonly upTo?: number | undefined;
  readonly firstRows: number;
  /** The rows before a corrupt page are needed, so they must not be fetched together with it. */
  readonly isLenient?: boolean;
}

/**
 * Fetching rows together costs less, but neither the clock nor a limit can interrupt it. The first batch of a
 * read is therefore small, and the later ones follow from the rows so far.
 */
const firstBatchRows = 16;
/** A hash or a snapshot uses every row, and reads the pages in their order. */
const firstEncodedBatchRows = 128;
const batchGrowth = 4;
const batchBytes = 64 * 1024;

/** The `sub` with which callers ask for the history after a complete revision. */
const lastSub = Number.MAX_SAFE_INTEGER;

const lowestKey = new Uint8Array(0);

/**
 * The progress of one read of the history. It verifies that the rows are in order and that none is missing.
 */
class HistoryRead {
  readonly limit: number;
  readonly bytes: number;
  readonly upTo: number;
  /** The horizon when the read started. */
  readonly writtenRevision: number;
  readonly #writtenSeq: number;
  readonly #compactRevision: number;
  readonly #file: string;
  /** The seq of the last row so far. */
  seq: number;
  /** The number and size of the rows that were returned. */
  count = 0;
  size = 0;
  /** Compaction leaves gaps, but none above the compact revision. */
  #mayHaveGaps: boolean;

  constructor(file: string, horizon: Horizon, after: LogPosition, options: HistoryOptions) {
    this.limit = options.limit;
    this.bytes = options.bytes;
    this.upTo = options.upTo ?? Number.POSITIVE_INFINITY;
    this.writtenRevision = horizon.writtenRevision;
    this.#writtenSeq = horizon.writtenSeq;
    this.#compactRevision = horizon.compactRevision;
    this.#file = file;
    this.seq = after.seq;
    this.#mayHaveGaps = after.modRevision <= this.#compactRevision;
  }

  get isFull(): boolean {
    return this.size >= this.bytes || this.count >= this.limit;
  }

  /** The size of the next batch, judging by the rows so far. */
  get nextBatchRows(): number {
    const { count, size } = this;
    const bytesWanted = Math.min(batchBytes, this.bytes - size);
    const rowsThatFit = Math.ceil((count * bytesWanted) / size);
    return Math.min(this.limit - count, rowsThatFit, batchGrowth * count);
  }

  /** @throws BackendCorruptError if `row` cannot be the next one. */
  advanceTo({ seq, modRevision }: Row): void {
    if (!this.#mayHaveGaps && seq !== this.seq + 1) throw this.#missingUpTo(seq - 1);
    if (seq <= this.seq) {
      throw new BackendCorruptError(this.#file, `row ${seq} of log`, "the row is out of order");
    }

    this.seq = seq;
    if (modRevision > this.#compactRevision) this.#mayHaveGaps = false;
  }

  /** @throws BackendCorruptError if `log` cannot end after the rows so far. */
  verifyEnd(): void {
    if (!this.#mayHaveGaps && this.seq < this.#writtenSeq) throw this.#missingUpTo(this.#writtenSeq);
  }

  #missingUpTo(last: number): BackendCorruptError {
    const location = `rows ${this.seq + 1} to ${last} of log`;
    return new BackendCorruptError(this.#file, location, "versions are missing");
  }
}

export class ListReader {
  readonly #timer: ReadTimer;
  readonly #file: string;
  readonly #codec: KeyCodec;
  readonly #horizon: Horizon;
  readonly #past: PastReader;
  readonly #values: ValueReader;
  /** The last row of the history that was returned. */
  #historyEnd: LogPosition | undefined;
  /** The position before the last revision that `history` entered. Watchers resume there. */
  #revisionEnd: LogPosition | undefined;
  readonly #log: LogTable;
  readonly #leased: SqliteStatement<LeasedRow>;
  readonly #leasedBelow: SqliteStatement<LeasedRow>;
  readonly #leasedAbove: SqliteStatement<LeasedRow>;
  readonly #meta: SqliteStatement<MetaRow>;
  readonly #metaBelow: SqliteStatement<MetaRow & { bucket: string }>;
  readonly #metaAbove: SqliteStatement<MetaRow & { bucket: string }>;

  constructor(
    db: SqliteDatabase,
    file: string,
    horizon: Horizon,
    past: PastReader,
    values: ValueReader,
    timer: ReadTimer,
  ) {
    this.#timer = timer;
    this.#values = values;
    this.#file = file;
    this.#codec = KeyCodec.ofReader(db, file);
    this.#horizon = horizon;
    this.#past = past;
    this.#log = new LogTable(db, file);
    this.#leased = db.prepare("SELECT * FROM leased WHERE lease = +? AND key >= +? ORDER BY key LIMIT +?");
    this.#leasedBelow = db.prepare(`SELECT * FROM leased WHERE (lease, key) < (+?, +?)
      ORDER BY lease DESC, key DESC LIMIT 1`);
    this.#leasedAbove = db.prepare(`SELECT * FROM leased WHERE (lease, key) > (+?, +?)
      ORDER BY lease, key LIMIT 1`);
    this.#meta = db.prepare(`SELECT key, value, row_check FROM meta
      WHERE bucket = +? AND key >= +? ORDER BY key LIMIT +?`);
    this.#metaBelow = db.prepare(`SELECT * FROM meta WHERE (bucket, key) < (+?, +?)
      ORDER BY bucket DESC, key DESC LIMIT 1`);
    this.#metaAbove = db.prepare(`SELECT * FROM meta WHERE (bucket, key) > (+?, +?)
      ORDER BY bucket, key LIMIT 1`);
  }

  /** @see Backend.history */
  history(
    after: HistoryPosition,
    limit: number,
    bytes: number,
    isLenient: boolean,
    upTo?: number,
  ): Version[] {
    const versions: Version[] = [];
    try {
      this.#readHistory(after, { limit, bytes, upTo, isLenient, firstRows: firstBatchRows }, (row) => {
        if (row.isSelfContained(true)) {
          versions.push(row);
          return row.keyEnd - row.start;
        }

        const version = this.#versionOf(row, isLenient);
        versions.push(version);
        return version.key.length + version.value.length;
      });
    } catch (error) {
      if (!isLenient || versions.length === 0) throw error;
    }
    return versions;
  }

  /** @see Backend.encodedHistory */
  encodedHistory(
    after: HistoryPosition,
    limit: number,
    bytes: number,
    content: HistoryContent,
  ): DigestedVersion[] {
    const versions: DigestedVersion[] = [];
    const scratch = new Arena();
    this.#readHistory(after, { limit, bytes, firstRows: firstEncodedBatchRows }, (row) => {
      if (row.isSelfContained(true)) {
        versions.push(row);
        return row.keyEnd - row.start;
      }

      const digest = content === "values" ? undefined : referenceOf(row);
      const key = this.#codec.keyOf(row);
      const value = digest === undefined ? this.#values.valueOf(row) : noBytes;
      const mustVerify = digest !== undefined && content === "verified digests";
      if (mustVerify) this.#values.verify(row, digest, scratch);

      const { modRevision, sub, createRevision, version, lease, link, seq } = row;
      versions.push({ key, modRevision, sub, createRevision, version, lease, value, link, id: seq, digest });
      return key.length + (mustVerify ? digest.valueBytes : value.length);
    });
    return versions;
  }

  /** Passes the rows to `use`, which returns the bytes that it has read. */
  #readHistory(after: HistoryPosition, options: HistoryOptions, use: (row: Row) => number): void {
    const isBatched = !options.isLenient && !this.#timer.isDiskSlow;
    const read = new HistoryRead(this.#file, this.#horizon, this.locate(after), options);
    let wanted = isBatched ? Math.min(read.limit, options.firstRows) : read.limit;

    this.#timer.startLoop();
    while (wanted > 0) {
      const batchEnd = read.count + wanted;
      const continues = this.#readBatch(read, wanted, isBatched, use);
      if (!continues) return;

      const isExhausted = read.count < batchEnd;
      if (isExhausted) break;
      if (this.#timer.isLate()) return;
      wanted = read.nextBatchRows;
    }
    read.verifyEnd();
  }

  /** Passes up to `wanted` rows to `use`. Returns false if the read has reached one of its limits. */
  #readBatch(read: HistoryRead, wanted: number, isBatched: boolean, use: (row: Row) => number): boolean {
    const rows = isBatched ? this.#log.batchAfter(read.seq, wanted) : this.#log.after(read.seq, wanted);
    for (const row of rows) {
      const { seq, modRevision, sub } = row;
      if (modRevision > read.writtenRevision) return false;

      read.advanceTo(row);
      if (sub === 0) this.#revisionEnd = { seq: seq - 1, modRevision: modRevision - 1, sub: lastSub };
      if (modRevision > read.upTo) return false;

      read.size += use(row);
      read.count++;
      this.#historyEnd = row;
      if (read.isFull) return false;

      const mayHaveWaited = !isBatched || !row.isSelfContained(true);
      if (mayHaveWaited && this.#timer.isOver()) return false;
    }
    return true;
  }

  #versionOf(row: Row, isLenient: boolean): Version | CorruptVersion {
    const key = this.#codec.keyOf(row);
    try {
      return versionFrom(row, key, this.#values.valueOf(row), row.link);
    } catch (error) {
      if (!isLenient || !(error instanceof BackendCorruptError)) throw error;
      return { ...versionFrom(row, key, noBytes), corruption: error };
    }
  }

  /**
   * Locates the position at which a scan of the history continues. Skips the search when the caller resumes
   * after the last row, because in a `log` with gaps the search reads rows from across the table.
   */
  locate({ revision, sub }: HistoryPosition): LogPosition {
    const last = sub === lastSub ? this.#revisionEnd : this.#historyEnd;
    const isResumed = last?.modRevision === revision && last.sub === sub;
    const seq = isResumed ? last.seq : this.#past.seqOf(revision, sub);
    return { seq, modRevision: revision, sub };
  }

  keysOfLease(
    lease: LeaseId,
    after: BinaryKey | undefined,
    limit: number,
    bytesMax = Number.POSITIVE_INFINITY,
  ): BinaryKey[] {
    const keys: BinaryKey[] = [];
    const bytes = leaseBytes(lease);
    const start = this.#codec.encodeBytes(startOf(after));
    // As in a scan, a corrupt row outside the result can misdirect the search or end it early.
    this.#verifyLeased(this.#leasedBelow.get(bytes, start));

    let last = start;
    let size = 0;
    this.#timer.startLoop();
    for (const row of this.#leased.iterate(bytes, start, limit)) {
      verifyLeased(row, this.#file);
      last = row.key;
      const key = this.#codec.decode(row.key);
      const isInOrder = keys.length === 0 || key > keys[keys.length - 1]!;
      if (!isInOrder) throw outOfOrder(this.#file, "leased", row.key);

      keys.push(key);
      size += key.length;
      if (size >= bytesMax || this.#timer.isOver()) break;
    }

    this.#verifyLeased(this.#leasedAbove.get(bytes, last));
    return keys;
  }

  #verifyLeased(row: LeasedRow | undefined | null): void {
    if (row) verifyLeased(row, this.#file);
  }

  meta(bucket: string, after: BinaryKey | undefined, limit: number): { key: BinaryKey; value: Uint8Array }[] {
    const rows: { key: BinaryKey; value: Uint8Array }[] = [];
    const start = startOf(after);
    this.#verifyMeta(this.#metaBelow.get(bucket, start));

    let last = start;
    for (const row of this.#meta.iterate(bucket, start, limit)) {
      verifyMeta(row, bucket, this.#file);
      last = row.key;
      const key = toBinaryKey(row.key);
      const isInOrder = rows.length === 0 || key > rows[rows.length - 1]!.key;
      if (!isInOrder) throw outOfOrder(this.#file, "meta", row.key);

      rows.push({ key, value: row.value });
    }

    this.#verifyMeta(this.#metaAbove.get(bucket, last));
    return rows;
  }

  #verifyMeta(row: (MetaRow & { bucket: string }) | undefined | null): void {
    if (row) verifyMeta(row, row.bucket, this.#file);
  }
}

/** The lowest key that is strictly after `after`. */
function startOf(after: BinaryKey | undefined): Uint8Array {
  return after === undefined ? lowestKey : fromBinaryKey(`${after}\0`);
}
