/**
 * Measures and erases the unused bytes inside the B-tree pages of `store.db`. SQL can do neither: `dbstat`
 * reads every page, and `secure_delete` misses the copies of rows that SQLite leaves behind when it
 * rebalances pages.
 *
 * Only the writer thread changes the file, so its pages are stable during a call. They are current after a
 * checkpoint.
 * @see https://sqlite.org/fileformat2.html, "B-tree Pages" and "Pointer Map or Ptrmap Pages"
 */

import { closeSync, constants, fstatSync, openSync, readSync, writeSync } from "node:fs";
import { alignedMemory } from "../../../../runtime/disk/aligned-memory.ts";
import { flushDriveCacheBlocking, syncDataBlocking } from "../../../../runtime/disk/drive-cache.ts";
import { DirtyPages, type WriteBack } from "../../../../runtime/disk/write-back.ts";
import { BackendCorruptError } from "../../errors.ts";
import { toValueFileError } from "../format/value-file.ts";

/** The pointer map's types of B-tree pages. */
const rootPage = 1;
const childPage = 5;
/** An entry of the pointer map has a type of one byte, and the number of the parent page. */
const mapEntryBytes = 5;
/** The size of a page's header, by the page's first byte: interior and leaf pages of indexes and tables. */
const headerBytesOf: Readonly<Record<number, number>> = { 2: 12, 5: 12, 10: 8, 13: 8 };
/** The page at this offset is never used. */
const lockOffset = 2 ** 30;
/** The pages read for an estimate. Its standard error is at most 2% of the file. */
const samplePages = 256;
/** Repacking fills pages to about `repackedFill`. Pages above `denseFill` occur without any deletion. */
const repackedFill = 0.92;
const denseFill = 0.75;

interface Page {
  readonly cells: number;
  /** The unused byte ranges, [start, end). */
  readonly gaps: readonly (readonly [start: number, end: number])[];
}

export class PageFile {
  readonly #file: string;
  readonly #descriptor: number;
  readonly #writeBack: WriteBack | undefined;
  /** The page that was read last. */
  readonly #bytes: Buffer;
  readonly #zeros: Buffer;
  /** A descriptor and a buffer for direct I/O, created on first use. */
  #direct: number | undefined;
  #memory: Uint8Array | undefined;

  constructor(file: string, pageSize: number, writeBack?: WriteBack) {
    this.#file = file;
    this.#writeBack = writeBack;
    this.#descriptor = openSync(file, "r+");
    this.#bytes = Buffer.alloc(pageSize);
    this.#zeros = Buffer.alloc(pageSize);
  }

  /** The size of the file, which follows the database's page count only at a checkpoint. */
  get fileBytes(): number {
    return fstatSync(this.#descriptor).size;
  }

  /** Makes the file durable, after writing `dirty` in paced chunks. */
  sync(dirty: DirtyPages): void {
    this.#writeBack?.write(this.#descriptor, dirty);
    syncDataBlocking(this.#descriptor);
  }

  /**
   * Completes a sync that SQLite has made of any file on this drive. Apple's build only orders the writes to
   * one drive (F_BARRIERFSYNC), and the Raft WAL may be on another.
   */
  flushDriveCache(): void {
    flushDriveCacheBlocking(this.#descriptor);
  }

  /**
   * Estimates the bytes that repacking would free, from a sample of pages. Unreadable pages count as dense.
   */
  estimateSlack(): number {
    const pageSize = this.#bytes.length;
    const pages = Math.floor(this.fileBytes / pageSize);
    const samples = Math.min(pages, samplePages);
    let slack = 0;
    for (let i = 0; i < samples; i++) {
      // One page from each of `samples` equal parts, at offsets that follow no period of the data.
      const offsetInPart = (i * Math.SQRT2) % 1;
      const number = 1 + Math.floor(((i + offsetInPart) * pages) / samples);
      try {
        const page = this.#read(number, [childPage]);
        if (page === undefined) continue;

        const usedBytes = page.gaps.reduce((bytes, [start, end]) => bytes - (end - start), pageSize);
        // Counted in rows, because a page with two rows of 1,400 bytes is full.
        const cellsThatFit = Math.floor((page.cells * pageSize) / usedBytes);
        const fill = page.cells / cellsThatFit;
        if (fill < denseFill) slack += 1 - fill / repackedFill;
      } catch {
        // Reads of the page's rows report the error.
      }
    }
    return Math.round((slack * pages * pageSize) / samples);
  }

  /**
   * Overwrites the unused bytes of the pages `first` to `last` with zeros. No byte in use changes, so a torn
   * write is harmless. SQLite must not have other copies of these pages, in the -wal file or in the writer's
   * cache.
   * @throws BackendCorruptError if a page is malformed or two reads of it differ; BackendIoError.
   */
  erase(first: number, last: number, sync: boolean): void {
    const bytes = this.#bytes;
    const dirty = new DirtyPages();
    try {
      for (let number = first; number <= last; number++) {
        const gaps = this.#read(number, [rootPage, childPage])?.gaps ?? [];
        const isErased = gaps.every(
          ([start, end]) => bytes.compare(this.#zeros, start, end, start, end) === 0,
        );
        if (isErased) continue;

        const offset = (number - 1) * bytes.length;
        // Writing back a page that was read wrongly would replace the intact one.
        const isConfirmed = this.#readAgain(offset).equals(bytes);
        if (!isConfirmed)
          throw new BackendCorruptError(this.#file, `offset ${offset}`, "two reads of a page differ");

        for (const [start, end] of gaps) bytes.fill(0, start, end);
        writeSync(this.#descriptor, bytes, 0, bytes.length, offset);
        dirty.add(offset, offset + bytes.length);
      }
      if (sync) this.sync(dirty);
    } catch (error) {
      throw error instanceof BackendCorruptError ? error : toValueFileError(error, this.#file);
    }
  }

  /** Call only after SQLite has closed the file, because this releases SQLite's locks. */
  close(): void {
    closeSync(this.#descriptor);
    if (this.#direct !== undefined) closeSync(this.#direct);
  }

  /** Reads a page from the disk, or from the operating system's cache where direct I/O is unavailable. */
  #readAgain(offset: number): Buffer {
    this.#memory ??= alignedMemory(1) ?? new Uint8Array(this.#bytes.length);
    const memory = this.#memory;
    const read = (descriptor: number) =>
      Buffer.from(memory.buffer, 0, readSync(descriptor, memory, 0, this.#bytes.length, offset));
    try {
      this.#direct ??= openSync(this.#file, constants.O_RDONLY | (constants.O_DIRECT ?? 0));
      return read(this.#direct);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "EINVAL") throw error;
      return read(this.#descriptor);
    }
  }

  /** Reads a page if the pointer map lists it with one of `types`. */
  #read(number: number, types: readonly number[]): Page | undefined {
    const type = this.#typeOf(number);
    if (type === undefined || !types.includes(type)) return undefined;

    const bytes = this.#bytes;
    const offset = (number - 1) * bytes.length;
    const count = readSync(this.#descriptor, bytes, 0, bytes.length, offset);
    const page = count === bytes.length ? parsePage(bytes) : undefined;
    if (!page) throw new BackendCorruptError(this.#file, `offset ${offset}`, "a page is malformed");
    return page;
  }

  /** Returns a page's type in the pointer map, or undefined if it has no entry there. Overwrites `#bytes`. */
  #typeOf(number: number): number | undefined {
    const pageSize = this.#bytes.length;
    const isLockPage = (page: number) => (page - 1) * pageSize === lockOffset;

    // Page 2 is the first page of the map. Each one is followed by the pages that it describes.
    const entriesPerMapPage = Math.floor(pageSize / mapEntryBytes);
    let mapPage = number - ((number - 2) % (entriesPerMapPage + 1));
    if (isLockPage(mapPage)) mapPage++;
    if (number <= mapPage || isLockPage(number)) return undefined;

    const entryOffset = (mapPage - 1) * pageSize + mapEntryBytes * (number - mapPage - 1);
    const count = readSync(this.#descriptor, this.#bytes, 0, 1, entryOffset);
    return count === 1 ? this.#bytes[0] : undefined;
  }
}

/** Returns undefined unless the gaps are in order, inside the page, and free of cells. */
function parsePage(bytes: Buffer): Page | undefined {
  const headerBytes = headerBytesOf[bytes[0]!];
  if (headerBytes === undefined) return undefined;

  const cells = bytes.readUInt16BE(3);
  const pointersEnd = headerBytes + 2 * cells;
  // The first gap ends where the cells start. SQLite stores an offset of 65,536 as 0.
  let end = bytes.readUInt16BE(5) || 65536;
  if (end < pointersEnd || end > bytes.length) return undefined;

  const gaps: [number, number][] = [[pointersEnd, end]];
  // Each free block starts with the offset of the next one and its own size.
  for (let block = bytes.readUInt16BE(1); block !== 0; block = bytes.readUInt16BE(block)) {
    if (block < end || block + 4 > bytes.length) return undefined;
    end = block + bytes.readUInt16BE(block + 2);
    if (end < block + 4 || end > bytes.length) return undefined;
    gaps.push([block + 4, end]);
  }

  for (let at = headerBytes; at < pointersEnd; at += 2) {
    const cell = bytes.readUInt16BE(at);
    if (gaps.some(([start, end]) => cell >= start && cell < end)) return undefined;
  }
  return { cells, gaps };
}
