/**
 * Locates the cells of a B-tree page, and verifies that every byte of the page has at most one use.
 * @see https://sqlite.org/fileformat2.html, "B-tree Pages"
 */
import { VarintReader } from "./columns.ts";
import { uint16At, uint32At } from "./database-pages.ts";

/** The first byte of a page. A table without rowids is stored as an index. */
const interiorOfIndex = 2;
const interiorOfTable = 5;
const leafFlag = 8;

/** The first page starts with the database's header. */
const databaseHeaderBytes = 100;
/** Offsets in the page's header. */
const firstFreeBlockAt = 1;
const cellCountAt = 3;
const contentAt = 5;
const fragmentedBytesAt = 7;
const rightChildAt = 8;

const pageNumberBytes = 4;
/** The smallest cell or free block. A smaller gap is a fragment. */
const blockBytesMin = 4;

/** One page at a time. The arrays have an entry for each of its cells. */
export class TreePage {
  isLeaf = false;
  cellCount = 0;
  /** In an interior page, the page before each cell, followed by the page after the last one. */
  readonly children: Uint32Array;
  readonly rowids: Float64Array;
  /** The part of the payload that is in this page. Unless that is all, an overflow page's number follows. */
  readonly payloadStarts: Int32Array;
  readonly payloadEnds: Int32Array;
  /** The size of the entire payload. */
  readonly payloadSizes: Float64Array;

  readonly #usableBytes: number;
  readonly #hasRowids: boolean;
  /** A larger payload continues in overflow pages, and then leaves at least `#localBytesMin` here. */
  readonly #localBytesMax: number;
  readonly #localBytesMin: number;
  /** The end of the cell or free block that starts at each offset, or 0. */
  readonly #blockEnds: Int32Array;
  readonly #varints = new VarintReader();

  constructor(usableBytes: number, hasRowids: boolean) {
    const cellsMax = Math.floor(usableBytes / blockBytesMin);
    this.children = new Uint32Array(cellsMax);
    this.rowids = new Float64Array(cellsMax);
    this.payloadStarts = new Int32Array(cellsMax);
    this.payloadEnds = new Int32Array(cellsMax);
    this.payloadSizes = new Float64Array(cellsMax);

    const shareOfPage = (share: number) => Math.floor(((usableBytes - 12) * share) / 255) - 23;
    this.#usableBytes = usableBytes;
    this.#hasRowids = hasRowids;
    this.#localBytesMax = hasRowids ? usableBytes - 35 : shareOfPage(64);
    this.#localBytesMin = shareOfPage(32);
    this.#blockEnds = new Int32Array(usableBytes);
  }

  /** Returns false if the page with this number is malformed, or belongs to another kind of tree. */
  decode(bytes: Uint8Array, page: number): boolean {
    const header = page === 1 ? databaseHeaderBytes : 0;
    const kind = bytes[header]!;
    if ((kind & ~leafFlag) !== (this.#hasRowids ? interiorOfTable : interiorOfIndex)) return false;

    this.isLeaf = (kind & leafFlag) !== 0;
    this.cellCount = uint16At(bytes, header + cellCountAt);
    const pointers = header + rightChildAt + (this.isLeaf ? 0 : pageNumberBytes);
    // SQLite stores an offset of 65,536 as 0.
    const content = uint16At(bytes, header + contentAt) || 65536;
    if (content < pointers + 2 * this.cellCount || content > this.#usableBytes) return false;

    for (let cell = 0; cell < this.cellCount; cell++) {
      const start = uint16At(bytes, pointers + 2 * cell);
      this.#blockEnds[start] = Math.max(this.#decodeCell(bytes, cell, start), start + blockBytesMin);
    }
    if (!this.isLeaf) this.children[this.cellCount] = uint32At(bytes, header + rightChildAt);

    const blocks = this.cellCount + this.#addFreeBlocks(bytes, uint16At(bytes, header + firstFreeBlockAt));
    const isCovered = this.#isCovered(content, blocks, bytes[header + fragmentedBytesAt]!);
    if (!isCovered) this.#blockEnds.fill(0);
    return isCovered;
  }

  /** Returns the end of the cell. */
  #decodeCell(bytes: Uint8Array, cell: number, start: number): number {
    const varints = this.#varints;
    let at = start;
    if (!this.isLeaf) {
      this.children[cell] = uint32At(bytes, at);
      at += pageNumberBytes;
    }

    let size = 0;
    const hasPayload = this.isLeaf || !this.#hasRowids;
    if (hasPayload) {
      size = varints.read(bytes, at);
      at = varints.end;
    }
    if (this.#hasRowids) {
      this.rowids[cell] = varints.read(bytes, at);
      at = varints.end;
    }

    const localBytes = this.#localBytesOf(size);
    this.payloadSizes[cell] = size;
    this.payloadStarts[cell] = at;
    this.payloadEnds[cell] = at + localBytes;
    return at + localBytes + (localBytes < size ? pageNumberBytes : 0);
  }

  #localBytesOf(size: number): number {
    if (size <= this.#localBytesMax) return size;

    const least = this.#localBytesMin;
    const besideFullPages = least + ((size - least) % (this.#usableBytes - pageNumberBytes));
    return besideFullPages <= this.#localBytesMax ? besideFullPages : least;
  }

  /**
   * Each free block starts with the offset of the next one and its own size. Returns their number, or NaN if
   * they are out of order or should have been merged.
   */
  #addFreeBlocks(bytes: Uint8Array, first: number): number {
    let count = 0;
    let startMin = 0;
    for (let start = first; start !== 0; start = uint16At(bytes, start)) {
      const size = uint16At(bytes, start + 2);
      if (start < startMin || size < blockBytesMin) return Number.NaN;

      this.#blockEnds[start] = start + size;
      startMin = start + size + blockBytesMin;
      count++;
    }
    return count;
  }

  /**
   * Steps from block to block, and clears their entries. A block that overlaps another one, or is outside the
   * content area, is not reached.
   */
  #isCovered(content: number, blocks: number, fragmentedBytes: number): boolean {
    const ends = this.#blockEnds;
    let reached = 0;
    let skippedBytes = 0;
    let at = content;
    while (at < ends.length) {
      const end = ends[at]!;
      ends[at] = 0;
      if (end === 0) skippedBytes++;
      else reached++;
      at = end === 0 ? at + 1 : end;
    }
    return at === ends.length && reached === blocks && skippedBytes === fragmentedBytes;
  }
}
