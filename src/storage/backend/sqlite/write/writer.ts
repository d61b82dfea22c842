/** All writes to the database. Synchronous; runs in the writer thread (worker.ts). */

import type { Priority } from "../../../../runtime/disk/write-back.ts";
import { existsBlocking } from "../../../../runtime/files/exists.ts";
import type { SqliteDatabase, SqliteDriver, SqliteStatement } from "../../../../runtime/sqlite/sqlite.ts";
import { type BackendSizes, type HistoryContent, headroomBytesMin } from "../../backend.ts";
import { BackendIoError, isStoreFull } from "../../errors.ts";
import { expandedBytesOf } from "../../range-tombstone.ts";
import { spaceForCopy } from "../../space.ts";
import {
  availableBytes,
  type CheckpointMode,
  enableWal,
  hasSpaceForCheckpoint,
  openWriter,
  pragmaValue,
  retainLock,
  runCheckpoint,
  setCacheSize,
  syncWal,
} from "../format/connection.ts";
import { isCorrupt, toBackendError, WriteErrors } from "../format/failures.ts";
import { lengthOf } from "../format/file-length.ts";
import { KeyCollector } from "../format/known-keys.ts";
import { MemtableReader } from "../format/memtable-buffer.ts";
import { MetaWriter } from "../format/meta-writer.ts";
import { isSealOutdated, type SealOccasion, SealWriter } from "../format/seal.ts";
import { prepareStateUpdate, readState, type State, values } from "../format/state.ts";
import { blockBytes, ReadEpoch } from "../format/value-file.ts";
import type { RowId } from "../format/verify-row.ts";
import { LogPrefetchReader, type PrefetchResult } from "../read/read-ahead.ts";
import { MemtableWriter } from "./apply-memtable.ts";
import { BulkLoadSyncer } from "./bulk-load.ts";
import { Compactor, type CompactRequest } from "./compactor.ts";
import { Headroom } from "./headroom.ts";
import type { WriterOptions, WriterSizes } from "./options.ts";
import { PageFile } from "./page-file.ts";
import { RowRebuilder } from "./rebuild-rows.ts";
import { repackWindows } from "./repack.ts";
import { SpaceGuard } from "./space-guard.ts";
import { ValueWriter } from "./value-writer.ts";
import { WalWriteBack } from "./wal-write-back.ts";

/**
 * An idle writer checkpoints a WAL of this size. Recovering a smaller one is fast, whereas a checkpoint
 * rewrites its pages and syncs two files, a cost that every occasional write would incur.
 */
const idleWalBytesMax = 4 * 1024 * 1024;
/** It also does so after a burst: if the WAL has grown by this much since the writer was last idle. */
const burstWalBytes = 1024 * 1024;
/**
 * Defragmentation checkpoints a WAL of this size, which bounds both the disk space that it needs and each
 * fsync.
 */
const defragmentWalBytesMax = 1024 * 1024;
/** Pages that one step of a defragmentation erases. */
const erasePages = 256;
/** The duration of one step that moves large values. */
const moveValuesMs = 10;
/**
 * On a disk with little free space, the WAL is checkpointed at this fraction of it, but not below
 * `smallWalBytes`.
 */
const walFraction = 1 / 8;
const smallWalBytes = 256 * 1024;
/** A compaction is behind once this many times `backlogBytes` have been written since it started. */
const compactionBacklogs = 2;

/** How many failed rebuilds are remembered: far more than the operations that the server keeps repeating. */
const lostRowsMax = 1024;

export class SqliteWriter {
  readonly file: string;
  #options: WriterOptions;
  readonly #db: SqliteDatabase;
  readonly #memtables: MemtableWriter;
  readonly #seal: SealWriter;
  readonly #values: ValueWriter;
  readonly #compactor: Compactor;
  readonly #keys: KeyCollector;
  readonly #prefetcher: LogPrefetchReader;
  readonly #updateState: SqliteStatement;
  readonly #begin: SqliteStatement;
  readonly #commit: SqliteStatement;
  readonly #pageCount: SqliteStatement<{ page_count: number }>;
  readonly #freeCount: SqliteStatement<{ freelist_count: number }>;
  readonly #pageSize: number;
  readonly #pages: PageFile;
  readonly #walWriteBack: WalWriteBack | undefined;
  readonly #errors: WriteErrors;
  readonly #headroom: Headroom;
  /**
   * The estimate of what repacking would free. Only compaction leaves pages partly empty, so it is updated
   * then.
   */
  #slackBytes = 0;
  /** The part of the used pages that the estimate still reported after the last defragmentation. */
  #slackBias = 0;
  #defragmentation: Generator<void> | undefined;
  #bulkLoad: BulkLoadSyncer | undefined;
  #spaceGuard: SpaceGuard | undefined;
  #state: State;
  #durable: State;
  #bytesWritten = 0;
  #writeBackMs = 0;
  /** The size of the memtables since the running compaction started; undefined without one. */
  #bytesDuringCompaction: number | undefined;
  /** The size of the WAL when the writer was last idle, or 0 after a checkpoint. */
  #idleWalBytes = 0;
  #isCheckpointBlocked = false;
  /**
   * The memtable that failed. Other memtables are rejected until it is written, to preserve their order.
   */
  #failedWrite: { readonly appliedIndex: number; readonly error: unknown } | undefined;
  /**
   * Set by a checkpoint that could not read a page. The next transaction repeats it, and so reports a lasting
   * error.
   */
  #isCheckpointOwed = false;
  #sizes: BackendSizes | undefined;
  #rebuiltRows = 0;
  /**
   * The corrupt rows that `rebuild` has failed to replace since the last compaction. Each attempt reads the
   * entire store.
   */
  readonly #lostRows = new Set<string>();
  /** The fatal error that stopped all writes, if any. */
  #fatalError: Error | undefined;

  constructor(driver: SqliteDriver, file: string, options: WriterOptions) {
    this.file = file;
    this.#errors = new WriteErrors(file);
    this.#options = options;
    const { sync, writeBack } = options;
    let db: SqliteDatabase | undefined;
    try {
      const hadWal = existsBlocking(`${file}-wal`);
      db = openWriter(driver, file, options);
      this.#db = db;
      this.#state = readState(db, file);
      this.#durable = this.#state;
      this.#pageSize = Number(pragmaValue(db, "page_size"));
      pragmaValue(db, `journal_size_limit = ${Math.floor(options.walBytesMax)}`);
      // A corrupt cell pointer could otherwise lead to a deleted row, which still passes its checksum. This
      // costs no I/O.
      pragmaValue(db, "secure_delete = FAST");
      this.#seal = new SealWriter(db, file, this.#state, { boot: options.boot, hadWal });
      this.#keys = new KeyCollector(db, file);
      const meta = new MetaWriter(db, this.#seal);
      const reads = new ReadEpoch(options.readEpoch);
      const beforeReuse = () => {
        if (this.#bulkLoad === undefined) this.sync();
        reads.waitForRead();
      };
      const values = new ValueWriter(db, file, meta, { sync, writeBack, beforeReuse });
      this.#values = values;
      this.#headroom = new Headroom(db, file);
      const parts = { meta, values, headroom: this.#headroom, onGarbage: options.onGarbage };
      this.#memtables = new MemtableWriter(db, file, this.#keys, parts, options.importKeysMax);
      this.#compactor = new Compactor(db, file, values);
      this.#prefetcher = new LogPrefetchReader(db, file);
      this.#updateState = prepareStateUpdate(db);
      this.#begin = db.prepare("BEGIN IMMEDIATE");
      this.#commit = db.prepare("COMMIT");
      this.#pageCount = db.prepare("PRAGMA page_count");
      this.#freeCount = db.prepare("PRAGMA freelist_count");
      const keptBytes = options.keptBytes ?? (options.isBulkLoad ? spaceForCopy(0) : undefined);
      if (keptBytes !== undefined) this.#spaceGuard = new SpaceGuard(db, file, keptBytes);
      this.#pages = new PageFile(file, this.#pageSize, writeBack);
      if (options.isBulkLoad) this.#bulkLoad = new BulkLoadSyncer(sync ? this.#pages : undefined, values);
      this.#walWriteBack = writeBack && new WalWriteBack(driver, file, this.#pageSize, writeBack);
      this.#estimateSlack();
      if (options.isBulkLoad && driver.canBeExclusive) retainLock(db);
    } catch (error) {
      db?.close();
      throw toBackendError(error, file);
    }
  }

  get state(): State {
    return this.#state;
  }

  /** The state that survives a power failure. */
  get durable(): State {
    return this.#durable;
  }

  /** Whether another program's reader blocked the last checkpoint. */
  get isCheckpointBlocked(): boolean {
    return this.#isCheckpointBlocked;
  }

  /** Total bytes of all memtables, excluding the large values that were synced when they were written. */
  get bytesWritten(): number {
    return this.#bytesWritten;
  }

  /** How long the last memtable waited for its write-back. */
  get writeBackMs(): number {
    return this.#writeBackMs;
  }

  write(buffer: ArrayBufferLike): void {
    const memtable = new MemtableReader(buffer);
    const { writeBack } = this.#options;
    const waitedMsBefore = writeBack?.waitedMs ?? 0;
    if (this.#bytesDuringCompaction !== undefined) this.#bytesDuringCompaction += memtable.size;
    if (writeBack !== undefined) writeBack.priority = this.#priorityAt(memtable);

    const { appliedIndex } = memtable;
    const expandedBytes = expandedBytesOf(memtable.rangeTombstones);
    if (this.#failedWrite !== undefined && this.#failedWrite.appliedIndex !== appliedIndex)
      throw this.#failedWrite.error;
    this.#failedWrite = undefined;
    try {
      // A key is stored in up to three tables.
      const pageBytes = 3 * (memtable.size - memtable.largeValueBytes) + expandedBytes;
      const valueBytes = memtable.largeValueBlocks * blockBytes;
      this.#fitQuota(pageBytes, valueBytes);
      this.#transaction(() => {
        this.#spaceGuard?.measure(valueBytes);
        return this.#memtables.apply(memtable, this.#state, () => {
          this.#bulkLoad?.sync();
          this.#spaceGuard?.measure();
        });
      });
    } catch (error) {
      this.#failedWrite = { appliedIndex, error };
      this.#headroom.invalidate();
      throw error;
    }
    this.#bytesWritten += expandedBytes;
    this.#bytesWritten += memtable.size - (this.#bulkLoad === undefined ? memtable.largeValueBytes : 0);
    this.#fitQuota(0, 0);
    this.writeBack();
    this.#writeBackMs = (writeBack?.waitedMs ?? 0) - waitedMsBefore;
  }

  /**
   * A low priority lets the Raft WAL outrun the store. That must neither fill the overlay nor grow the
   * history without limit.
   */
  #priorityAt(memtable: MemtableReader): Priority {
    const { backlogBytes = Number.POSITIVE_INFINITY } = this.#options;
    const isCompactionBehind = (this.#bytesDuringCompaction ?? 0) > compactionBacklogs * backlogBytes;
    if (isCompactionBehind) return "high";

    return memtable.size > backlogBytes && !memtable.isImport ? "equal" : "low";
  }

  /**
   * Runs one slice of compaction. Returns the number of versions removed and whether compaction is complete.
   */
  compact(request: CompactRequest): { removed: number; done: boolean } {
    let result = { removed: 0, done: true };
    // A failed slice ends the compaction.
    const bytesDuringCompaction = this.#bytesDuringCompaction ?? 0;
    this.#bytesDuringCompaction = undefined;

    // Each scattered row adds up to a page to the WAL, which must leave space for its checkpoint.
    const rowsThatFit = Math.ceil(this.#availableBytes() / (8 * this.#pageSize));
    const rowsMax = Math.min(request.rowsMax, Math.max(1, rowsThatFit));
    this.#transaction(() => {
      const { state, ...progress } = this.#compactor.slice(this.#state, { ...request, rowsMax });
      result = progress;
      this.#seal.removeRows(progress.removed);
      return state;
    });
    if (result.done) {
      this.#fitQuota(0, 0);
      this.checkpoint();
      this.#estimateSlack();
      // The rows that prevented a rebuild may be gone.
      this.#lostRows.clear();
    } else {
      this.#bytesDuringCompaction = bytesDuringCompaction;
    }
    return result;
  }

  get rebuiltRows(): number {
    return this.#rebuiltRows;
  }

  /** Rebuilds a corrupt row, durably, and returns whether it could. Other requests wait meanwhile. */
  rebuild(row: RowId): boolean {
    const id = `${row.table} ${row.table === "log" ? row.seq : row.key}`;
    if (this.#lostRows.has(id) || !this.#canRetry) return false;

    // A write that reads the new row may be acknowledged. After a power failure, its replay must not meet the
    // corrupt row again.
    const synchronous = pragmaValue(this.#db, "synchronous");
    if (this.#options.sync) pragmaValue(this.#db, "synchronous = FULL");

    let count = 0;
    try {
      this.#transaction(() => {
        count = new RowRebuilder(this.#db, this.file, this.#keys).rebuild(row);
        return count > 0 ? { ...this.#state } : undefined;
      });
    } catch (error) {
      if (!this.#canContinueAfter(error)) throw error;
      if (isStoreFull(error)) return false;
      count = 0;
    } finally {
      pragmaValue(this.#db, `synchronous = ${synchronous}`);
    }

    if (count > 0) this.#completeSync();

    if (this.#lostRows.size === lostRowsMax) this.#lostRows.clear();
    if (count === 0) this.#lostRows.add(id);
    this.#rebuiltRows += count;
    return count > 0;
  }

  #estimateSlack(): void {
    const biasBytes = Math.ceil(this.#slackBias * this.#usedPages() * this.#pageSize);
    this.#slackBytes = Math.max(0, this.#pages.estimateSlack() - biasBytes);
  }

  /**
   * Updates the seal, as the first write would. Otherwise a start would repeat the check, forget a crash, or
   * take the database for an operator's copy beside the one that a leader's snapshot has created.
   */
  resealIfOutdated(): void {
    try {
      const isOutdated = this.#seal.hidesCrash || isSealOutdated(this.#db, this.file, this.#options.boot);
      if (isOutdated) this.#transaction(() => this.#state);
    } catch (error) {
      if (!this.#canContinueAfter(error)) throw error;
    }
  }

  /** Starts building the Bloom filter of keys. */
  beginKeys(memory: SharedArrayBuffer): void {
    this.#keys.begin(memory);
  }

  /**
   * Continues building the filter for about `budgetMs`.
   * @throws BackendCorruptError, which does not stop later writes.
   */
  collectKeys(budgetMs: number): { readonly scanned: number; readonly done: boolean } {
    return this.#keys.slice(budgetMs);
  }

  /** Prefetches a window of `log` after `seq`. Returns undefined on reaching the end. */
  prefetch(seq: number, content: HistoryContent, budgetMs: number): PrefetchResult | undefined {
    return this.#prefetcher.prefetch(seq, content, budgetMs);
  }

  /**
   * Starts or continues a defragmentation for about `budgetMs`. Returns true when it is complete.
   * @throws BackendIoError if the disk has no space for a step; BackendCorruptError. The completed steps are
   *   kept, and writes can continue.
   */
  defragment(budgetMs: number, erases: boolean): boolean {
    const startMs = performance.now();
    const steps = this.#defragmentation ?? this.#limitingWal(this.#defragmentSteps(erases));
    this.#defragmentation = undefined;
    do {
      if (steps.next().done) return true;
    } while (performance.now() - startMs < budgetMs);
    this.#defragmentation = steps;
    return false;
  }

  /** The data that one step moves. It may write three times as much to the WAL. */
  get #stepBytes(): number {
    return Math.min(defragmentWalBytesMax, this.#options.walBytesMax) / 4;
  }

  /**
   * Runs `steps` with checkpoints in between. Fails instead of growing a WAL whose checkpoints are blocked.
   */
  *#limitingWal(steps: Generator<void>): Generator<void> {
    for (const _ of steps) {
      if (this.#walBytes() >= 4 * this.#stepBytes) this.checkpoint();
      if (this.#isCheckpointBlocked) this.#emptyWal();
      yield;
    }
  }

  /** See "Defragmentation" in DESIGN.md. */
  *#defragmentSteps(erases: boolean): Generator<void> {
    if (erases) this.#db.exec("PRAGMA secure_delete = ON");
    try {
      yield* this.#releaseSteps(0, 0);
      const usedPages = () => this.#usedPages();
      const options = { pageSize: this.#pageSize, windowBytes: this.#stepBytes, usedPages, erases };
      for (const repack of repackWindows(this.#db, this.file, options)) {
        const pagesBefore = usedPages();
        this.#transaction(() => (repack() ? this.#state : undefined));
        this.#slackBytes = Math.max(0, this.#slackBytes - (pagesBefore - usedPages()) * this.#pageSize);
        yield;
      }
      yield* this.#releaseSteps(0, 0);
      // Backwards, because `#fitQuota` may move pages toward the start of the file in the meantime.
      for (let last = this.#pageCount.get()!.page_count; erases && last > 1; last -= erasePages) {
        this.#emptyWal();
        this.dropCache();
        yield this.#pages.erase(Math.max(2, last - erasePages + 1), last, this.#options.sync);
      }
      this.#slackBias = this.#pages.estimateSlack() / (this.#usedPages() * this.#pageSize);
      this.#slackBytes = 0;
    } finally {
      this.#db.exec("PRAGMA secure_delete = FAST");
    }
  }

  /** @throws BackendIoError if the checkpoint is incomplete. */
  #emptyWal(): void {
    this.checkpoint();
    this.#throwIfFailed();
    if (this.#walBytes() === 0) return;

    const remedy = this.#isCheckpointBlocked
      ? "close the other connection to the database"
      : "free some disk space";
    throw new BackendIoError(this.file, `cannot checkpoint: ${remedy}`, !this.#isCheckpointBlocked);
  }

  /**
   * Moves blocks and pages from the ends of the files into free space, until each has at most the given free
   * bytes.
   */
  *#releaseSteps(keptPageBytes: number, keptValueBytes: number): Generator<void> {
    for (let done = false; !done; yield) {
      done = this.#values.gapBytes <= keptValueBytes;
      if (!done) {
        this.#transaction(() => {
          done = this.#values.defragment(moveValuesMs, keptValueBytes);
          // A new object, because `sync` does nothing while the state is the durable one.
          return { ...this.#state };
        });
      }
      this.#throwIfFailed();

      const isTruncated = this.#guard(() => this.#values.truncate());
      if (!isTruncated)
        throw new BackendIoError(this.file, "cannot truncate its value file: free some disk space", true);
    }
    while (this.#freePages() * this.#pageSize > keptPageBytes) {
      // Start the -wal file with a seal, which identifies the database file that it belongs to.
      if (this.#walBytes() === 0) this.#transaction(() => this.#state);
      yield this.#movePages(Math.ceil(this.#stepBytes / this.#pageSize));
    }
    // The file only shrinks at a checkpoint.
    this.checkpoint();
  }

  /**
   * Keeps the two files together within the quota while they take the given bytes. Neither can use the
   * other's free space, so that is returned to the file system first. A failure is ignored: the server then
   * raises NOSPACE.
   */
  #fitQuota(addedPageBytes: number, addedValueBytes: number): void {
    try {
      const { quotaBytes = Number.POSITIVE_INFINITY } = this.#options;
      const values = this.#values;
      const fileBytes = Math.max(this.#pages.fileBytes, this.#pageCount.get()!.page_count * this.#pageSize);
      values.mayLeaveGaps = fileBytes + values.fileBytes + addedPageBytes + addedValueBytes <= quotaBytes;
      if (values.mayLeaveGaps) return;
      const pageBytes = this.#usedPages() * this.#pageSize + addedPageBytes;
      const valueBytes = values.inUseBytes + addedValueBytes;
      const sparePageBytes = Math.max(0, fileBytes - pageBytes);
      const spareValueBytes = Math.max(0, values.fileBytes - valueBytes);
      const excessBytes = pageBytes + valueBytes + sparePageBytes + spareValueBytes - quotaBytes;
      // Moving values scans all of `log`, so it is done in large portions and never for a few blocks.
      if (excessBytes <= 0 || sparePageBytes + spareValueBytes < quotaBytes / 200) return;
      const kept = (spareBytes: number) => Math.max(0, spareBytes - excessBytes - quotaBytes / 16);
      const steps = this.#releaseSteps(
        addedPageBytes + kept(sparePageBytes),
        addedValueBytes + kept(spareValueBytes),
      );
      Array.from(this.#limitingWal(steps));
    } catch {
      // The next transaction reports a fatal error.
    }
  }

  /**
   * Checkpoints a WAL that exceeds `walBytesMax` or its share of the free disk space. If there is space, the
   * file is reused, because overwriting and syncing its blocks costs less than allocating them again.
   */
  checkpointIfDue(): void {
    const bytes = this.#walBytes();
    if (bytes > smallWalBytes && bytes > this.#availableBytes() * walFraction) this.checkpoint();
    else if (bytes > this.#options.walBytesMax) this.#sealAndCheckpoint("checkpoint", "RESTART");
  }

  /** Copies the WAL into the database, syncs both, and truncates the WAL. */
  checkpoint({ evenIfEmpty = false } = {}): void {
    if (evenIfEmpty || this.#walBytes() > 0) this.#sealAndCheckpoint("checkpoint");
  }

  #sealAndCheckpoint(occasion: SealOccasion, mode: CheckpointMode = "TRUNCATE"): void {
    if (this.#fatalError || !hasSpaceForCheckpoint(this.#db, this.file)) return;
    try {
      this.#prepareCheckpoint(occasion);
      this.#isCheckpointBlocked = !runCheckpoint(this.#db, mode, this.#isCheckpointBlocked);
      if (!this.#isCheckpointBlocked) {
        this.#completeSync();
        this.#durable = this.#state;
        this.#idleWalBytes = 0;
        this.#seal.onCheckpoint();
        // The first commit shortens the file to `walBytesMax`, so it exceeds that again only when it is full.
        if (mode === "RESTART") this.#writeSeal("transaction");
      }
      this.#isCheckpointOwed = false;
    } catch (cause) {
      const error = this.#convert(cause);
      // If the database could not grow or a read failed, the WAL is intact for the next checkpoint.
      if (isStoreFull(error)) return;
      if (isCorrupt(error)) this.#isCheckpointOwed = true;
      else this.fail(error);
      throw error;
    }
  }

  /**
   * Writes the seal, and does the bulk of a large checkpoint's work at a pace that does not delay the Raft
   * WAL.
   */
  #prepareCheckpoint(occasion: SealOccasion): void {
    // Without this seal, a restart after a crash during the checkpoint would mistake the modified file for a
    // copy.
    const commit = () => this.#writeSeal(occasion);
    const wal = this.#bulkLoad === undefined ? this.#walWriteBack : undefined;
    wal?.writeFrames();
    if (!wal?.needsPacing) {
      commit();
      return;
    }

    wal.copyPages({
      commit,
      copy: () => pragmaValue(this.#db, "wal_checkpoint(PASSIVE)"),
      syncDatabase: (copied) => this.#pages.sync(copied),
    });
  }

  /** Makes durable what SQLite has synced itself. */
  #completeSync(): void {
    if (this.#options.sync) this.#guard(() => this.#pages.flushDriveCache());
  }

  /**
   * Sends the latest transactions to the disk. Otherwise a later sync, or the kernel, would queue many of
   * them at once.
   */
  writeBack(): void {
    if (this.#fatalError || this.#bulkLoad !== undefined) return;
    this.#guard(() => this.#walWriteBack?.writeFrames());
  }

  /** Syncs recent writes to limit the amount of dirty data, unless fsync is disabled. */
  syncSome(): void {
    if (this.#bulkLoad === undefined) this.sync();
    else this.#guard(() => this.#bulkLoad?.sync());
  }

  /** Makes what was written durable. */
  sync(): void {
    this.#throwIfFailed();
    this.#endBulkLoad();
    if (this.#durable === this.#state) return;
    if (this.#options.sync) {
      this.writeBack();
      this.#guard(() => syncWal(this.file));
      this.#walWriteBack?.synced();
    }
    this.#durable = this.#state;
  }

  /**
   * Returns the previous sizes if they cannot be read: a committed transaction must not be reported as
   * failed.
   */
  sizes(): BackendSizes {
    try {
      const pageBytes = this.#pageCount.get()!.page_count * this.#pageSize;
      const usedBytes = this.#usedPages() * this.#pageSize;
      const slackBytes = Math.min(this.#slackBytes, usedBytes);
      // The free space after a checkpoint.
      const freeBytes = this.#availableBytes() + this.#walBytes() + this.#pages.fileBytes - pageBytes;
      const deletionBytes = this.#bulkLoad ? 0 : this.#headroom.bytes(usedBytes, freeBytes);
      this.#sizes = {
        totalBytes: pageBytes + this.#values.fileBytes,
        inUseBytes: usedBytes - slackBytes + this.#values.inUseBytes,
        slackBytes,
        deletionBytes,
        spareBytes: freeBytes - deletionBytes - headroomBytesMin,
      };
    } catch (error) {
      if (this.#sizes === undefined || !isCorrupt(error)) throw error;
    }
    return this.#sizes;
  }

  /** The limit of the page cache. */
  get cacheBytes(): number {
    return this.#options.cacheBytes;
  }

  resize(sizes: WriterSizes): void {
    this.#options = { ...this.#options, ...sizes };
    setCacheSize(this.#db, sizes.cacheBytes);
  }

  /** Releases SQLite's cache, so that every page is read again. */
  dropCache(): void {
    this.#db.exec("PRAGMA shrink_memory");
  }

  /** Idle maintenance: checkpoints a large WAL and releases SQLite's caches. */
  onIdle(): void {
    const bytes = this.#walBytes();
    const followsBurst = bytes - this.#idleWalBytes >= burstWalBytes;
    if (followsBurst || bytes >= idleWalBytesMax) this.checkpoint();
    else this.#idleWalBytes = bytes;
    this.dropCache();
  }

  /** Checkpoints, and marks the seal as closed. */
  sealAsClosed(): void {
    this.checkpoint();
    if (!this.#seal.isClosed && this.#walBytes() === 0) this.#sealAndCheckpoint("close");
  }

  /** Seals the database and closes the connection. The last one to close also removes the -wal file. */
  close(): void {
    try {
      this.sealAsClosed();
    } finally {
      this.#values.close();
      this.#prefetcher.close();
      this.#db.close();
      this.#walWriteBack?.close();
      this.#pages.close();
    }
  }

  /** The error that has stopped all writes, if any. */
  get fatalError(): Error | undefined {
    return this.#fatalError;
  }

  /** Stops all writes; later attempts throw `error`. */
  fail(error: unknown): void {
    this.#fatalError ??= toBackendError(error, this.file);
  }

  /** Commits a seal by itself, unless the disk is full. */
  #writeSeal(occasion: SealOccasion): void {
    try {
      this.#seal.write(this.#state, occasion);
    } catch (cause) {
      const error = this.#convert(cause);
      if (!isStoreFull(error)) throw error;
    }
  }

  /** Ends bulk-load mode and enables the WAL. */
  #endBulkLoad(): void {
    const bulkLoad = this.#bulkLoad;
    if (bulkLoad === undefined) return;
    this.#guard(() => {
      bulkLoad.sync();
      enableWal(this.#db, this.file, this.#options.sync);
      // Enabling the WAL changed the header.
      bulkLoad.sync();
    });
    this.#bulkLoad = undefined;
    this.#durable = this.#state;

    if (this.#options.keptBytes !== undefined) return;
    this.#spaceGuard?.end();
    this.#spaceGuard = undefined;
  }

  #movePages(pages: number): void {
    this.#throwIfFailed();
    try {
      this.#db.exec(`PRAGMA incremental_vacuum(${pages})`);
    } catch (cause) {
      const error = this.#convert(cause);
      // SQLite has rolled back the statement, which held no acknowledged data, so writes can continue.
      if (this.#canContinueAfter(error)) throw error;
      this.fail(error);
      throw this.#fatalError;
    }
  }

  #freePages(): number {
    return this.#freeCount.get()!.freelist_count;
  }

  #usedPages(): number {
    return this.#pageCount.get()!.page_count - this.#freePages();
  }

  #availableBytes(): number {
    return availableBytes(this.file) ?? Number.POSITIVE_INFINITY;
  }

  #walBytes(): number {
    return lengthOf(`${this.file}-wal`) ?? 0;
  }

  /** Runs `change`, and commits with the state that it returns. Rolls back if it returns undefined. */
  #transaction(change: () => State | undefined): void {
    this.#throwIfFailed();
    // Clear the seal's closed flag in the database file before a checkpoint changes any other page.
    if (this.#seal.isClosed || this.#isCheckpointOwed) this.#sealAndCheckpoint("checkpoint");
    try {
      this.#begin.run();
      const next = change();
      if (next === undefined) {
        this.#rollBack();
        return;
      }
      this.#values.prepare();
      if (this.#bulkLoad === undefined) this.#values.sync();
      this.#updateState.run(...values(next));
      this.#seal.write(next);
      this.#commit.run();
      this.#seal.commit();
      this.#values.commit();
      this.#state = next;
    } catch (cause) {
      const error = this.#convert(cause);
      this.#rollBack();
      if (!this.#canContinueAfter(error) || !this.#canRetry) {
        this.fail(error);
        throw this.#fatalError;
      }
      this.#compactor.resetRound();
      if (isStoreFull(error)) {
        this.#guard(() => this.#values.recoverFromFullDisk());
        // A checkpoint may free space, because the WAL can hold several versions of the same page.
        this.checkpoint();
      }
      throw error;
    }
  }

  #convert(cause: unknown): Error {
    return this.#canRetry ? this.#errors.convert(cause) : toBackendError(cause, this.file);
  }

  /**
   * Whether writes can continue after `error`. After a full disk or a corrupt row, the rollback leaves the
   * database unchanged, so other transactions may still succeed.
   */
  #canContinueAfter(error: unknown): boolean {
    return isStoreFull(error) || isCorrupt(error);
  }

  /**
   * Whether a rolled-back transaction can be retried. A bulk load has no journal, and an import's in-memory
   * buffer cannot be rolled back.
   */
  get #canRetry(): boolean {
    return this.#bulkLoad === undefined && !this.#memtables.isImporting;
  }

  #rollBack(): void {
    this.#seal.rollBack();
    this.#values.rollBack();
    try {
      this.#db.exec("ROLLBACK");
    } catch {
      // SQLite has already rolled back, as it may when the disk is full.
    }
  }

  /** Runs an action whose failure is fatal, because write order or durability can no longer be guaranteed. */
  #guard<T>(action: () => T): T {
    try {
      return action();
    } catch (error) {
      this.fail(error);
      this.#rollBack();
      throw this.#fatalError;
    }
  }

  #throwIfFailed(): void {
    if (this.#fatalError) throw this.#fatalError;
  }
}
