/**
 * Paces the fsyncs of a bulk load, which writes directly to the database file without a WAL. Data is
 * synced in chunks with pauses in between, because a Raft WAL on the same disk is synced for every response
 * and would queue behind it.
 */

import { closeSync, openSync } from "node:fs";
import { syncDataBlocking } from "../../../lib/runtime/drive-cache.ts";

/** The pause after an fsync, as a multiple of that fsync's duration. */
const pauseFactor = 2;
const pauseMsMax = 100;

export class BulkLoadSyncer {
  readonly #descriptor: number | undefined;
  readonly #syncValues: () => void;
  readonly #sleeper = new Int32Array(new SharedArrayBuffer(4));

  /**
   * If `sync` is false, nothing is synced. The descriptor stays open until SQLite has closed the file,
   * because closing it would release SQLite's locks.
   */
  constructor(file: string, sync: boolean, syncValues: () => void) {
    this.#syncValues = syncValues;
    this.#descriptor = sync ? openSync(file, "r+") : undefined;
  }

  /** Syncs and then sleeps, blocking the thread. Do not call on the main thread. */
  syncAndPause(): void {
    const startMs = performance.now();
    this.sync();
    if (this.#descriptor === undefined) return;
    const pauseMs = Math.min((performance.now() - startMs) * pauseFactor, pauseMsMax);
    Atomics.wait(this.#sleeper, 0, 0, pauseMs);
  }

  sync(): void {
    this.#syncValues();
    if (this.#descriptor !== undefined) syncDataBlocking(this.#descriptor);
  }

  close(): void {
    if (this.#descriptor !== undefined) closeSync(this.#descriptor);
  }
}
