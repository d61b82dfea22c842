/**
 * All that writes to the file, synchronously. It lives in a thread of its own (worker.ts).
 */

import { statSync } from "node:fs";
import type { SqliteDatabase, SqliteDriver, SqliteStatement } from "../../runtime/sqlite.ts";
import { BackendCorruptError } from "../errors.ts";
import { GenerationWriter } from "./apply-generation.ts";
import { Compactor, type CompactRequest } from "./compactor.ts";
import {
  type ConnectionOptions,
  enableWal,
  hasSpaceForCheckpoint,
  openWriter,
  pragmaValue,
  syncWal,
} from "./connection.ts";
import { isDiskFull, toBackendError } from "./failures.ts";
import { BulkLoadSyncer } from "./filling.ts";
import { GenerationReader } from "./generation-buffer.ts";
import { KeyCollector } from "./known-keys.ts";
import { LogPrefetchReader, type PrefetchResult } from "./read-ahead.ts";
import { type SealOccasion, SealWriter } from "./seal.ts";
import { prepareStateUpdate, readState, type State, values } from "./state.ts";

export interface WriterOptions extends ConnectionOptions {
  /** The -wal file is brought home when it is longer than this. */
  readonly walBytesMax: number;
  /** Keys of an import that are gathered before they are written. */
  readonly importKeysMax?: number;
}

export interface Sizes {
  readonly totalBytes: number;
  readonly inUseBytes: number;
}

/**
 * A -wal file shorter than this stays as it is: a start reads it in no time, while to bring it home writes all of its pages
 * again and syncs two files. Who writes a key now and then would pay that for each of them.
 */
const restWalBytesMin = 1024 * 1024;

export class SqliteWriter {
  readonly file: string;
  readonly #options: WriterOptions;
  readonly #db: SqliteDatabase;
  readonly #generations: GenerationWriter;
  readonly #seal: SealWriter;
  readonly #compactor: Compactor;
  readonly #keys: KeyCollector;
  readonly #toucher: LogPrefetchReader;
  readonly #updateState: SqliteStatement;
  readonly #begin: SqliteStatement;
  readonly #commit: SqliteStatement;
  readonly #checkpoint: SqliteStatement<{ busy: number }>;
  readonly #pageCount: SqliteStatement<{ page_count: number }>;
  readonly #freeCount: SqliteStatement<{ freelist_count: number }>;
  readonly #pageSize: number;
  #filling: BulkLoadSyncer | undefined;
  #state: State;
  #durable: State;
  /** The generation that failed. Until it is written no other is, for they have to follow each other. */
  #refused: { readonly appliedIndex: number; readonly error: unknown } | undefined;
  /** Why nothing more is written, if so. */
  #broken: Error | undefined;

  constructor(driver: SqliteDriver, file: string, options: WriterOptions) {
    this.file = file;
    this.#options = options;
    let db: SqliteDatabase | undefined;
    try {
      db = openWriter(driver, file, options);
      this.#db = db;
      this.#state = readState(db, file);
      this.#durable = this.#state;
      this.#keys = new KeyCollector(db, file);
      this.#seal = new SealWriter(db, file, this.#state);
      this.#generations = new GenerationWriter(db, file, this.#keys, this.#seal, options.importKeysMax);
      this.#compactor = new Compactor(db, file);
      this.#toucher = new LogPrefetchReader(db);
      this.#updateState = prepareStateUpdate(db);
      this.#begin = db.prepare("BEGIN IMMEDIATE");
      this.#commit = db.prepare("COMMIT");
      this.#checkpoint = db.prepare("PRAGMA wal_checkpoint(TRUNCATE)");
      this.#pageCount = db.prepare("PRAGMA page_count");
      this.#freeCount = db.prepare("PRAGMA freelist_count");
      this.#pageSize = Number(pragmaValue(db, "page_size"));
      if (options.isFilling) this.#filling = new BulkLoadSyncer(file, options.sync);
    } catch (error) {
      db?.close();
      throw toBackendError(error, file);
    }
  }

  get state(): State {
    return this.#state;
  }

  /** What survives a loss of power. */
  get durable(): State {
    return this.#durable;
  }

  write(buffer: ArrayBuffer): void {
    const generation = new GenerationReader(buffer);
    const { appliedIndex } = generation;
    if (this.#refused !== undefined && this.#refused.appliedIndex !== appliedIndex) throw this.#refused.error;
    this.#refused = undefined;
    try {
      this.#transaction(() => {
        return this.#generations.apply(generation, this.#state, () => this.#filling?.syncAndPause());
      });
    } catch (error) {
      this.#refused = { appliedIndex, error };
      throw error;
    }
  }

  /** A slice of compaction. Returns how many versions it removed, and whether all is done. */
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

  /** Begins to collect the keys of the file in a filter. */
  beginKeys(memory: SharedArrayBuffer): void {
    this.#keys.begin(memory);
  }

  /** Goes on with it for about `budgetMs`. Throws a BackendCorruptError, and writing can go on. */
  collectKeys(budgetMs: number): { readonly looked: number; readonly done: boolean } {
    return this.#keys.slice(budgetMs);
  }

  /** Has the rows of the log after `seq` read from the disk, some at a time. Undefined if there are no more after these. */
  touch(seq: number, withValues: boolean): PrefetchResult | undefined {
    return this.#toucher.touch(seq, withValues);
  }

  /**
   * Moves pages from the end of the file into free ones for about `budgetMs`. True when no free page is left. Needs
   * room in the -wal file for what it moves: if the disk is full it throws a BackendIoError, and nothing has changed.
   */
  vacuum(budgetMs: number): boolean {
    const start = performance.now();
    let pages = 16;
    while (performance.now() - start < budgetMs) {
      if (this.#freePages() === 0) return true;
      // The -wal file starts with a seal, which names the database file that it applies to.
      if (this.#walBytes() === 0) this.#transaction(() => this.#state);
      const before = performance.now();
      this.#movePages(pages);
      if (performance.now() - before < budgetMs / 4) pages *= 2;
    }
    return this.#freePages() === 0;
  }

  /** True when the -wal file is longer than it should be. */
  get needsCheckpoint(): boolean {
    return this.#walBytes() > this.#options.walBytesMax;
  }

  /** Brings the -wal file home: into the database, with both synced, and cuts it to nothing. */
  checkpoint(): void {
    if (this.#walBytes() > 0) this.#sealAndCheckpoint("checkpoint");
  }

  #sealAndCheckpoint(occasion: SealOccasion): void {
    if (this.#broken || !hasSpaceForCheckpoint(this.#db, this.file)) return;
    this.#guard(() => {
      this.#announceCheckpoint(occasion);
      try {
        const [row] = this.#checkpoint.all();
        // Busy only if a reader of another process holds it up; the next checkpoint will do it.
        if (row?.busy === 0) this.#durable = this.#state;
      } catch (error) {
        // The database had no room to grow. The -wal file has everything still, for the next checkpoint.
        if (!isDiskFull(error)) throw error;
      }
    });
  }

  /** Brings to the disk what was written, so that it does not become much, unless nobody waits for the disk. */
  syncSome(): void {
    if (this.#filling === undefined) this.sync();
    else this.#guard(() => this.#filling?.syncAndPause());
  }

  /** Makes what was written durable. */
  sync(): void {
    this.#throwIfBroken();
    this.#endFilling();
    if (this.#durable === this.#state) return;
    if (this.#options.sync) {
      this.#guard(() => syncWal(this.file));
    }
    this.#durable = this.#state;
  }

  sizes(): Sizes {
    const pages = this.#pageCount.get()!.page_count;
    return {
      totalBytes: pages * this.#pageSize,
      inUseBytes: (pages - this.#freePages()) * this.#pageSize,
    };
  }

  /** For when there is nothing to do: a -wal file of some length is brought home, and memory that is not needed given back. */
  rest(): void {
    if (this.#walBytes() >= restWalBytesMin) this.checkpoint();
    this.#db.exec("PRAGMA shrink_memory");
  }

  /** The last connection to close also removes the -wal file. */
  close(): void {
    try {
      this.checkpoint();
      if (!this.#seal.isClosed && this.#walBytes() === 0) this.#sealAndCheckpoint("close");
    } finally {
      this.#filling?.close();
      this.#db.close();
    }
  }

  /** Nothing is written from now on; whoever tries gets `error`. */
  giveUp(error: unknown): void {
    this.#broken ??= toBackendError(error, this.file);
  }

  /** Without this, the start after a crash during the checkpoint would take the modified file for a copy and check all of it. */
  #announceCheckpoint(occasion: SealOccasion): void {
    try {
      this.#seal.write(this.#state, occasion);
    } catch (error) {
      if (!isDiskFull(error)) throw error;
    }
  }

  /** The store is whole: from now on it is like any other. */
  #endFilling(): void {
    const filling = this.#filling;
    if (filling === undefined) return;
    this.#guard(() => {
      filling.sync();
      enableWal(this.#db, this.file, this.#options.sync);
      // The header says now how the file is written to.
      filling.sync();
      filling.close();
    });
    this.#filling = undefined;
    this.#durable = this.#state;
  }

  #movePages(pages: number): void {
    this.#throwIfBroken();
    try {
      this.#db.exec(`PRAGMA incremental_vacuum(${pages})`);
    } catch (error) {
      // SQLite has rolled the statement back, and it held nothing of what was acknowledged: writing can go on.
      if (this.#canContinueAfter(error)) throw toBackendError(error, this.file);
      this.giveUp(error);
      throw this.#broken;
    }
  }

  #freePages(): number {
    return this.#freeCount.get()!.freelist_count;
  }

  #walBytes(): number {
    return statSync(`${this.file}-wal`, { throwIfNoEntry: false })?.size ?? 0;
  }

  #transaction(change: () => State): void {
    this.#throwIfBroken();
    // The database file must stop claiming to be closed before a checkpoint changes any other page of it.
    if (this.#seal.isClosed) this.#sealAndCheckpoint("checkpoint");
    try {
      this.#begin.run();
      const next = change();
      this.#updateState.run(...values(next));
      this.#seal.write(next);
      this.#commit.run();
      this.#seal.commit();
      this.#state = next;
    } catch (error) {
      this.#rollBack();
      if (!this.#canContinueAfter(error) || !this.#canRepeat) {
        this.giveUp(error);
        throw this.#broken;
      }
      this.#compactor.resetRound();
      // Old versions of the same pages may be what takes the room.
      if (isDiskFull(error)) this.checkpoint();
      throw toBackendError(error, this.file);
    }
  }

  /** After a full disk or a corrupt row, the rollback leaves the database as it was. Other transactions may still succeed. */
  #canContinueAfter(error: unknown): boolean {
    return isDiskFull(error) || toBackendError(error, this.file) instanceof BackendCorruptError;
  }

  /** Whether a transaction that was taken back can be done again: what is filled has no journal, and an import keeps in
   * memory what it has written. */
  get #canRepeat(): boolean {
    return this.#filling === undefined && !this.#generations.isImporting;
  }

  #rollBack(): void {
    this.#seal.rollBack();
    try {
      this.#db.exec("ROLLBACK");
    } catch {
      // SQLite has rolled back by itself, as it may when the disk is full.
    }
  }

  /** Whatever fails here has lost the order of the generations, or the disk: nothing may be written after it. */
  #guard(action: () => void): void {
    try {
      action();
    } catch (error) {
      this.giveUp(error);
      this.#rollBack();
      throw this.#broken;
    }
  }

  #throwIfBroken(): void {
    if (this.#broken) throw this.#broken;
  }
}
