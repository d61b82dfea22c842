/**
 * Keeps a database that is being built from filling its disk. Its size cannot be predicted, because the disk
 * may compress it, so the free space is measured for each batch. SQLite then enforces the limit, and fails a
 * transaction that exceeds it as on a full disk.
 */

import { statSync } from "node:fs";
import type { SqliteDatabase } from "../../../../runtime/sqlite/sqlite.ts";
import { BackendIoError } from "../../errors.ts";
import { availableBytes, pragmaValue } from "../format/connection.ts";

export class SpaceGuard {
  readonly #db: SqliteDatabase;
  readonly #file: string;
  readonly #keptBytes: number;
  readonly #pageSize: number;
  /** The limit that applies without this guard. */
  readonly #pagesMax: number;

  /** @param keptBytes The free disk space to leave. */
  constructor(db: SqliteDatabase, file: string, keptBytes: number) {
    this.#db = db;
    this.#file = file;
    this.#keptBytes = keptBytes;
    this.#pageSize = Number(pragmaValue(db, "page_size"));
    this.#pagesMax = Number(pragmaValue(db, "max_page_count"));
  }

  /**
   * Limits the database to the space that is free now.
   * @param otherBytes What the next batch adds to the value file.
   * @throws BackendIoError with `diskFull` set if that alone does not fit.
   */
  measure(otherBytes = 0): void {
    const freeBytes = availableBytes(this.#file) ?? Number.POSITIVE_INFINITY;
    const spareBytes = freeBytes - this.#keptBytes - otherBytes;
    if (spareBytes < 0) throw new BackendIoError(this.#file, "no space left on the disk", true);

    const pages = Math.floor((statSync(this.#file).size + spareBytes) / this.#pageSize);
    pragmaValue(this.#db, `max_page_count = ${Math.min(pages, this.#pagesMax)}`);
  }

  /** Removes the limit. */
  end(): void {
    pragmaValue(this.#db, `max_page_count = ${this.#pagesMax}`);
  }
}
