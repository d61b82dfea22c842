/** Ordered reads of the history, a lease's keys and the metadata buckets. */

import { fromBinaryKey, toBinaryKey } from "../../../lib/binary-key.ts";
import { noBytes } from "../../../lib/bytes.ts";
import type { LeaseId, Revision } from "../../../lib/ids.ts";
import type { SqliteDatabase, SqliteStatement } from "../../../lib/runtime/sqlite.ts";
import type {
  BinaryKey,
  CorruptVersion,
  DigestedVersion,
  HistoryContent,
  HistoryPosition,
  Version,
  VersionSize,
} from "../backend.ts";
import { plainKeyBytesMax } from "../backend.ts";
import { BackendCorruptError } from "../errors.ts";
import type { Horizon } from "./horizon.ts";
import { leaseBytes, leaseOf, versionFrom } from "./key-metadata.ts";
import { decodedLength, KeyCodec } from "./long-keys.ts";
import type { PastReader } from "./past.ts";
import type { LogPosition } from "./read-ahead.ts";
import type { ReadTimer } from "./read-timer.ts";
import type { LeasedRow, LogMetadataRow, LogRow, MetaRow } from "./schema.ts";
import { parseReference, type ValueReader, valueBytesSql } from "./value-file.ts";
import { outOfOrder, verifyLeased, verifyLogMetadata, verifyMeta, verifyValue } from "./verify-row.ts";

type LogSizeRow = Pick<LogMetadataRow, "seq" | "main" | "sub" | "create_rev" | "version" | "lease"> &
  Pick<VersionSize, "keyBytes" | "valueBytes"> & { readonly longKey: Uint8Array | null };

interface HistoryOptions {
  readonly limit: number;
  readonly bytes: number;
  readonly upTo?: number | undefined;
  /** The rows before a corrupt page are needed, so they must not be fetched together with it. */
  readonly isLenient?: boolean;
}

/**
 * Fetching rows together costs less, but neither the clock nor a limit can interrupt it. The first batch of a read is
 * therefore small, and the later ones follow from the rows so far.
 */
const firstBatchRows = 16;
const batchGrowth = 4;
const batchBytes = 64 * 1024;

const lowestKey = new Uint8Array(0);

export class ListReader {
  readonly #timer: ReadTimer;
  readonly #file: string;
  readonly #codec: KeyCodec;
  readonly #horizon: Horizon;
  readonly #past: PastReader;
  readonly #values: ValueReader;
  /** The last rows returned by `history` and `historySizes`. */
  #historyEnd: LogPosition | undefined;
  #sizesEnd: LogPosition | undefined;
  /** The position before the last revision that `history` entered. Watchers resume there. */
  #revisionEnd: LogPosition | undefined;
  readonly #history: SqliteStatement<LogRow>;
  readonly #historySizes: SqliteStatement<LogSizeRow>;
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
    this.#codec = new KeyCodec(db, file);
    this.#horizon = horizon;
    this.#past = past;
    this.#history = db.prepare("SELECT * FROM log WHERE seq > +? ORDER BY seq LIMIT +?");
    this.#historySizes = db.prepare(`SELECT seq, main, sub, create_rev, version, lease,
      iif(length(key) > ${plainKeyBytesMax}, key, NULL) AS longKey,
      length(key) AS keyBytes, ${valueBytesSql} AS valueBytes FROM log WHERE seq > +? ORDER BY seq LIMIT +?`);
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
      this.#readHistory(versions, after, { limit, bytes, upTo, isLenient }, (row) =>
        this.#versionOf(row, isLenient),
      );
    } catch (error) {
      if (!isLenient || versions.length === 0) throw error;
    }
    return versions;
  }

  historyDigests(after: HistoryPosition, limit: number, bytes: number): DigestedVersion[] {
    const versions: DigestedVersion[] = [];
    this.#readHistory(versions, after, { limit, bytes }, (row): DigestedVersion => {
      if (typeof row.value !== "string") return { ...this.#versionOf(row, false), id: row.seq };
      verifyValue(row, this.#file);
      const version = versionFrom(row, this.#codec.decode(row.key), noBytes, row.prev);
      return { ...version, id: row.seq, digest: parseReference(row.value) };
    });
    return versions;
  }

  #readHistory(
    versions: Version[],
    after: HistoryPosition,
    { limit, bytes, upTo = Infinity, isLenient = false }: HistoryOptions,
    versionOf: (row: LogRow) => Version,
  ): void {
    const { writtenRevision, writtenSeq, compactRevision } = this.#horizon;
    const last = after.sub === Number.MAX_SAFE_INTEGER ? this.#revisionEnd : this.#historyEnd;
    const afterSeq = this.#seqOf(after, last);
    // There are no gaps above the compact revision.
    let expected = after.revision > compactRevision ? afterSeq + 1 : undefined;
    let size = 0;
    this.#timer.startLoop();
    const isBatched = !isLenient && !this.#timer.isDiskSlow;
    let seq = afterSeq;
    let wanted = isBatched ? Math.min(limit, firstBatchRows) : limit;
    while (wanted > 0) {
      const end = versions.length + wanted;
      const rows = isBatched ? this.#history.all(seq, wanted) : this.#history.iterate(seq, wanted);
      for (const row of rows) {
        verifyLogMetadata(row, this.#file);
        if (row.main > writtenRevision) return;
        if (expected !== undefined && row.seq !== expected) throw this.#gapError(expected, row.seq);
        if (row.main > compactRevision) expected = row.seq + 1;
        if (row.sub === 0)
          this.#revisionEnd = { seq: row.seq - 1, main: row.main - 1, sub: Number.MAX_SAFE_INTEGER };
        if (row.main > upTo) return;
        const version = versionOf(row);
        versions.push(version);
        size += version.key.length + version.value.length;
        this.#historyEnd = row;
        if (size >= bytes || versions.length >= limit || this.#timer.isOver()) return;
      }
      if (versions.length < end) break;

      seq = this.#historyEnd!.seq;
      const rowsThatFit = Math.ceil((end * Math.min(batchBytes, bytes - size)) / size);
      wanted = Math.min(limit - end, rowsThatFit, batchGrowth * end);
    }
    if (expected !== undefined && expected <= writtenSeq) {
      throw this.#gapError(expected, writtenSeq + 1);
    }
  }

  #versionOf(row: LogRow, isLenient: boolean): Version | CorruptVersion {
    const key = this.#codec.decode(row.key);
    try {
      verifyValue(row, this.#file);
      return versionFrom(row, key, this.#values.valueOf(row), row.prev);
    } catch (error) {
      if (!isLenient || !(error instanceof BackendCorruptError)) throw error;
      return { ...versionFrom(row, key, noBytes), corruption: error };
    }
  }

  historySizes(after: { revision: number; sub: number }, limit: number): VersionSize[] {
    let { revision, sub } = after;
    const sizes: VersionSize[] = [];
    for (const row of this.#historySizes.all(this.#seqOf(after, this.#sizesEnd), limit)) {
      const { seq, main, lease, keyBytes, valueBytes } = row;
      // Checksums are not verified here, but the order is, so that a paginating caller terminates.
      if (!(main > revision || (main === revision && row.sub > sub))) {
        throw new BackendCorruptError(this.#file, `row ${seq} of log`, "the row is out of order");
      }
      if (main > this.#horizon.writtenRevision) break;
      revision = main;
      sub = row.sub;
      this.#sizesEnd = row;
      sizes.push({
        modRevision: main as Revision,
        sub,
        createRevision: row.create_rev as Revision,
        version: row.version,
        lease: leaseOf(lease),
        keyBytes: row.longKey === null ? keyBytes : decodedLength(row.longKey),
        valueBytes,
      });
    }
    return sizes;
  }

  /** Locates the position at which a scan of the history continues. */
  locate(position: HistoryPosition, content: HistoryContent): LogPosition {
    const seq = this.#seqOf(position, content === "sizes" ? this.#sizesEnd : this.#historyEnd);
    return { seq, main: position.revision, sub: position.sub };
  }

  /**
   * Returns the seq of a history position. Skips the search when the caller resumes after the last row,
   * because in a `log` with gaps the search reads rows from across the table.
   */
  #seqOf({ revision, sub }: { revision: number; sub: number }, last: LogPosition | undefined): number {
    if (last?.main === revision && last.sub === sub) return last.seq;
    return this.#past.seqOf(revision, sub);
  }

  #gapError(from: number, to: number): BackendCorruptError {
    return new BackendCorruptError(this.#file, `rows ${from} to ${to - 1} of log`, "versions are missing");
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
      if (keys.length > 0 && key <= keys[keys.length - 1]!) throw outOfOrder(this.#file, "leased", row.key);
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
      if (rows.length > 0 && key <= rows[rows.length - 1]!.key) throw outOfOrder(this.#file, "meta", row.key);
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
