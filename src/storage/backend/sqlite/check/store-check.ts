/** One check of a store. DESIGN.md explains the order of its steps. */
import { toBinaryKey } from "../../../../lib/binary-key.ts";
import type { SqliteDatabase } from "../../../../runtime/sqlite/sqlite.ts";
import type { BinaryKey } from "../../backend.ts";
import { metaRowChecksum } from "../format/checksums.ts";
import { verify } from "../format/connection.ts";
import { isCorrupt, toBackendError, unlessUnreadable } from "../format/failures.ts";
import { blocksBucket } from "../format/free-blocks.ts";
import { KeyFilter } from "../format/key-filter.ts";
import { headTableNames, type KeyTableName, type MetaRow } from "../format/schema.ts";
import { sealBucket, sealedStateProblems, sealedWith, sealProblems } from "../format/seal.ts";
import { readState, type State } from "../format/state.ts";
import { keyName } from "../format/verify-row.ts";
import { KeyCheck, keyRowOf, storedKeyOf } from "./check-keys.ts";
import { type CheckContext, LogCheck } from "./check-log.ts";
import { LongKeyCheck } from "./check-long-keys.ts";
import { type LookUps, ReadCheck } from "./check-reads.ts";
import { ValueFileCheck } from "./check-values.ts";
import { Facts } from "./facts.ts";
import type { Findings } from "./findings.ts";
import { IntegerSet } from "./integer-set.ts";
import { KeyGaps } from "./key-gaps.ts";
import { MismatchNamer } from "./name-mismatches.ts";
import type { BadSectors } from "./pages/bad-sectors.ts";
import type { Columns } from "./pages/columns.ts";
import { type DatabaseFiles, DatabasePages } from "./pages/database-pages.ts";
import type { RowVisitor } from "./pages/table-reader.ts";
import { type TableName, Tables } from "./pages/tables.ts";

/** Called periodically with the current phase and its progress. `total` is 0 if unknown. */
export type OnCheckProgress = (what: string, done: number, total: number) => void;

export interface CheckObserver {
  readonly onProgress?: OnCheckProgress | undefined;
  /** Precedes each read of pages or of a large value. It ends the check by throwing CheckAborted. */
  readonly onRead?: (() => void) | undefined;
}

/** The tables that record `Facts`. */
const factTables = ["log", "cur", "tombstone", "milestone", "leased"] as const;

const rowsPerReport = 4096;
/** With a million deleted keys, one live key in 6,000 is looked up in `tombstone`. */
const deletedKeysFilterBytes = 4 * 1024 * 1024;

/** If `run` throws, the public fields have what it has read until then. */
export class StoreCheck {
  state: State | undefined;
  readonly meta = new Map<string, Map<BinaryKey, Uint8Array>>();

  readonly #db: SqliteDatabase;
  readonly #file: string;
  readonly #findings: Findings;
  readonly #onProgress: OnCheckProgress;
  readonly #onRead: () => void;
  readonly #badSectors: BadSectors | undefined;
  readonly #pages: DatabasePages;
  readonly #tables: Tables;
  readonly #gaps = { cur: new KeyGaps(), tombstone: new KeyGaps() };
  #log: LogCheck | undefined;
  #keys: KeyCheck | undefined;
  /** Undefined while `tombstone` has no rows. */
  #deletedKeys: KeyFilter | undefined;
  #visitedRows = 0;

  /** @throws like `verify`. */
  constructor(db: SqliteDatabase, files: DatabaseFiles, findings: Findings, observer: CheckObserver) {
    verify(db, files.file);
    this.#db = db;
    this.#file = files.file;
    this.#findings = findings;
    this.#onProgress = observer.onProgress ?? (() => {});
    this.#onRead = observer.onRead ?? (() => {});
    this.#badSectors = files.badSectors;
    this.#pages = new DatabasePages(files, db, this.#onRead);
    this.#tables = new Tables(db, this.#pages, findings);
  }

  get versions(): number {
    return this.#log?.rows ?? 0;
  }

  get keys(): number {
    return this.#keys?.keys ?? 0;
  }

  /** @throws ProblemLimitReached, or the error of a read that cannot be skipped. */
  run(): void {
    const findings = this.#findings;
    this.#onProgress("structure", 0, 0);
    const state = readState(this.#db, this.#file);
    this.state = state;
    this.#checkState(state);

    const context = { state, findings, facts: new Facts(), latestSeqs: new IntegerSet() };
    for (const table of headTableNames) this.#collectKeys(table, context.latestSeqs);

    const values = new ValueFileCheck(this.#db, this.#file, findings, this.#onRead);
    let isMetaIntact: boolean;
    try {
      const log = this.#checkLog(context, values);
      this.#checkKeys(context, log);
      this.#tables.finish();
      isMetaIntact = this.#checkMeta();
      if (isMetaIntact) values.checkAllocation();
    } finally {
      values.close();
    }

    if (!context.facts.isBalanced) this.#explainImbalance(context);
    if (findings.contradiction !== undefined) return;

    for (const problem of this.#sealProblems(state, isMetaIntact)) findings.contradict(problem);
    findings.oldestLost = findings.lostValues.findOldest(this.#db);
  }

  #explainImbalance(context: CheckContext): void {
    const findings = this.#findings;

    // Each lookup that leads to a bad sector is another failed read.
    const badSectors = this.#badSectors?.problem === undefined ? undefined : this.#badSectors;
    const lookUps: LookUps = {
      run: (read) => (badSectors ? badSectors.timed(() => unlessUnreadable(read)) : unlessUnreadable(read)),
      mayReadSeq: (seq) => badSectors === undefined || this.#log!.seqs.has(seq),
      mayReadKey: (table, storedKey) => badSectors === undefined || !this.#gaps[table].has(storedKey),
    };

    new MismatchNamer(this.#db, context, lookUps).run(this.#tables);
    if (findings.contradiction !== undefined) return;

    if (findings.isComplete(factTables))
      findings.contradict("log: the rows do not match those of the other tables");
    else new ReadCheck(this.#db, this.#file, context, lookUps).run(this.#tables);
  }

  /** Compares the seal with as much as could be read. */
  #sealProblems(state: State, isMetaIntact: boolean): string[] {
    const db = this.#db;
    if (!isMetaIntact) return unlessUnreadable(() => sealedStateProblems(db, state)) ?? [];

    const logRows = this.#findings.isComplete(["log"])
      ? this.versions
      : (sealedWith(db, state)?.logRows ?? 0);
    return sealProblems(db, state, logRows);
  }

  #checkState(state: State): void {
    const { revision, compact_revision, compacted_revision, compact_seq, next_seq } = state;
    const report = (problem: string) => this.#findings.contradict(`state: ${problem}`);
    if (compact_revision > revision) report("the compact revision is beyond the revision");
    if (compacted_revision > compact_revision)
      report("the compacted revision is beyond the compact revision");
    if (compact_seq >= next_seq) report("compaction is beyond the log");

    const visit = ({ rowid }: Columns) => {
      if (rowid !== 0) this.#findings.corruptPage(`state has the unexpected row ${rowid}`);
    };
    this.#tables.verify("state", { visit });
  }

  /** A row of `log` does not show whether it is its key's latest version, so that is collected first. */
  #collectKeys(table: KeyTableName, latestSeqs: IntegerSet): void {
    const visit = (columns: Columns) => {
      const row = keyRowOf(columns);
      if (row === undefined) return;

      latestSeqs.add(row.seq);
      if (table === "cur") return;
      this.#deletedKeys ??= new KeyFilter(new ArrayBuffer(deletedKeysFilterBytes));
      this.#deletedKeys.add(storedKeyOf(row));
    };
    const skipKeys: RowVisitor["skipKeys"] = (lower, upper) => this.#gaps[table].add(lower, upper);
    this.#tables.scan(table, { ...this.#withProgress("keys", { visit }), skipKeys });
  }

  #checkLog(context: CheckContext, values: ValueFileCheck): LogCheck {
    const log = new LogCheck(context, values);
    this.#log = log;
    this.#tables.verify("log", this.#withProgress("versions", log));
    values.readQueue();
    log.finish();
    return log;
  }

  #checkKeys(context: CheckContext, log: LogCheck): void {
    const verifyRows = (table: TableName, visit: RowVisitor["visit"]) =>
      this.#tables.verify(table, this.#withProgress("keys", { visit }));

    const longKeys = new LongKeyCheck(this.#db, this.#file, this.#findings);
    verifyRows("tail", (columns) => longKeys.visitTail(columns));
    verifyRows("stem", (columns) => longKeys.visitStem(columns));
    longKeys.compareParts();

    const keys = new KeyCheck(this.#db, context, log, this.#deletedKeys);
    this.#keys = keys;
    for (const table of headTableNames) {
      verifyRows(table, (columns) => {
        const row = keys.visitKey(table, columns);
        if (row !== undefined) longKeys.checkKey(table, row);
      });
    }
    verifyRows("milestone", (columns) => keys.visitMilestone(columns));
    verifyRows("leased", (columns) => keys.visitLeased(columns));
    keys.finish();
  }

  /** Returns whether SQLite has read all of `meta`, and every row has passed its checksum. */
  #checkMeta(): boolean {
    try {
      return this.#readMeta();
    } catch (error) {
      if (!isCorrupt(error)) throw error;
      this.#findings.corruptPage(toBackendError(error, this.#file).message);
      return false;
    }
  }

  #readMeta(): boolean {
    let isIntact = true;
    for (const row of this.#db.prepare<MetaRow & { bucket: string }>("SELECT * FROM meta").iterate()) {
      if (metaRowChecksum(row.bucket, row.key, row.value) !== row.row_check) {
        this.#findings.report(`meta ${row.bucket} ${keyName(row.key)}: fails its checksum`);
        isIntact = false;
        continue;
      }
      if (row.bucket === sealBucket || row.bucket === blocksBucket) continue;
      const bucket = this.meta.get(row.bucket) ?? new Map<BinaryKey, Uint8Array>();
      this.meta.set(row.bucket, bucket.set(toBinaryKey(row.key), row.value));
    }
    return isIntact;
  }

  /** Progress is counted in pages. Some are read twice, and free ones never, so it is approximate. */
  #withProgress(phase: string, visitor: RowVisitor): RowVisitor {
    const pages = this.#pages;
    const visit = (columns: Columns) => {
      visitor.visit(columns);
      this.#visitedRows++;
      if (this.#visitedRows % rowsPerReport !== 0) return;
      this.#onProgress(phase, Math.min(pages.readCount, pages.count), pages.count);
    };
    return {
      visit,
      endLeaf: (lower, upper) => visitor.endLeaf?.(lower, upper),
      skip: (lower, upper) => visitor.skip?.(lower, upper),
    };
  }
}
