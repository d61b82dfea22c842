/**
 * Writes the -wal file, and a checkpoint's pages, to the disk in paced chunks before SQLite syncs them.
 * See "Pacing" in DESIGN.md.
 * Where a file cannot be opened, as in a process without a free descriptor, the syncs write everything at
 * once.
 */

import { claimOf } from "../../../../runtime/disk/dir-claim.ts";
import { DirtyPages, type WriteBack } from "../../../../runtime/disk/write-back.ts";
import type { SqliteDatabase, SqliteDriver } from "../../../../runtime/sqlite/sqlite.ts";
import { WalFrames } from "./wal-frames.ts";

/** The steps of `copyPages` that belong to the writer. */
export interface CheckpointSteps {
  /** Commits a small transaction. */
  commit(): void;
  /** Runs `PRAGMA wal_checkpoint(PASSIVE)`. */
  copy(): void;
  /** Writes back and syncs the database file. */
  syncDatabase(copied: DirtyPages): void;
}

export class WalWriteBack {
  readonly #driver: SqliteDriver;
  readonly #file: string;
  readonly #pageSize: number;
  readonly #frames: WalFrames;
  readonly #writeBack: WriteBack;
  /**
   * The reader of a checkpoint whose sync has not succeeded. The kernel takes lost pages for clean, and
   * SQLite counts them as copied, so the checkpoint of a close would delete their only copy. This reader
   * prevents that, and the next start copies all frames again.
   */
  #keptReader: SqliteDatabase | undefined;
  /** The frames at the start of the -wal file that are on the disk. */
  #writtenFrames = 0;

  constructor(driver: SqliteDriver, file: string, pageSize: number, writeBack: WriteBack) {
    this.#driver = driver;
    this.#file = file;
    this.#pageSize = pageSize;
    this.#frames = new WalFrames(`${file}-wal`, pageSize);
    this.#writeBack = writeBack;
  }

  /**
   * Whether a checkpoint has too many pages to queue them at once, and may use `copyPages`. With a -shm file,
   * another process could keep SQLite's count of copied frames beyond a failed sync.
   */
  get needsPacing(): boolean {
    if (!this.#driver.canBeExclusive) return false;
    return !this.#writeBack.fitsOneChunk(this.#pagesCopiedUpTo(this.#frameCount()).bytes);
  }

  /**
   * Writes back the new frames, unless they are few enough to leave them to the next sync.
   * @throws Error, which counts as a failed sync of the -wal file.
   */
  writeFrames(): void {
    const frames = this.#frameCount();
    const start = this.#frames.offsetOf(this.#writtenFrames);
    const end = this.#frames.offsetOf(frames);
    if (this.#writeBack.fitsOneChunk(end - start)) return;

    this.#writeBack.write(this.#frames.descriptor!, new DirtyPages().add(start, end));
    this.#writtenFrames = frames;
  }

  /** Call after a sync of the -wal file. Writing back clean frames would make the disk seem fast. */
  synced(): void {
    this.#writtenFrames = this.#frameCount();
  }

  /**
   * Checkpoints everything before `steps.commit`, so that the checkpoint which follows has only a page or two
   * left.
   *
   * A reader stays behind that commit until the database is synced. SQLite therefore copies the pages without
   * syncing them, and no connection can reset or delete the -wal file meanwhile.
   * Call it only if `needsPacing`.
   * @throws DirReplacedError, or the errors of `steps`. The -wal file is then kept.
   */
  copyPages(steps: CheckpointSteps): void {
    // Writing the frames may have taken seconds, and a reader creates files beside the database that it
    // opens.
    claimOf(this.#file)?.checkBlocking();
    const reader = this.#startReader();
    if (reader === undefined) {
      steps.commit();
      return;
    }

    try {
      const readerFrames = this.#frameCount();
      steps.commit();
      const copied = this.#pagesCopiedUpTo(readerFrames);
      steps.copy();

      this.#keptReader = reader;
      steps.syncDatabase(copied);
      this.#keptReader = undefined;
    } finally {
      if (reader !== this.#keptReader) reader.close();
    }
  }

  /** Call only after the read-write connection has closed. */
  close(): void {
    this.#keptReader?.close();
    this.#frames.close();
  }

  #startReader(): SqliteDatabase | undefined {
    let reader: SqliteDatabase | undefined;
    try {
      reader = this.#driver.open(this.#file, { readOnly: true });
      reader.exec("PRAGMA busy_timeout = 10000; BEGIN; SELECT count(*) FROM state");
      return reader;
    } catch {
      reader?.close();
      return undefined;
    }
  }

  /**
   * Returns what a checkpoint of the first `frames` frames changes in the database. SQLite skips the pages
   * that have a later frame, and those beyond the end of the database.
   */
  #pagesCopiedUpTo(frames: number): DirtyPages {
    const frameCount = this.#frameCount();
    const { pageNumbers, pageCount } = this.#frames;
    const numbers = new Set(pageNumbers.slice(0, frames));
    for (let frame = frames; frame < frameCount; frame++) numbers.delete(pageNumbers[frame]!);

    const pages = new DirtyPages();
    for (const number of numbers) {
      const isInDatabase = number >= 1 && number <= pageCount;
      if (isInDatabase) pages.add((number - 1) * this.#pageSize, number * this.#pageSize);
    }
    return pages;
  }

  #frameCount(): number {
    const hasStartedOver = this.#frames.update();
    if (hasStartedOver) this.#writtenFrames = 0;
    return this.#frames.pageNumbers.length;
  }
}
