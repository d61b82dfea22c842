/** All writes to the database. Synchronous; runs in the writer thread (worker.ts). */

import { statSync } from "node:fs";
import type { SqliteDatabase, SqliteDriver, SqliteStatement } from "../../runtime/sqlite.ts";
import type { HistoryContent } from "../backend.ts";
import { GenerationWriter } from "./apply-generation.ts";
import { BulkLoadSyncer } from "./bulk-load.ts";
import { Compactor, type CompactRequest } from "./compactor.ts";
import {
  type ConnectionOptions,
  enableWal,
  hasSpaceForCheckpoint,
  openWriter,
  pragmaValue,
  syncWal,
} from "./connection.ts";
import { isCorrupt, isDiskFull, toBackendError } from "./failures.ts";
import { GenerationReader } from "./generation-buffer.ts";
import { KeyCollector } from "./known-keys.ts";
import { MetaWriter } from "./meta-writer.ts";
import { LogPrefetchReader, type PrefetchResult } from "./read-ahead.ts";
import { schemaVersion } from "./schema.ts";
import { type SealOccasion, SealWriter } from "./seal.ts";
import { prepareStateUpdate, readState, type State, values } from "./state.ts";
import { upgrade } from "./upgrade.ts";
import { ReadEpoch } from "./value-file.ts";
import { ValueWriter } from "./value-writer.ts";

export interface WriterOptions extends ConnectionOptions {
  /** WAL size that triggers a checkpoint. */
  readonly walBytesMax: number;
  /** Number of keys that an import buffers before flushing. */
  readonly importKeysMax?: number;
  /** The memory of the main thread's `ReadEpoch`. Not needed if reads run in the writer's thread. */
  readonly readEpoch?: SharedArrayBuffer;
}

export interface Sizes {
  readonly totalBytes: number;
  readonly inUseBytes: number;
}

/**
 * A smaller WAL is not checkpointed when idle. Recovering it is fast, whereas a checkpoint rewrites its pages
 * and syncs two files, a cost that every occasional write would incur.
 */
const idleWalBytesMin = 1024 * 1024;

export class SqliteWriter {
  readonly file: string;
  readonly #options: WriterOptions;
  readonly #db: SqliteDatabase;
  readonly #generations: GenerationWriter;
  readonly #seal: SealWriter;
  readonly #values: ValueWriter;
  readonly #compactor: Compactor;
  readonly #keys: KeyCollector;
  readonly #prefetcher: LogPrefetchReader;
  readonly #updateState: SqliteStatement;
  readonly #begin: SqliteStatement;
  readonly #commit: SqliteStatement;
  readonly #checkpoint: SqliteStatement<{ busy: number }>;
  readonly #pageCount: SqliteStatement<{ page_count: number }>;
  readonly #freeCount: SqliteStatement<{ freelist_count: number }>;
  readonly #pageSize: number;
  #bulkLoad: BulkLoadSyncer | undefined;
  #state: State;
  #durable: State;
  #bytesWritten = 0;
  #isCheckpointBlocked = false;
  /**
   * The generation that failed. Other generations are rejected until it is written, to preserve their order.
   */
  #failedWrite: { readonly appliedIndex: number; readonly error: unknown } | undefined;
  /** Set by a checkpoint that could not read a page. The next transaction repeats it, and so reports a lasting error. */
  #isCheckpointOwed = false;
  #sizes: Sizes | undefined;
  /** The fatal error that stopped all writes, if any. */
  #fatalError: Error | undefined;

  constructor(driver: SqliteDriver, file: string, options: WriterOptions) {
    this.file = file;
    this.#options = options;
    let db: SqliteDatabase | undefined;
    try {
      db = openWriter(driver, file, options);
      this.#db = db;
      this.#state = readState(db, file);
      this.#durable = this.#state;
      this.#pageSize = Number(pragmaValue(db, "page_size"));
      this.#checkpoint = db.prepare("PRAGMA wal_checkpoint(TRUNCATE)");
      this.#seal = new SealWriter(db, file, this.#state);
      this.#upgradeFormat();
      this.#keys = new KeyCollector(db, file);
      const meta = new MetaWriter(db, this.#seal);
      const reads = new ReadEpoch(options.readEpoch);
      const beforeReuse = () => {
        if (this.#bulkLoad === undefined) this.sync();
        reads.waitForRead();
      };
      const values = new ValueWriter(db, file, meta, { sync: options.sync, beforeReuse });
      this.#values = values;
      this.#generations = new GenerationWriter(db, file, this.#keys, { meta, values }, options.importKeysMax);
      this.#compactor = new Compactor(db, file, values);
      this.#prefetcher = new LogPrefetchReader(db, file);
      this.#updateState = prepareStateUpdate(db);
      this.#begin = db.prepare("BEGIN IMMEDIATE");
      this.#commit = db.prepare("COMMIT");
      this.#pageCount = db.prepare("PRAGMA page_count");
      this.#freeCount = db.prepare("PRAGMA freelist_count");
      if (options.isBulkLoad) this.#bulkLoad = new BulkLoadSyncer(file, options.sync, () => values.sync());
    } catch (error) {
      db?.close();
      throw toBackendError(error, file);
    }
  }

  #upgradeFormat(): void {
    const version = Number(pragmaValue(this.#db, "user_version"));
    if (version >= schemaVersion) return;
    // As in `#transaction`, the seal's closed flag is cleared first.
    if (this.#seal.isClosed) this.#sealAndCheckpoint("checkpoint");
    upgrade(this.#db, version);
  }

  get state(): State {
    return this.#state;
  }

  /** The state that survives a power failure. */
  get durable(): State {
    return this.#durable;
  }

  /** Whether a reader in another process blocked the last checkpoint. */
  get isCheckpointBlocked(): boolean {
    return this.#isCheckpointBlocked;
  }

  /** Total bytes of all generations, excluding the large values that were synced when they were written. */
  get bytesWritten(): number {
    return this.#bytesWritten;
  }

  write(buffer: ArrayBufferLike): void {
    const generation = new GenerationReader(buffer);
    const { appliedIndex } = generation;
    if (this.#failedWrite !== undefined && this.#failedWrite.appliedIndex !== appliedIndex)
      throw this.#failedWrite.error;
    this.#failedWrite = undefined;
    try {
      this.#transaction(() => {
        return this.#generations.apply(generation, this.#state, () => this.#bulkLoad?.syncAndPause());
      });
    } catch (error) {
      this.#failedWrite = { appliedIndex, error };
      throw error;
    }
    this.#bytesWritten += generation.size - (this.#bulkLoad === undefined ? generation.largeValueBytes : 0);
  }

  /**
   * Runs one slice of compaction. Returns the number of versions removed and whether compaction is complete.
   */
  compact(request: CompactRequest): { removed: number; done: boolean } {
    let result = { removed: 0, done: true };
    this.#transaction(() => {
      const { state, ...progress } = this.#compactor.slice(this.#state, request);
      result = progress;
      this.#seal.removeRows(progress.removed);
      return state;
    });
    return result;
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
  prefetch(seq: number, content: HistoryContent): PrefetchResult | undefined {
    return this.#prefetcher.prefetch(seq, content);
  }

  /**
   * Moves blocks and pages from the ends of the files into free space for about `budgetMs`. Returns true when
   * no free space remains.
   * @throws BackendIoError if the disk has no space for the moved pages in the WAL. The database is then
   *   unchanged.
   */
  vacuum(budgetMs: number): boolean {
    const start = performance.now();
    if (!this.#defragmentValues(budgetMs)) return false;
    let pages = 16;
    while (performance.now() - start < budgetMs) {
      if (this.#freePages() === 0) return true;
      // Start the -wal file with a seal, which identifies the database file that it belongs to.
      if (this.#walBytes() === 0) this.#transaction(() => this.#state);
      const before = performance.now();
      this.#movePages(pages);
      if (performance.now() - before < budgetMs / 4) pages *= 2;
    }
    return this.#freePages() === 0;
  }

  #defragmentValues(budgetMs: number): boolean {
    let done = true;
    if (this.#values.isFragmented) {
      this.#transaction(() => {
        done = this.#values.defragment(budgetMs);
        // A new object, because `sync` does nothing while the state is the durable one.
        return { ...this.#state };
      });
    }
    this.#throwIfFailed();
    this.#guard(() => this.#values.truncate());
    return done;
  }

  /** Whether the WAL exceeds `walBytesMax`. */
  get needsCheckpoint(): boolean {
    return this.#walBytes() > this.#options.walBytesMax;
  }

  /** Copies the WAL into the database, syncs both, and truncates the WAL. */
  checkpoint(): void {
    if (this.#walBytes() > 0) this.#sealAndCheckpoint("checkpoint");
  }

  #sealAndCheckpoint(occasion: SealOccasion): void {
    if (this.#fatalError || !hasSpaceForCheckpoint(this.#db, this.file)) return;
    try {
      this.#announceCheckpoint(occasion);
      if (this.#runCheckpoint()) this.#durable = this.#state;
      this.#isCheckpointOwed = false;
    } catch (error) {
      // If the database could not grow or a read failed, the WAL is intact for the next checkpoint.
      if (isDiskFull(error)) return;
      if (isCorrupt(error)) this.#isCheckpointOwed = true;
      else this.fail(error);
      throw toBackendError(error, this.file);
    }
  }

  /** Returns false if a reader blocked the checkpoint. Retries follow every write, so they wait only briefly. */
  #runCheckpoint(): boolean {
    const timeoutMs = pragmaValue(this.#db, "busy_timeout");
    if (this.#isCheckpointBlocked) pragmaValue(this.#db, "busy_timeout = 20");
    try {
      this.#isCheckpointBlocked = this.#checkpoint.all()[0]?.busy !== 0;
    } finally {
      pragmaValue(this.#db, `busy_timeout = ${timeoutMs}`);
    }
    return !this.#isCheckpointBlocked;
  }

  /** Syncs recent writes to limit the amount of dirty data, unless fsync is disabled. */
  syncSome(): void {
    if (this.#bulkLoad === undefined) this.sync();
    else this.#guard(() => this.#bulkLoad?.syncAndPause());
  }

  /** Makes what was written durable. */
  sync(): void {
    this.#throwIfFailed();
    this.#endBulkLoad();
    if (this.#durable === this.#state) return;
    if (this.#options.sync) {
      this.#guard(() => syncWal(this.file));
    }
    this.#durable = this.#state;
  }

  /** Returns the previous sizes if they cannot be read: a committed transaction must not be reported as failed. */
  sizes(): Sizes {
    try {
      const pages = this.#pageCount.get()!.page_count;
      this.#sizes = {
        totalBytes: pages * this.#pageSize + this.#values.fileBytes,
        inUseBytes: (pages - this.#freePages()) * this.#pageSize + this.#values.inUseBytes,
      };
    } catch (error) {
      if (this.#sizes === undefined || !isCorrupt(error)) throw error;
    }
    return this.#sizes;
  }

  /** Releases SQLite's cache, so that every page is read again. */
  dropCache(): void {
    this.#db.exec("PRAGMA shrink_memory");
  }

  /** Idle maintenance: checkpoints a large WAL and releases SQLite's caches. */
  onIdle(): void {
    if (this.#walBytes() >= idleWalBytesMin) this.checkpoint();
    this.dropCache();
  }

  /**
   * Checkpoints, marks the seal as closed and closes the connection. The last connection to close also
   * removes the -wal file.
   */
  close(): void {
    try {
      this.checkpoint();
      if (!this.#seal.isClosed && this.#walBytes() === 0) this.#sealAndCheckpoint("close");
    } finally {
      this.#bulkLoad?.close();
      this.#values.close();
      this.#prefetcher.close();
      this.#db.close();
    }
  }

  /** Stops all writes; later attempts throw `error`. */
  fail(error: unknown): void {
    this.#fatalError ??= toBackendError(error, this.file);
  }

  /**
   * Writes a seal that announces a checkpoint. Otherwise a restart after a crash during the checkpoint would
   * mistake the modified file for a copy and check all of it.
   */
  #announceCheckpoint(occasion: SealOccasion): void {
    try {
      this.#seal.write(this.#state, occasion);
    } catch (error) {
      if (!isDiskFull(error)) throw error;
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
      bulkLoad.close();
    });
    this.#bulkLoad = undefined;
    this.#durable = this.#state;
  }

  #movePages(pages: number): void {
    this.#throwIfFailed();
    try {
      this.#db.exec(`PRAGMA incremental_vacuum(${pages})`);
    } catch (error) {
      // SQLite has rolled back the statement, which held no acknowledged data, so writes can continue.
      if (this.#canContinueAfter(error)) throw toBackendError(error, this.file);
      this.fail(error);
      throw this.#fatalError;
    }
  }

  #freePages(): number {
    return this.#freeCount.get()!.freelist_count;
  }

  #walBytes(): number {
    return statSync(`${this.file}-wal`, { throwIfNoEntry: false })?.size ?? 0;
  }

  #transaction(change: () => State): void {
    this.#throwIfFailed();
    // Clear the seal's closed flag in the database file before a checkpoint changes any other page.
    if (this.#seal.isClosed || this.#isCheckpointOwed) this.#sealAndCheckpoint("checkpoint");
    try {
      this.#begin.run();
      const next = change();
      this.#values.prepare();
      if (this.#bulkLoad === undefined) this.#values.sync();
      this.#updateState.run(...values(next));
      this.#seal.write(next);
      this.#commit.run();
      this.#seal.commit();
      this.#values.commit();
      this.#state = next;
    } catch (error) {
      this.#rollBack();
      if (!this.#canContinueAfter(error) || !this.#canRetry) {
        this.fail(error);
        throw this.#fatalError;
      }
      this.#compactor.resetRound();
      if (isDiskFull(error)) {
        this.#guard(() => this.#values.recoverFromFullDisk());
        // A checkpoint may free space, because the WAL can hold several versions of the same page.
        this.checkpoint();
      }
      throw toBackendError(error, this.file);
    }
  }

  /**
   * Whether writes can continue after `error`. After a full disk or a corrupt row, the rollback leaves the
   * database unchanged, so other transactions may still succeed.
   */
  #canContinueAfter(error: unknown): boolean {
    return isDiskFull(error) || isCorrupt(error);
  }

  /**
   * Whether a rolled-back transaction can be retried. A bulk load has no journal, and an import's in-memory
   * buffer cannot be rolled back.
   */
  get #canRetry(): boolean {
    return this.#bulkLoad === undefined && !this.#generations.isImporting;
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
  #guard(action: () => void): void {
    try {
      action();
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
