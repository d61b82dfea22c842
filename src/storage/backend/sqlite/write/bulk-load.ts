/**
 * Syncs a bulk load, which writes directly to the database file without a WAL. Each batch is synced, because
 * a Raft WAL on the same disk would queue behind one large sync at the end.
 */

import { closeSync, fstatSync, openSync } from "node:fs";
import { syncDataBlocking } from "../../../../lib/runtime/disk/drive-cache.ts";
import { DirtyPages, type WriteBack } from "../../../../lib/runtime/disk/write-back.ts";

export interface BulkLoadOptions {
  /** If false, nothing is synced. */
  readonly sync: boolean;
  readonly writeBack?: WriteBack | undefined;
}

export class BulkLoadSyncer {
  readonly #descriptor: number | undefined;
  readonly #syncValues: () => void;
  readonly #writeBack: WriteBack | undefined;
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

  /** Blocks the thread, so do not call it on the main thread. */
  sync(): void {
    this.#writePages();
    this.#syncValues();
    if (this.#descriptor !== undefined) syncDataBlocking(this.#descriptor);
  }

  close(): void {
    if (this.#descriptor !== undefined) closeSync(this.#descriptor);
  }

  /** Writes back the new pages. Older ones that the batch has changed are left to the sync. */
  #writePages(): void {
    if (this.#descriptor === undefined) return;

    const { size } = fstatSync(this.#descriptor);
    this.#writeBack?.write(this.#descriptor, new DirtyPages().add(this.#writtenBytes, size));
    this.#writtenBytes = size;
  }
}
