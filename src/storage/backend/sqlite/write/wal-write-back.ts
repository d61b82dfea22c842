/**
 * Writes the -wal file, and a checkpoint's pages, to the disk in paced chunks before SQLite syncs them.
 * See "Pacing" in ../../DESIGN.md.
 * Where a file cannot be opened, as in a process without a free descriptor, the syncs write everything at
 * once.
 * @see https://sqlite.org/walformat.html, "The WAL-Index File Format"
 */

import { closeSync, openSync, readSync, writeSync } from "node:fs";
import { claimOf } from "../../../../lib/runtime/disk/dir-claim.ts";
import { DirtyPages, type WriteBack } from "../../../../lib/runtime/disk/write-back.ts";
import type { SqliteDatabase, SqliteDriver } from "../../../../lib/runtime/sqlite/sqlite.ts";

/**
 * Offsets in the -shm file of `mxFrame`, `nPage` and `nBackfill`, which are 32-bit numbers in the host's byte
 * order.
 */
const frameCountOffset = 16;
const pageCountOffset = 20;
const copiedFramesOffset = 96;
/**
 * The first half of each block of the -shm file has the page numbers of consecutive frames. The header takes
 * the first slots of the first block.
 */
const slotsPerBlock = 4096;
const headerSlots = 34;
const walHeaderBytes = 32;
const frameHeaderBytes = 24;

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
  readonly #frameBytes: number;
  readonly #writeBack: WriteBack;
  /** The -shm file, opened on first use. */
  #index: number | undefined;
  /** The frames at the start of the -wal file that are on the disk. */
  #writtenFrames = 0;

  constructor(driver: SqliteDriver, file: string, pageSize: number, writeBack: WriteBack) {
    this.#driver = driver;
    this.#file = file;
    this.#pageSize = pageSize;
    this.#frameBytes = frameHeaderBytes + pageSize;
    this.#writeBack = writeBack;
  }

  /** Whether a checkpoint has too many pages to queue them at once. */
  get isLarge(): boolean {
    return !this.#writeBack.fitsOneChunk(this.#pagesCopiedUpTo(this.#frameCount()).bytes);
  }

  /**
   * Writes back the new frames, unless they are few enough to leave them to the next sync.
   * @throws Error, which counts as a failed sync of the -wal file.
   */
  writeFrames(): void {
    const frames = this.#frameCount();
    // SQLite has started the file over.
    if (frames < this.#writtenFrames) this.#writtenFrames = 0;

    const dirtyBytes = (frames - this.#writtenFrames) * this.#frameBytes;
    if (this.#writeBack.fitsOneChunk(dirtyBytes)) return;

    const end = walHeaderBytes + frames * this.#frameBytes;
    const descriptor = tryOpen(`${this.#file}-wal`);
    if (descriptor === undefined) return;

    try {
      this.#writeBack.write(descriptor, new DirtyPages().add(end - dirtyBytes, end));
    } finally {
      closeSync(descriptor);
    }
    this.#writtenFrames = frames;
  }

  /** Call after a sync of the -wal file. Writing back clean frames would make the disk seem fast. */
  synced(): void {
    this.#writtenFrames = this.#frameCount();
  }

  /** Call after a complete checkpoint. The next transaction starts the -wal file over. */
  reset(): void {
    this.#writtenFrames = 0;
  }

  /**
   * Checkpoints everything before `steps.commit`, so that the checkpoint which follows has only a page or two
   * left.
   *
   * A reader stays behind that commit until the database is synced. SQLite therefore copies the pages without
   * syncing them, and no connection of any process can reset or delete the -wal file meanwhile.
   * Call it only if `isLarge`.
   * @throws DirReplacedError, or the errors of `steps`. The -wal file then still counts as not copied.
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
      this.#syncOrForget(steps, copied);
    } finally {
      reader.close();
    }
  }

  /** Call only after SQLite has closed the database, because this releases SQLite's locks. */
  close(): void {
    if (this.#index !== undefined) closeSync(this.#index);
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
   * After a failed sync, the kernel takes the lost pages for clean, and the next sync succeeds. A later
   * checkpoint, such as the one of a close, would delete their only copy unless it copies them again.
   */
  #syncOrForget(steps: CheckpointSteps, copied: DirtyPages): void {
    try {
      steps.syncDatabase(copied);
    } catch (error) {
      // `isLarge` has opened the file.
      writeSync(this.#index!, new Uint8Array(4), 0, 4, copiedFramesOffset);
      throw error;
    }
  }

  /**
   * Returns what a checkpoint of the first `frames` frames changes in the database. SQLite skips the pages
   * that have a later frame, and those beyond the end of the database.
   */
  #pagesCopiedUpTo(frames: number): DirtyPages {
    const frameCount = this.#frameCount();
    const index = this.#readIndex(0, slotOf(frameCount));
    const numbers = new Set<number>();
    for (let frame = 0; frame < frames; frame++) numbers.add(index[slotOf(frame)]!);
    for (let frame = frames; frame < frameCount; frame++) numbers.delete(index[slotOf(frame)]!);

    const pageCount = this.#readIndex(pageCountOffset, 1)[0]!;
    const pages = new DirtyPages();
    for (const number of numbers) {
      if (number <= pageCount) pages.add((number - 1) * this.#pageSize, number * this.#pageSize);
    }
    return pages;
  }

  #frameCount(): number {
    return this.#readIndex(frameCountOffset, 1)[0]!;
  }

  /** Reads `count` numbers from the -shm file. They are 0 if it cannot be opened. */
  #readIndex(offset: number, count: number): Uint32Array {
    const numbers = new Uint32Array(count);
    this.#index ??= tryOpen(`${this.#file}-shm`);
    if (this.#index !== undefined) readSync(this.#index, numbers, 0, numbers.byteLength, offset);
    return numbers;
  }
}

/** Returns the position of a frame's page number in the -shm file, in 32-bit slots. Frames count from 0. */
function slotOf(frame: number): number {
  const slot = headerSlots + frame;
  return slot + Math.floor(slot / slotsPerBlock) * slotsPerBlock;
}

function tryOpen(path: string): number | undefined {
  try {
    return openSync(path, "r+");
  } catch {
    return undefined;
  }
}
