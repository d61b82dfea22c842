/**
 * Syncs a bulk load, which writes directly to the database file without a WAL. Each batch is synced, because
 * a Raft WAL on the same disk would queue behind one large sync at the end.
 */

import { DirtyPages } from "../../../../runtime/disk/write-back.ts";
import type { PageFile } from "./page-file.ts";
import type { ValueWriter } from "./value-writer.ts";

export class BulkLoadSyncer {
  readonly #pages: PageFile | undefined;
  readonly #values: ValueWriter;
  /** The size of the file at the last sync. */
  #syncedBytes = 0;

  /** @param pages Undefined if fsync is disabled. */
  constructor(pages: PageFile | undefined, values: ValueWriter) {
    this.#pages = pages;
    this.#values = values;
  }

  /** Blocks the thread, so do not call it on the main thread. */
  sync(): void {
    this.#values.sync();
    if (this.#pages === undefined) return;

    // Only the new pages are paced. Older ones that the batch has changed are left to the sync.
    const { fileBytes } = this.#pages;
    this.#pages.sync(new DirtyPages().add(this.#syncedBytes, fileBytes));
    this.#syncedBytes = fileBytes;
  }
}
