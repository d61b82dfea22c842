/**
 * The disk space that a member keeps free so that it can delete every key. A deletion is one transaction that adds a tombstone per
 * key: the -wal file takes those and the pages of the index, and then the database takes the tombstones. A member that had used
 * this space for new data could neither store a deletion nor reach the compaction after it.
 */
import type { SqliteDatabase } from "../../../lib/runtime/sqlite.ts";
import { isCorrupt } from "./failures.ts";
import type { MemtableReader } from "./memtable-buffer.ts";

/** Deleting a key takes `copies` times its length plus `rowBytes`. */
const [copies, rowBytes] = [4, 32];
/** Enough for a million keys. */
const headroomBytesMax = 256 * 1024 * 1024;

export class Headroom {
  readonly #db: SqliteDatabase;
  /** The sum over all live keys. Counted only once the disk is nearly full. */
  #keyBytes: number | undefined;

  constructor(db: SqliteDatabase) {
    this.#db = db;
  }

  /** Call after a memtable is committed. */
  written(memtable: MemtableReader): void {
    if (memtable.isImport || memtable.rangeTombstones.length > 0) this.#keyBytes = undefined;
    if (this.#keyBytes === undefined) return;
    for (let row = 0; row < memtable.rowCount; row++) {
      const version = memtable.version(row);
      if (version <= 1) this.#keyBytes += (version === 0 ? -1 : 1) * (memtable.key(row).length + rowBytes);
    }
    // The count may have stopped at the limit.
    if (this.#keyBytes < 0) this.#keyBytes = undefined;
  }

  /** Returns the headroom in bytes, or an upper bound if that is small compared with `freeBytes`. */
  bytes(databaseBytes: number, freeBytes: number): number {
    // The database holds each live key twice.
    const bound = Math.min((copies / 2) * databaseBytes, headroomBytesMax);
    if (this.#keyBytes === undefined && freeBytes > 2 * bound) return bound;
    this.#keyBytes ??= this.#count();
    return Math.min(copies * this.#keyBytes, headroomBytesMax);
  }

  #count(): number {
    const keys = `SELECT key FROM cur LIMIT ${headroomBytesMax / copies / rowBytes}`;
    const sum = `SELECT total(length(key) + ${rowBytes}) AS bytes FROM (${keys})`;
    try {
      return this.#db.prepare<{ bytes: number }>(sum).get()!.bytes;
    } catch (error) {
      if (!isCorrupt(error)) throw error;
      return 0;
    }
  }
}
