/**
 * Writes the -wal file, and a checkpoint's pages, to the disk in paced chunks before SQLite syncs them.
 * See "Pacing" in ../DESIGN.md.
 * Where a file cannot be opened, as in a process without a free descriptor, the syncs write everything at
 * once.
 * @see https://sqlite.org/walformat.html, "The WAL-Index Header"
 */

import { closeSync, openSync, readSync, writeSync } from "node:fs";
import { claimOf } from "../../../lib/runtime/disk/dir-claim.ts";
import type { WriteBack } from "../../../lib/runtime/disk/write-back.ts";
import type { SqliteDatabase, SqliteDriver } from "../../../lib/runtime/sqlite/sqlite.ts";

/**
 * Offsets in the -shm file of `mxFrame` and `nBackfill`, which are 32-bit numbers in the host's byte order.
 */
const frameCountOffset = 16;
const copiedFramesOffset = 96;
const walHeaderBytes = 32;
const frameHeaderBytes = 24;

/** The steps of `copyPages` that belong to the writer. */
export interface CheckpointSteps {
  /** Commits a small transaction. */
  commit(): void;
  /** Runs `PRAGMA wal_checkpoint(PASSIVE)`. */
  copy(): void;
  /** Writes back and syncs the database file. */
  syncDatabase(): void;
}

export class WalWriteBack {
  readonly #driver: SqliteDriver;
  readonly #file: string;
  readonly #frameBytes: number;
  readonly #writeBack: WriteBack;
  /** The -shm file, opened on first use. */
  #index: number | undefined;
  /** The frames at the start of the -wal file that are on the disk. */
  #writtenFrames = 0;

  constructor(driver: SqliteDriver, file: string, pageSize: number, writeBack: WriteBack) {
    this.#driver = driver;
    this.#file = file;
    this.#frameBytes = frameHeaderBytes + pageSize;
    this.#writeBack = writeBack;
  }

  /** Whether a checkpoint has too many pages to queue them at once. */
  get isLarge(): boolean {
    return !this.#writeBack.fitsOneChunk(this.#frameCount() * this.#frameBytes);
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
      this.#writeBack.write(descriptor, { start: end - dirtyBytes, end, dirtyBytes });
    } finally {
      closeSync(descriptor);
    }
    this.#writtenFrames = frames;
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
      steps.commit();
      steps.copy();
      this.#syncOrForget(steps);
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
  #syncOrForget(steps: CheckpointSteps): void {
    try {
      steps.syncDatabase();
    } catch (error) {
      // `isLarge` has opened the file.
      writeSync(this.#index!, new Uint8Array(4), 0, 4, copiedFramesOffset);
      throw error;
    }
  }

  /** Returns 0 if the -shm file cannot be opened. */
  #frameCount(): number {
    this.#index ??= tryOpen(`${this.#file}-shm`);
    if (this.#index === undefined) return 0;

    const count = new Uint32Array(1);
    readSync(this.#index, count, 0, count.byteLength, frameCountOffset);
    return count[0]!;
  }
}

function tryOpen(path: string): number | undefined {
  try {
    return openSync(path, "r+");
  } catch {
    return undefined;
  }
}
