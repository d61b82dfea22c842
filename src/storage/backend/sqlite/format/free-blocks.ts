/**
 * Allocates the blocks of the value file. The free list is a bucket of `meta`, so it has checksums, is
 * covered by the seal, commits and rolls back with the rows that use the blocks, and is not loaded at
 * startup.
 *
 * Each free extent is a row whose key is its end and whose value is its start. Free extents are never
 * adjacent. The row with the empty key holds the `BlockTotals`. Numbers are six bytes, big-endian.
 */

import { noBytes } from "../../../../lib/bytes.ts";
import type { SqliteDatabase, SqliteStatement } from "../../../../runtime/sqlite/sqlite.ts";
import { BackendCorruptError } from "../../errors.ts";
import { metaRowChecksum } from "./checksums.ts";
import type { MetaWriter } from "./meta-writer.ts";
import type { MetaRow } from "./schema.ts";
import type { Extent } from "./value-file.ts";
import { verifyMeta } from "./verify-row.ts";

/** Not one of etcd's buckets: it is never hashed, exported or sent to peers. */
export const blocksBucket = "sqlite-blocks";

export interface BlockTotals {
  /** All blocks from this one on are free, and are not in the free list. */
  readonly end: number;
  /** The number of blocks in the free list. */
  readonly free: number;
}

const numberBytes = 6;
const selectSql =
  "SELECT key, value, row_check FROM meta WHERE bucket = +? AND key >= +? ORDER BY key LIMIT +?";
/** Free extents fetched per query. */
const batchRows = 16;
/** An extent of this many blocks (64 KiB) is always reused. */
const longExtentBlocks = 128;
/** Short extents are reused only while at least this fraction of the file is free. */
const gapFractionMax = 0.2;

function encode(...numbers: number[]): Uint8Array {
  const bytes = Buffer.allocUnsafe(numbers.length * numberBytes);
  for (let i = 0; i < numbers.length; i++) bytes.writeUIntBE(numbers[i]!, i * numberBytes, numberBytes);
  return bytes;
}

function decode(bytes: Uint8Array, index = 0): number {
  let number = 0;
  for (let i = 0; i < numberBytes; i++) number = number * 256 + bytes[index * numberBytes + i]!;
  return number;
}

function extentOf(row: MetaRow, file: string): Extent {
  verifyMeta(row, blocksBucket, file);
  return { start: decode(row.value), end: decode(row.key) };
}

/**
 * Every database has the row, so that its loss is detected. Otherwise blocks that are in use would be
 * allocated again.
 */
export function insertBlockTotals(db: SqliteDatabase): void {
  const value = encode(0, 0);
  const checksum = metaRowChecksum(blocksBucket, noBytes, value);
  db.prepare("INSERT INTO meta VALUES (?, ?, ?, ?)").run(blocksBucket, noBytes, value, checksum);
}

/** @throws BackendCorruptError if the row is missing or fails its checksum. */
export function readBlockTotals(db: SqliteDatabase, file: string): BlockTotals {
  const row = db.prepare<MetaRow>(selectSql).get(blocksBucket, noBytes, 1);
  if (row) verifyMeta(row, blocksBucket, file);
  if (row?.key.length === 0) return { end: decode(row.value), free: decode(row.value, 1) };
  throw new BackendCorruptError(file, `bucket ${blocksBucket}`, "the size of the value file is missing");
}

/** Returns the entire free list. */
export function readFreeExtents(db: SqliteDatabase, file: string): Extent[] {
  const rows = db.prepare<MetaRow>(selectSql).all(blocksBucket, encode(0), -1);
  return rows.map((row) => extentOf(row, file));
}

/** Sorts extents and joins the adjacent ones. */
export function joinExtents(extents: readonly Extent[]): Extent[] {
  const joined: Extent[] = [];
  for (const extent of extents.toSorted((a, b) => a.start - b.start)) {
    if (joined.at(-1)?.end === extent.start) joined.push({ start: joined.pop()!.start, end: extent.end });
    else joined.push(extent);
  }
  return joined;
}

/** Changes the free list inside the caller's transaction. */
export class FreeBlocks {
  readonly #file: string;
  readonly #meta: MetaWriter;
  readonly #select: SqliteStatement<MetaRow>;
  #committed: BlockTotals;
  #pending: BlockTotals;
  /** The block after the last one that was reused. */
  #position = 0;

  constructor(db: SqliteDatabase, file: string, meta: MetaWriter) {
    this.#file = file;
    this.#meta = meta;
    this.#select = db.prepare(selectSql);
    this.#committed = readBlockTotals(db, file);
    this.#pending = this.#committed;
  }

  get totals(): BlockTotals {
    return this.#pending;
  }

  /**
   * Allocates `count` blocks, from where the last call stopped and around the file, so that each region has
   * had the longest time to collect adjacent free blocks. With `mayLeaveGaps`, it extends the file instead of
   * splitting values over short extents, until `gapFractionMax` of the file is free.
   */
  take(count: number, mayLeaveGaps: boolean): Extent[] {
    const { end } = this.totals;
    let { free } = this.totals;
    const taken: Extent[] = [];
    let missing = count;
    for (let next: Extent[] = []; missing > 0 && free > 0;) {
      if (next.length === 0) next = this.#nextExtents();
      const extent = next.shift()!;
      const blocks = Math.min(extent.end - extent.start, missing);
      const isShort = blocks < Math.min(missing, longExtentBlocks);
      if (mayLeaveGaps && isShort && free < gapFractionMax * end) break;
      this.#position = extent.start + blocks;
      taken.push({ start: extent.start, end: this.#position });
      this.#setStart(extent.end, this.#position < extent.end ? this.#position : undefined);
      missing -= blocks;
      free -= blocks;
    }
    if (missing > 0) taken.push({ start: end, end: end + missing });
    this.#setTotals({ end: end + missing, free });
    return taken;
  }

  /** Makes the next `take` start with the lowest free block. */
  rewind(): void {
    this.#position = 0;
  }

  /** Frees `extents` and merges them with their free neighbors. */
  release(extents: readonly Extent[]): void {
    let { end: fileEnd, free } = this.totals;
    for (let { start, end } of joinExtents(extents)) {
      free += end - start;
      const neighbors = this.#extentsFrom(start, 2);
      const before = neighbors[0]?.end === start ? neighbors.shift() : undefined;
      const after = neighbors[0];
      if (end > (after?.start ?? fileEnd)) throw this.#corrupt(`block ${end - 1} is already free`);
      if (before !== undefined) {
        this.#setStart(before.end, undefined);
        start = before.start;
      }
      if (after?.start === end) end = after.end;
      if (end < fileEnd) {
        this.#setStart(end, start);
      } else {
        free -= end - start;
        fileEnd = start;
      }
    }
    this.#setTotals({ end: fileEnd, free });
  }

  commit(): void {
    this.#committed = this.#pending;
  }

  rollBack(): void {
    this.#pending = this.#committed;
  }

  /** Returns the free extents after `#position`, or else the first ones of the file. */
  #nextExtents(): Extent[] {
    const after = this.#extentsFrom(this.#position + 1, batchRows);
    const extents = after.length > 0 ? after : this.#extentsFrom(0, batchRows);
    if (extents.length === 0) throw this.#corrupt("free blocks are missing");
    return extents;
  }

  /** Returns the first free extents that end at or after `block`. */
  #extentsFrom(block: number, limit: number): Extent[] {
    return this.#select.all(blocksBucket, encode(block), limit).map((row) => extentOf(row, this.#file));
  }

  /** Stores the free extent that ends at `end`, or deletes it if `start` is undefined. */
  #setStart(end: number, start: number | undefined): void {
    this.#meta.set(blocksBucket, encode(end), start === undefined ? undefined : encode(start));
  }

  #setTotals(totals: BlockTotals): void {
    this.#meta.set(blocksBucket, noBytes, encode(totals.end, totals.free));
    this.#pending = totals;
  }

  #corrupt(what: string): BackendCorruptError {
    return new BackendCorruptError(this.#file, `bucket ${blocksBucket}`, what);
  }
}
