/**
 * Paces the fsyncs of a bulk load, which writes directly to the database file without a WAL. Data is
 * synced in chunks with pauses in between, because a Raft WAL on the same disk is synced for every response
 * and would queue behind it.
 */

import { closeSync, fstatSync, openSync } from "node:fs";
import { syncDataBlocking } from "../../../lib/runtime/disk/drive-cache.ts";
import type { WriteBack } from "../../../lib/runtime/disk/write-back.ts";

export interface BulkLoadOptions {
  /** If false, nothing is synced. */
  readonly sync: boolean;
  readonly writeBack?: WriteBack | undefined;
}

/**
 * The pause after an fsync, as a multiple of that fsync's duration. It is the only one where write-back is
 * unavailable.
 */
const pauseFactor = 2;
const pauseMsMax = 100;

export class BulkLoadSyncer {
  readonly #descriptor: number | undefined;
  readonly #syncValues: () => void;
  readonly #writeBack: WriteBack | undefined;
  readonly #sleeper = new Int32Array(new SharedArrayBuffer(4));
  /** The size of the file at the last write-back. */
  #writtenBytes = 0;

  /**
   * The descriptor stays open until SQLite has closed the file, because closing it would release SQLite's
   * locks.
   */
  constructor(file: string, { sync, writeBack }: BulkLoadOptions, syncValues: () => void) {
    this.#writeBack = writeBack;
    this.#syncValues = syncValues;
    this.#descriptor = sync ? openSync(file, "r+") : undefined;
  }

  /** Syncs and then sleeps, blocking the thread. Do not call on the main thread. */
  syncAndPause(): void {
    this.#writePages();
    const startMs = performance.now();
    this.#syncFiles();
    if (this.#descriptor === undefined) return;
    const pauseMs = Math.min((performance.now() - startMs) * pauseFactor, pauseMsMax);
    Atomics.wait(this.#sleeper, 0, 0, pauseMs);
  }

  sync(): void {
    this.#writePages();
    this.#syncFiles();
  }

  close(): void {
    if (this.#descriptor !== undefined) closeSync(this.#descriptor);
  }

  #writePages(): void {
    if (this.#descriptor === undefined) return;

    const { size } = fstatSync(this.#descriptor);
    this.#writeBack?.write(this.#descriptor, { start: 0, end: size, dirtyBytes: size - this.#writtenBytes });
    this.#writtenBytes = size;
  }

  #syncFiles(): void {
    this.#syncValues();
    if (this.#descriptor !== undefined) syncDataBlocking(this.#descriptor);
  }
}
