/**
 * Writes, frees and moves the values in the value file, inside the caller's transaction. Two rules keep every
 * reference valid after a crash:
 *
 * 1. Blocks are synced before the transaction that refers to them commits (`prepare`).
 * 2. Freed blocks are overwritten or truncated only after the transaction that freed them is durable and no
 *    read predates it (`beforeReuse`).
 */

import { closeSync, constants, ftruncateSync, writeSync } from "node:fs";
import { dirname } from "node:path";
import { crc32c } from "../../../../lib/crc32c.ts";
import { isNoSpaceError } from "../../../../lib/disk.ts";
import { crc32 } from "../../../../runtime/crc32.ts";
import { syncDataBlocking } from "../../../../runtime/disk/drive-cache.ts";
import { fenceAllOnNfs } from "../../../../runtime/disk/nfs-fence.ts";
import { syncDirBlocking } from "../../../../runtime/disk/sync-dir.ts";
import { DirtyPages, type WriteBack } from "../../../../runtime/disk/write-back.ts";
import type { SqliteDatabase, SqliteStatement } from "../../../../runtime/sqlite/sqlite.ts";
import { BackendCorruptError, unlessCorrupt } from "../../errors.ts";
import { lengthOf } from "../format/file-length.ts";
import { FreeBlocks } from "../format/free-blocks.ts";
import type { MetaWriter } from "../format/meta-writer.ts";
import { encodeRecord, type Row } from "../format/record.ts";
import type { LogColumns } from "../format/schema.ts";
import {
  blockBytes,
  blocksOf,
  type Extent,
  formatReference,
  openValueFile,
  referenceOf,
  toValueFileError,
  ValueReader,
  valueFileOf,
} from "../format/value-file.ts";
import { intactLogRow } from "../format/verify-row.ts";
import { suspendAccessTime } from "../page-cache/access-time.ts";

/** Values in consecutive blocks are collected in a buffer of this size and written with one system call. */
const batchBytes = 256 * 1024;
/** Rows of `log` that defragmentation scans between clock checks. */
const scanRows = 200;
/** Defragmentation commits after moving this many blocks (4 MiB), which bounds the duration of the sync. */
const movedBlocksMax = 8192;

export interface ValueWriterOptions {
  /** False disables fsync. */
  readonly sync: boolean;
  readonly writeBack?: WriteBack | undefined;
  /** Must make all committed transactions durable, and wait for the reads that started before them. */
  readonly beforeReuse: () => void;
}

export class ValueWriter {
  /** Whether the file may grow although it has short free extents. */
  mayLeaveGaps = true;
  readonly #path: string;
  readonly #options: ValueWriterOptions;
  readonly #blocks: FreeBlocks;
  readonly #reader: ValueReader;
  readonly #scan: SqliteStatement<LogColumns>;
  readonly #update: SqliteStatement;
  #descriptor: number | undefined;
  #fileBytes: number;
  /** Covers what was written since the last sync. */
  #unsynced: DirtyPages | undefined;
  /** Set from a full disk until the file grows again. Meanwhile, every free block is reused first. */
  #isDiskFull = false;
  /** The blocks from `reserve` that have no value yet, in reverse order of use. */
  #reserved: Extent[] = [];
  /** The blocks that the open transaction frees. */
  #freed: Extent[] = [];
  /** Whether blocks were freed since the last `beforeReuse`. */
  #hasFreed = false;
  #batch: Uint8Array | undefined;
  /** The file offset and length of the bytes in `#batch`. */
  #batchOffset = 0;
  #batchLength = 0;
  /** The rows of `log` up to this seq have no block at or above `#defragmentedLimit`. */
  #defragmentedSeq = 0;
  #defragmentedLimit = 0;

  /** @throws BackendCorruptError if the value file is missing or shorter than the database specifies. */
  constructor(db: SqliteDatabase, file: string, meta: MetaWriter, options: ValueWriterOptions) {
    this.#path = valueFileOf(file);
    this.#options = options;
    this.#blocks = new FreeBlocks(db, file, meta);
    this.#reader = new ValueReader(file);
    this.#scan = db.prepare("SELECT * FROM log WHERE seq > +? ORDER BY seq LIMIT +?");
    this.#update = db.prepare("UPDATE log SET record = ? WHERE seq = +?");
    this.#fileBytes = lengthOf(this.#path) ?? 0;
    if (this.#fileBytes < this.#endBytes) {
      const what = `the file is missing or truncated: expected ${this.#endBytes} bytes`;
      throw new BackendCorruptError(this.#path, `offset ${this.#fileBytes}`, what);
    }
  }

  get fileBytes(): number {
    return this.#fileBytes;
  }

  get inUseBytes(): number {
    return this.#endBytes - this.gapBytes;
  }

  get #endBytes(): number {
    return this.#blocks.totals.end * blockBytes;
  }

  /** Allocates the blocks for the following calls of `store`, which must use all of them. */
  reserve(blocks: number, mayLeaveGaps = this.mayLeaveGaps && !this.#isDiskFull): void {
    if (blocks === 0) return;
    this.#allowReuse();
    this.#reserved = this.#blocks.take(blocks, mayLeaveGaps).reverse();
  }

  /**
   * Writes a value to reserved blocks and returns its reference.
   * @throws BackendIoError, with `diskFull` set if the file could not grow.
   */
  store(value: Uint8Array): Uint8Array {
    const extents = this.#write(value);
    return formatReference({ valueBytes: value.length, crc32: crc32(value), crc32c: crc32c(value), extents });
  }

  /** Frees the blocks of a deleted row. They remain allocated if its reference is corrupt. */
  free(row: Row): void {
    for (const extent of referenceOf(row)?.extents ?? []) this.#freed.push(extent);
  }

  /** The size of the free blocks between the values. */
  get gapBytes(): number {
    return this.#blocks.totals.free * blockBytes;
  }

  /**
   * Moves blocks from the end of the file into free blocks for about `budgetMs`, so that at most `keptBytes`
   * of those remain. Returns true when all rows have been processed. A value that fails its checksum is not
   * moved, because the disk may hold a better copy than it returned.
   */
  defragment(budgetMs: number, keptBytes: number): boolean {
    const startMs = performance.now();
    // There are at least as many free blocks below this one as there are used blocks from it on.
    const limit = Math.floor((this.inUseBytes + keptBytes) / blockBytes);
    if (limit < this.#defragmentedLimit) this.#defragmentedSeq = 0;
    this.#defragmentedLimit = limit;
    this.#blocks.rewind();
    let moved = 0;
    do {
      const rows = this.#scan.all(this.#defragmentedSeq, scanRows);
      for (const columns of rows) {
        if (moved >= movedBlocksMax) return false;
        const row = intactLogRow(columns);
        if (row !== undefined) moved += this.#moveBelow(row, limit);
        this.#defragmentedSeq = columns.seq;
      }
      if (rows.length < scanRows) return true;
    } while (performance.now() - startMs < budgetMs);
    return false;
  }

  /**
   * Releases the free blocks at the end of the file. Call between transactions. Returns false if the file
   * system lacks the space for that, as Btrfs does under a used-up quota. Later values then overwrite them.
   */
  truncate(): boolean {
    if (this.#fileBytes <= this.#endBytes) return true;
    this.#allowReuse();

    try {
      ftruncateSync(this.#open(), this.#endBytes);
    } catch (error) {
      if (isNoSpaceError(error)) return false;
      throw error;
    }
    this.#fileBytes = this.#endBytes;
    return true;
  }

  /** Releases the space that a rolled-back transaction took on a full disk. */
  recoverFromFullDisk(): void {
    this.#isDiskFull = true;
    this.truncate();
  }

  /** Completes the transaction's changes. The caller then calls `sync` and commits. */
  prepare(): void {
    this.#flush();
    if (this.#freed.length === 0) return;
    this.#blocks.release(this.#freed.splice(0));
    this.#hasFreed = true;
  }

  sync(): void {
    const { sync, writeBack } = this.#options;
    if (this.#unsynced !== undefined && sync) {
      writeBack?.write(this.#open(), this.#unsynced);
      syncDataBlocking(this.#open());
    }
    this.#unsynced = undefined;
  }

  commit(): void {
    this.#blocks.commit();
  }

  rollBack(): void {
    this.#blocks.rollBack();
    this.#freed = [];
    this.#batchLength = 0;
    this.#defragmentedSeq = 0;
  }

  close(): void {
    this.#reader.close();
    if (this.#descriptor !== undefined) closeSync(this.#descriptor);
    this.#descriptor = undefined;
  }

  #allowReuse(): void {
    if (this.#hasFreed) this.#options.beforeReuse();
    this.#hasFreed = false;
  }

  /** Moves the blocks of a row that are at or above `limit`, and returns their number. */
  #moveBelow(row: Row, limit: number): number {
    const reference = referenceOf(row);
    if (reference === undefined || reference.extents.every(({ end }) => end <= limit)) return 0;

    const value = unlessCorrupt(() => this.#reader.valueOf(row));
    if (value === undefined) return 0;

    const extents: Extent[] = [];
    let moved = 0;
    // The blocks of the value up to the end of the current extent.
    let blocks = 0;
    for (const { start, end } of reference.extents) {
      blocks += end - start;
      if (start < limit) extents.push({ start, end: Math.min(end, limit) });
      if (end <= limit) continue;

      const source = { start: Math.max(start, limit), end };
      const sourceBlocks = end - source.start;
      const bytes = value.subarray((blocks - sourceBlocks) * blockBytes, blocks * blockBytes);

      this.reserve(sourceBlocks, false);
      for (const extent of this.#write(bytes)) extents.push(extent);
      this.#freed.push(source);
      moved += sourceBlocks;
    }

    const storedValue = formatReference({ ...reference, extents });
    this.#update.run(encodeRecord(row.storedKey(), row, storedValue), row.seq);
    return moved;
  }

  /** Writes `bytes` to the next reserved blocks and returns those. */
  #write(bytes: Uint8Array): Extent[] {
    const extents: Extent[] = [];
    for (let at = 0; at < bytes.length;) {
      const { start, end: reservedEnd } = this.#reserved.pop()!;
      const end = Math.min(reservedEnd, start + blocksOf(bytes.length - at));
      if (end < reservedEnd) this.#reserved.push({ start: end, end: reservedEnd });
      extents.push({ start, end });
      const next = at + (end - start) * blockBytes;
      this.#append(bytes.subarray(at, next), start * blockBytes);
      at = next;
    }
    return extents;
  }

  /** Adds `bytes` to the batch, padded with zeros to complete blocks. */
  #append(bytes: Uint8Array, offset: number): void {
    this.#batch ??= new Uint8Array(batchBytes);
    for (let at = 0; at < bytes.length;) {
      if (this.#batchLength === batchBytes || this.#batchOffset + this.#batchLength !== offset + at)
        this.#flush();
      if (this.#batchLength === 0) this.#batchOffset = offset + at;
      const count = Math.min(bytes.length - at, batchBytes - this.#batchLength);
      const paddedLength = this.#batchLength + blocksOf(count) * blockBytes;
      this.#batch.set(bytes.subarray(at, at + count), this.#batchLength);
      this.#batch.fill(0, this.#batchLength + count, paddedLength);
      this.#batchLength = paddedLength;
      at += count;
    }
  }

  #flush(): void {
    try {
      for (let at = 0; at < this.#batchLength;) {
        const count = writeSync(
          this.#open(),
          this.#batch!,
          at,
          this.#batchLength - at,
          this.#batchOffset + at,
        );
        if (count === 0) throw new Error("write: no progress");
        this.#markUnsynced(this.#batchOffset + at, count);
        at += count;
        if (this.#batchOffset + at <= this.#fileBytes) continue;
        this.#fileBytes = this.#batchOffset + at;
        this.#isDiskFull = false;
      }
    } catch (error) {
      throw toValueFileError(error, this.#path);
    }
    this.#batchLength = 0;
  }

  #markUnsynced(offset: number, bytes: number): void {
    this.#unsynced ??= new DirtyPages();
    this.#unsynced.add(offset, offset + bytes);
  }

  #open(): number {
    if (this.#descriptor === undefined) {
      this.#descriptor = openValueFile(this.#path, constants.O_RDWR | constants.O_CREAT);
      fenceAllOnNfs(this.#path);
      suspendAccessTime(this.#path);
      if (this.#options.sync) syncDirBlocking(dirname(this.#path));
    }
    return this.#descriptor;
  }
}
