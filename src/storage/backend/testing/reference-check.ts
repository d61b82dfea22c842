/**
 * The reference for tests of `checkStore`, which must find everything that this finds. It runs SQLite's
 * integrity check, and looks up a row for every key and link. That is easy to verify, and slow.
 */

import { statSync } from "node:fs";
import { join } from "node:path";
import { toBinaryKey } from "../../../lib/binary-key.ts";
import { noLease } from "../../../lib/ids.ts";
import { existsBlocking } from "../../../runtime/files/exists.ts";
import type { SqliteDatabase, SqliteStatement } from "../../../runtime/sqlite/sqlite.ts";
import { sqliteDriver } from "../../../runtime/sqlite/sqlite-driver.ts";
import type { BinaryKey } from "../backend.ts";
import { BackendCorruptError, BackendFormatError, unlessCorrupt } from "../errors.ts";
import { precedes } from "../range-tombstone.ts";
import type { StoreReport } from "../sqlite/check/check.ts";
import { DatabaseFiles } from "../sqlite/check/pages/database-pages.ts";
import { keyPartChecksum, leasedChecksum, metaRowChecksum } from "../sqlite/format/checksums.ts";
import { openReader, verify } from "../sqlite/format/connection.ts";
import { throwIfLocked, toBackendError } from "../sqlite/format/failures.ts";
import { blocksBucket, readBlockTotals, readFreeExtents } from "../sqlite/format/free-blocks.ts";
import { headerProblems } from "../sqlite/format/header.ts";
import { leaseBytes } from "../sqlite/format/key-metadata.ts";
import { KeyCodec } from "../sqlite/format/long-keys.ts";
import { decodeKeyedRecord, type Row } from "../sqlite/format/record.ts";
import {
  fileName,
  headTableNames,
  isMilestone,
  type KeyColumns,
  type KeyPartRow,
  type KeyTableName,
  type LeasedRow,
  type LogColumns,
  type MetaRow,
  type MilestoneColumns,
  tableOf,
} from "../sqlite/format/schema.ts";
import { sealBucket, sealProblems } from "../sqlite/format/seal.ts";
import { readState, type State } from "../sqlite/format/state.ts";
import { blockBytes, referenceOf, ValueReader, valueFileOf } from "../sqlite/format/value-file.ts";
import { intactKeyRow, intactLogRow, intactMilestone, keyName } from "../sqlite/format/verify-row.ts";

const problemsMax = 100;
const cacheBytes = 16 * 1024 * 1024;

class ProblemLimitReached extends Error {}

/** Like `checkOnce`. */
export async function referenceCheck(dir: string): Promise<Omit<StoreReport, "result">> {
  const file = join(dir, fileName);
  if (!existsBlocking(file))
    return { problems: [`${file} is missing`], versions: 0, keys: 0, state: undefined, meta: new Map() };

  const problems: string[] = [];
  let check: StoreCheck | undefined;
  let hasOnlyCorruptRows = false;
  try {
    const files = new DatabaseFiles(file);
    problems.push(...headerProblems(file, files.database));
    files.close();
    const isHeaderValid = problems.length === 0;
    const db = openReader(await sqliteDriver(), file, cacheBytes);
    const values = new ValueFileCheck(file);
    try {
      check = new StoreCheck(db, file, values, problems);
      check.run();
      hasOnlyCorruptRows = isHeaderValid && check.hasOnlyCorruptRows;
    } finally {
      values.close();
      db.close();
    }
  } catch (error) {
    if (error instanceof BackendFormatError) throw error;
    throwIfLocked(error, file);
    if (!(error instanceof ProblemLimitReached)) problems.push(toBackendError(error, file).message);
  }

  const { versions = 0, keys = 0, state, meta = new Map() } = check ?? {};
  return { problems, hasOnlyCorruptRows, versions, keys, state, meta };
}

class StoreCheck {
  readonly #db: SqliteDatabase;
  readonly #file: string;
  readonly #values: ValueFileCheck;
  readonly #problems: string[];
  readonly #log: SqliteStatement<LogColumns>;
  readonly #milestone: SqliteStatement<{ seq: number }>;
  state: State | undefined;
  readonly meta = new Map<string, Map<BinaryKey, Uint8Array>>();
  versions = 0;
  keys = 0;
  #deletedKeys = 0;
  /** Rows of `log` that another row references as `prev`. */
  #linked = 0;
  /**
   * Sum, modulo 2^32, of the seqs in `log` minus the seqs that `cur` and the `prev` links refer to. It ends
   * at 0 if each row has exactly one reference.
   */
  #unreferenced = 0;
  #milestones = 0;
  /** Keys attached to a lease. */
  #leased = 0;
  #corruptValues = 0;
  /** Rows with a corrupt key or link. They also break the checks between tables. */
  #corruptMetadataRows = 0;
  /** Maps the seq of each such row of `log` to its index in `#problems`, until its key is known. */
  readonly #unnamed = new Map<number, number>();
  #hasCorruptPages = false;

  constructor(db: SqliteDatabase, file: string, values: ValueFileCheck, problems: string[]) {
    this.#values = values;
    this.#db = db;
    this.#file = file;
    this.#problems = problems;
    verify(db, file);
    this.#log = db.prepare("SELECT * FROM log WHERE seq = +?");
    this.#milestone = db.prepare("SELECT seq FROM milestone WHERE key = +? AND seq = +?");
  }

  get hasOnlyCorruptRows(): boolean {
    if (this.#hasCorruptPages) return false;
    return this.#corruptMetadataRows > 0 || this.#corruptValues === this.#problems.length;
  }

  run(): void {
    this.#checkStructure();
    const state = readState(this.#db, this.#file);
    this.state = state;

    this.#checkState(state);
    this.#checkLog(state);
    for (const table of headTableNames) this.#checkKeyTable(table, state);
    this.#checkKeyParts();
    this.#checkDisjoint();
    this.#checkMilestones();
    this.#checkLeased();
    this.#checkMeta();
    for (const problem of this.#values.allocationProblems(this.#db)) this.#report(problem);

    // Each row of `log` is either the latest version of a key or the predecessor of another row.
    const extra = this.versions - this.keys - this.#deletedKeys - this.#linked;
    if (extra !== 0) {
      this.#report(`log: ${Math.abs(extra)} rows ${extra > 0 ? "belong to no key" : "are linked twice"}`);
    } else if (this.#unreferenced !== 0 && this.#problems.length === this.#corruptValues) {
      this.#report("cur: a key points to a superseded version");
    }

    if (this.#problems.length > this.#corruptValues) return;
    for (const problem of sealProblems(this.#db, state)) this.#report(problem);
  }

  #corruptMetadata(problem: string): void {
    this.#corruptMetadataRows++;
    this.#report(problem);
  }

  /** Adds the key of the intact `row` to the problem of row `seq` of `log`, if that has corrupt metadata. */
  #nameCorruptRow(seq: number, row: Row): void {
    const index = this.#unnamed.get(seq);
    if (index === undefined) return;

    this.#unnamed.delete(seq);
    this.#problems[index] += `, key ${keyName(row.storedKey())}`;
  }

  #report(problem: string): void {
    this.#problems.push(problem);
    if (this.#problems.length >= problemsMax) throw new ProblemLimitReached();
  }

  /** Runs SQLite's integrity check. */
  #checkStructure(): void {
    const rows = this.#db
      .prepare<{ integrity_check: string }>(`PRAGMA integrity_check(${problemsMax})`)
      .all();
    for (const { integrity_check: problem } of rows) {
      if (problem === "ok") continue;
      // Key order errors can be caused by one corrupt key. Any other error means a corrupt page.
      this.#hasCorruptPages ||= !problem.includes("PRIMARY KEY order");
      this.#report(`sqlite: ${problem}`);
    }
  }

  #checkState(state: State): void {
    const { revision, compact_revision, compacted_revision, compact_seq, next_seq } = state;
    if (compact_revision > revision) this.#report("state: the compact revision is beyond the revision");
    if (compacted_revision > compact_revision)
      this.#report("state: the compacted revision is beyond the compact revision");
    if (compact_seq >= next_seq) this.#report("state: compaction is beyond the log");
  }

  #checkLog(state: State): void {
    let before: Row | undefined;
    let lastSeq = 0;
    // The first row that compaction must not have removed, once the scan has reached it.
    let firstKept = state.next_seq;
    for (const columns of this.#db.prepare<LogColumns>("SELECT * FROM log ORDER BY seq").iterate()) {
      const { seq } = columns;
      this.versions++;

      this.#unreferenced = (this.#unreferenced + seq) >>> 0;
      const followsGap = lastSeq >= firstKept && seq !== lastSeq + 1;
      if (followsGap) this.#report(`log: rows ${lastSeq + 1} to ${seq - 1} are missing`);
      lastSeq = seq;

      const row = intactLogRow(columns);
      if (row === undefined) {
        this.#unnamed.set(seq, this.#problems.length);
        this.#corruptMetadata(`log row ${seq}: the metadata fails its checksum`);
        continue;
      }

      if (row.modRevision > state.compact_revision) firstKept = Math.min(firstKept, seq);
      this.#checkLogRow(row, state, before);
      this.#checkLink(row, state, firstKept);
      before = row;
    }

    const latest = before?.modRevision ?? 1;
    if (latest > state.compact_revision && lastSeq + 1 !== state.next_seq) {
      this.#report(`log: ends at row ${lastSeq}, but row ${state.next_seq} is next`);
    }
  }

  #checkLogRow(row: Row, state: State, before: Row | undefined): void {
    const name = `log row ${row.seq}`;
    const { modRevision: main, sub } = row;
    if (row.hasCorruptValue) {
      this.#corruptValues++;
      this.#report(`${name}: the value fails its checksum, ${describeVersion(row)}`);
    }
    // Not counted as a corrupt row: files that were copied at different times fail in the same way.
    const problem = this.#values.valueProblem(row);
    if (problem !== undefined) this.#report(`${problem}, ${describeVersion(row)}`);

    if (main > state.revision) this.#report(`${name}: revision ${main} is beyond ${state.revision}`);
    if (row.seq >= state.next_seq) this.#report(`${name}: beyond the next row ${state.next_seq}`);
    if (row.createRevision > main) this.#report(`${name}: created after it was written`);

    const hasLiveFields = row.createRevision !== 0 || row.lease !== noLease || row.valueBytes > 0;
    if (row.version === 0 && hasLiveFields)
      this.#report(`${name}: a tombstone with fields of a live version`);

    if (before !== undefined && !precedes(before, row)) {
      this.#report(`${name}: revision ${main}.${sub} after ${before.modRevision}.${before.sub}`);
    }
  }

  /** Checks a row's `prev`, `chain` and milestone, and that compaction removed what it should have. */
  #checkLink(row: Row, state: State, firstKept: number): void {
    const name = `log row ${row.seq}`;
    const prev = row.link;
    const isFirstVersion = row.chain === 0;
    const isLinkValid = isFirstVersion === (prev === 0) && prev < row.seq;
    if (!isLinkValid) this.#report(`${name}: invalid link to the previous version`);

    if (isMilestone(row.chain)) {
      this.#milestones++;
      if (!this.#milestone.get(row.storedKey(), row.seq)) this.#report(`${name}: its milestone is missing`);
    }

    const wasVisited = row.seq <= state.compact_seq;
    if (wasVisited && row.version === 0)
      this.#report(`${name}: a tombstone that compaction should have removed`);
    if (prev === 0) return;

    this.#nameCorruptRow(prev, row);
    const columns = this.#log.get(prev);
    if (!columns) {
      if (prev >= firstKept) this.#report(`${name}: its previous version, row ${prev}, is missing`);
      return;
    }
    this.#linked++;
    this.#unreferenced = (this.#unreferenced - prev) >>> 0;
    if (wasVisited) this.#report(`log row ${prev}: a superseded version that compaction should have removed`);

    // A corrupt row is reported by the scan.
    const previous = intactLogRow(columns);
    if (previous === undefined) return;
    if (previous.key !== row.key) this.#report(`${name}: linked to another key's version`);
    if (previous.chain !== row.chain - 1) this.#report(`${name}: its chain number is not consecutive`);
  }

  #checkKeyTable(table: KeyTableName, state: State): void {
    const codec = new KeyCodec(this.#db, this.#file);
    const select = this.#db.prepare<KeyColumns>(`SELECT * FROM ${table} ORDER BY key`);
    for (const { key, record } of select.iterate()) {
      if (table === "cur") this.keys++;
      else this.#deletedKeys++;

      const name = `${table} ${keyName(key)}`;
      const row = decodeKeyedRecord(key, record);
      if (row === undefined) {
        this.#corruptMetadata(`${name}: fails its checksum`);
        continue;
      }

      if (tableOf(row.version) !== table) this.#report(`${name}: in the wrong table`);
      else if (unlessCorrupt(() => codec.decode(key)) === undefined)
        this.#report(`${name}: a part of the key is missing or corrupt`);
      else this.#checkLineage(name, row);

      this.#unreferenced = (this.#unreferenced - row.seq) >>> 0;
      if (row.lease !== noLease) this.#leased++;
      this.#nameCorruptRow(row.seq, row);
      this.#checkLatestVersion(name, row, state);
    }
  }

  #checkLatestVersion(name: string, row: Row, state: State): void {
    if (row.seq >= state.next_seq) this.#report(`${name}: points beyond the log`);

    const columns = this.#log.get(row.seq);
    if (!columns) {
      this.#report(`${name}: points to log row ${row.seq}, which is missing`);
      return;
    }
    const version = intactLogRow(columns);
    if (version && !sameMetadata(row, version)) this.#report(`${name}: differs from log row ${row.seq}`);
  }

  /**
   * A stem that no key continues is not a problem: compaction leaves one behind when it removes a corrupt
   * row.
   */
  #checkKeyParts(): void {
    for (const table of ["stem", "tail"]) {
      const select = this.#db.prepare<KeyPartRow>(`SELECT * FROM ${table}`);
      for (const { key, seq, row_check } of select.iterate()) {
        const isIntact = keyPartChecksum(key, seq) === row_check;
        if (!isIntact) this.#corruptMetadata(`${table} row ${seq}: fails its checksum`);
      }
    }
  }

  #checkDisjoint(): void {
    const both = this.#db.prepare<{ key: Uint8Array }>(
      "SELECT key FROM tombstone CROSS JOIN cur USING (key)",
    );
    for (const { key } of both.iterate()) this.#report(`tombstone ${keyName(key)}: the key is also live`);
  }

  /** Compares `older` with the links in `log`, as far as compaction has left them. */
  #checkLineage(name: string, row: Row): void {
    let successor = row.seq;
    for (const seq of row.older) {
      const columns = this.#log.get(successor);
      const link = columns ? intactLogRow(columns)?.link : undefined;
      if (link === undefined) return;
      if (link !== seq) this.#report(`${name}: differs from the link in log row ${successor}`);
      successor = seq;
    }
  }

  #checkMilestones(): void {
    let stored = 0;
    for (const columns of this.#db.prepare<MilestoneColumns>("SELECT * FROM milestone").iterate()) {
      stored++;
      const name = `milestone ${keyName(columns.key)}`;
      const row = intactMilestone(columns);
      if (row !== undefined) this.#checkLineage(name, row);
      else this.#corruptMetadata(`${name}: fails its checksum`);
    }
    if (stored !== this.#milestones) this.#report(`milestone: ${stored} rows, ${this.#milestones} expected`);
  }

  #checkLeased(): void {
    const find = this.#db.prepare<KeyColumns>("SELECT * FROM cur WHERE key = +?");
    let stored = 0;
    for (const row of this.#db.prepare<LeasedRow>("SELECT * FROM leased").iterate()) {
      stored++;
      const name = `leased ${keyName(row.key)}`;
      if (leasedChecksum(row.lease, row.key) !== row.row_check) {
        this.#corruptMetadata(`${name}: fails its checksum`);
        continue;
      }

      const columns = find.get(row.key);
      const lease = columns ? intactKeyRow(columns, "cur")?.lease : undefined;
      const isSame = lease !== undefined && Buffer.compare(leaseBytes(lease), row.lease) === 0;
      if (!isSame) this.#report(`${name}: the lease differs from the key's lease`);
    }
    if (stored !== this.#leased) this.#report(`leased: ${stored} rows, ${this.#leased} expected`);
  }

  #checkMeta(): void {
    for (const row of this.#db.prepare<MetaRow & { bucket: string }>("SELECT * FROM meta").iterate()) {
      if (metaRowChecksum(row.bucket, row.key, row.value) !== row.row_check) {
        this.#report(`meta ${row.bucket} ${keyName(row.key)}: fails its checksum`);
        continue;
      }
      if (row.bucket === sealBucket || row.bucket === blocksBucket) continue;
      const bucket = this.meta.get(row.bucket) ?? new Map<BinaryKey, Uint8Array>();
      this.meta.set(row.bucket, bucket.set(toBinaryKey(row.key), row.value));
    }
  }
}

const describeVersion = (row: Row): string =>
  `key ${keyName(row.storedKey())} at revision ${row.modRevision}`;

const sharedFields = [
  "modRevision",
  "sub",
  "createRevision",
  "version",
  "lease",
  "valueBytes",
  "chain",
] as const;

function sameMetadata(a: Row, b: Row): boolean {
  return a.key === b.key && sharedFields.every((field) => a[field] === b[field]);
}

class ValueFileCheck {
  readonly #file: string;
  readonly #reader: ValueReader;
  /** The bounds of all extents seen so far. */
  readonly #starts: number[] = [];
  readonly #ends: number[] = [];

  /** `file` is the path of the database. */
  constructor(file: string) {
    this.#file = file;
    this.#reader = new ValueReader(file);
  }

  /** Reads and verifies the row's value if it is in the value file. */
  valueProblem(row: Row): string | undefined {
    const reference = referenceOf(row);
    if (reference === undefined) return undefined;

    for (const { start, end } of reference.extents) {
      this.#starts.push(start);
      this.#ends.push(end);
    }
    try {
      this.#reader.valueOf(row);
      return undefined;
    } catch (error) {
      if (!(error instanceof BackendCorruptError)) throw error;
      return `log row ${row.seq}: the value fails its checksum in ${error.file}`;
    }
  }

  /**
   * Checks that no block has two uses. Call once, after all references. A block without any use is not a
   * problem: compaction leaves such blocks behind when it removes a corrupt reference.
   * @throws BackendCorruptError if a row of the free list is corrupt.
   */
  allocationProblems(db: SqliteDatabase): string[] {
    const totals = readBlockTotals(db, this.#file);
    const path = valueFileOf(this.#file);
    const problems: string[] = [];
    let free = 0;
    for (const { start, end } of readFreeExtents(db, this.#file)) {
      this.#starts.push(start);
      this.#ends.push(end);
      free += end - start;
    }
    if (free !== totals.free) problems.push(`${path}: ${free} free blocks, ${totals.free} expected`);
    const starts = Float64Array.from(this.#starts).sort();
    const ends = Float64Array.from(this.#ends).sort();
    const shared = ends.find((end, i) => end > (starts[i + 1] ?? totals.end));
    if (shared !== undefined)
      problems.push(`${path}: block ${shared - 1} is allocated twice, or is also free`);
    const fileBytes = statSync(path, { throwIfNoEntry: false })?.size ?? 0;
    if (fileBytes < totals.end * blockBytes) {
      problems.push(`${path}: the file has ${fileBytes} bytes, ${totals.end * blockBytes} expected`);
    }
    return problems;
  }

  close(): void {
    this.#reader.close();
  }
}
