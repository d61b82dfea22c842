/** Reads the current version of a database's pages from its files, without SQLite. */
import { closeSync, constants, fstatSync, openSync, statSync } from "node:fs";
import { alignedMemory, pageBytes } from "../../../../../runtime/disk/aligned-memory.ts";
import type { SqliteDatabase } from "../../../../../runtime/sqlite/sqlite.ts";
import { BackendCorruptError } from "../../../errors.ts";
import { pragmaValue } from "../../format/connection.ts";
import { type BadSectors, isEio } from "./bad-sectors.ts";
import { committedFrames, readFully } from "./committed-frames.ts";

/** Consecutive pages are read together, up to this size. */
const readBytesMax = 256 * 1024;
/** The offset in the database's header of the number of unused bytes at the end of each page. */
const reservedBytesAt = 20;
/** A multiple of the sector size, as direct I/O requires. */
const probeBytes = 4096;

interface PageItem {
  readonly page: number;
}

export const uint16At = (bytes: Uint8Array, at: number): number => (bytes[at]! << 8) | bytes[at + 1]!;

export const uint32At = (bytes: Uint8Array, at: number): number =>
  uint16At(bytes, at) * 0x1_0000 + uint16At(bytes, at + 2);

/**
 * The two files of a database, of which the -wal file may be missing. They must stay open for as long as any
 * connection: closing the database file releases SQLite's locks.
 */
export class DatabaseFiles {
  readonly file: string;
  /** Without it, the first failed read of a page throws. */
  readonly badSectors: BadSectors | undefined;
  #database: number | undefined;
  #wal: number | undefined;
  #direct: number | undefined;
  #directMemory: Uint8Array | undefined;

  constructor(file: string, badSectors?: BadSectors) {
    this.file = file;
    this.badSectors = badSectors;
  }

  get database(): number {
    this.#database ??= openSync(this.file, "r");
    return this.#database;
  }

  get wal(): number | undefined {
    const path = `${this.file}-wal`;
    const mustOpen = this.#wal === undefined && statSync(path, { throwIfNoEntry: false }) !== undefined;
    if (mustOpen) this.#wal = openSync(path, "r");
    return this.#wal;
  }

  /**
   * Reads whole pages. The kernel fails a buffered read if any sector of the same folio fails, which can be
   * hundreds of pages, so a check with `badSectors` bypasses the page cache. Frames of the -wal file are not
   * aligned for that.
   * @see readFully
   */
  read(descriptor: number, into: Uint8Array, offset: number): number {
    const isDirect = this.badSectors !== undefined && descriptor === this.#database;
    return isDirect ? this.#readDirect(into, offset) : readFully(descriptor, into, offset);
  }

  /**
   * Reads the start of the database, without the page cache where direct I/O is available.
   * @throws A `node:fs` error. EIO shows that the disk has failed as a whole, or SQLite could not open it.
   */
  probe(): void {
    this.#readDirect(new Uint8Array(probeBytes), 0);
  }

  /** Falls back to a buffered read. `into` has at most `readBytesMax`. */
  #readDirect(into: Uint8Array, offset: number): number {
    this.#directMemory ??= alignedMemory(readBytesMax / pageBytes) ?? new Uint8Array(readBytesMax);
    const aligned = this.#directMemory.subarray(0, into.length);
    try {
      this.#direct ??= openSync(this.file, constants.O_RDONLY | (constants.O_DIRECT ?? 0));
      const count = readFully(this.#direct, aligned, offset);
      into.set(aligned.subarray(0, count));
      return count;
    } catch (error) {
      if (isEio(error)) throw error;
      return readFully(this.database, into, offset);
    }
  }

  close(): void {
    if (this.#direct !== undefined) closeSync(this.#direct);
    if (this.#database !== undefined) closeSync(this.#database);
    if (this.#wal !== undefined) closeSync(this.#wal);
  }
}

/**
 * Pages are numbered from 1. Nothing may write to the database meanwhile. Reads throw a `node:fs` error, or
 * BackendCorruptError if the file ends before the page. A page in `files.badSectors` reads as zeros.
 */
export class DatabasePages {
  readonly count: number;
  /** The pages in the database file, which follows `count` only at a checkpoint. */
  readonly countInFile: number;
  readonly pageSize: number;
  /** The bytes at the start of each page that SQLite uses. */
  readonly usableBytes: number;
  /** How many pages have been read so far, including repeated reads. */
  readCount = 0;
  readonly #files: DatabaseFiles;
  readonly #onRead: () => void;
  /** The offsets of the pages whose current version is in the -wal file. */
  readonly #walOffsets: ReadonlyMap<number, number>;

  /** `db` is a connection to the same database. `onRead` precedes each read, and its errors propagate. */
  constructor(files: DatabaseFiles, db: SqliteDatabase, onRead: () => void = () => {}) {
    this.#files = files;
    this.#onRead = onRead;
    this.count = Number(pragmaValue(db, "page_count"));
    this.pageSize = Number(pragmaValue(db, "page_size"));
    this.countInFile = Math.floor(fstatSync(files.database).size / this.pageSize);

    const { wal } = files;
    this.#walOffsets = wal === undefined ? new Map() : committedFrames(wal, this.pageSize);
    this.usableBytes = this.pageSize - this.read(1)[reservedBytesAt]!;
  }

  read(page: number): Uint8Array {
    const bytes = new Uint8Array(this.pageSize);
    this.#readRun(page, bytes);
    return bytes;
  }

  /** Whether `page` has read as zeros, because the disk has failed its read. */
  isBadSector(page: number): boolean {
    return this.#files.badSectors?.hasAny(page, 1) ?? false;
  }

  /**
   * Reads the page of each item, in one sweep over the file. `items` must be sorted by page. `bytes` is valid
   * only during the call of `visit`.
   */
  readEach<T extends PageItem>(items: readonly T[], visit: (item: T, bytes: Uint8Array) => void): void {
    if (items.length === 0) return;

    const { pageSize } = this;
    const buffer = new Uint8Array(Math.min(readBytesMax, items.length * pageSize));
    const starts = this.#runStarts(items, buffer.length / pageSize);

    // A forward sweep makes the kernel read ahead, also the pages in between. For a table that has only a
    // few of them, that would read the entire file once more.
    const spannedPages = items.at(-1)!.page - items[0]!.page;
    const isSparse = 2 * items.length < spannedPages;

    const runCount = starts.length - 1;
    for (let step = 0; step < runCount; step++) {
      const index = isSparse ? runCount - 1 - step : step;
      const run = items.slice(starts[index], starts[index + 1]);
      this.#readRun(run[0]!.page, buffer.subarray(0, run.length * pageSize));
      for (const [at, item] of run.entries())
        visit(item, buffer.subarray(at * pageSize, (at + 1) * pageSize));
    }
  }

  /** Divides `items` into runs of adjacent pages. Returns the index at which each starts, and the end. */
  #runStarts(items: readonly PageItem[], pagesMax: number): number[] {
    const starts = [0];
    for (let i = 1; i < items.length; i++) {
      const isFull = i - starts.at(-1)! === pagesMax;
      if (isFull || !this.#areAdjacent(items[i - 1]!.page, items[i]!.page)) starts.push(i);
    }
    starts.push(items.length);
    return starts;
  }

  #areAdjacent(page: number, next: number): boolean {
    return next === page + 1 && !this.#walOffsets.has(page) && !this.#walOffsets.has(next);
  }

  /** Fills `into` with adjacent pages. */
  #readRun(first: number, into: Uint8Array): void {
    const { badSectors } = this.#files;
    if (badSectors === undefined) this.#readFromDisk(first, into);
    else this.#readAround(badSectors, first, into);
  }

  #readAround(badSectors: BadSectors, first: number, into: Uint8Array): void {
    const { pageSize } = this;
    const count = into.length / pageSize;

    const isKnownToFail = badSectors.hasAny(first, count);
    const filled = isKnownToFail ? undefined : badSectors.timed(() => this.#tryRead(first, into));
    if (filled !== undefined) return;

    if (count === 1) {
      if (!isKnownToFail) badSectors.add(first);
      into.fill(0);
      return;
    }

    for (let at = 0; at < count; at++)
      this.#readAround(badSectors, first + at, into.subarray(at * pageSize, (at + 1) * pageSize));
  }

  /** Returns `into`, or undefined if the read fails with EIO although the disk is working. */
  #tryRead(first: number, into: Uint8Array): Uint8Array | undefined {
    try {
      this.#readFromDisk(first, into);
      return into;
    } catch (error) {
      if (!isEio(error)) throw error;
      this.#files.probe();
      return undefined;
    }
  }

  #readFromDisk(first: number, into: Uint8Array): void {
    this.#onRead();

    const { file, database } = this.#files;
    const walOffset = this.#walOffsets.get(first);
    const descriptor = walOffset === undefined ? database : this.#files.wal!;
    const offset = walOffset ?? (first - 1) * this.pageSize;

    const count = this.#files.read(descriptor, into, offset);
    if (count < into.length) {
      const page = first + Math.floor(count / this.pageSize);
      throw new BackendCorruptError(file, `page ${page}`, "the file is truncated");
    }
    this.readCount += into.length / this.pageSize;
  }
}
