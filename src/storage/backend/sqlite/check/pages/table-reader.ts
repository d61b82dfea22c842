/**
 * Reads all rows of a table in the order of the file, and verifies its B-tree on the way. SQLite reads leaves
 * in key order, which takes a random read for each of them.
 *
 * The interior pages are read first. They give each leaf the bounds of its keys, so that the leaves can then
 * be verified in any order.
 */
import { concatBytes, copyOf } from "../../../../../lib/bytes.ts";
import { Columns } from "./columns.ts";
import { type DatabasePages, uint32At } from "./database-pages.ts";
import { type PageFindings, type PageUsage, PageUse } from "./page-usage.ts";
import { TreePage } from "./tree-page.ts";

export interface TableShape {
  readonly name: string;
  readonly rootPage: number;
  readonly columns: number;
  /** How many leading columns form the primary key; 0 if that is the rowid. */
  readonly keyColumns: number;
}

export interface RowVisitor {
  /** Receives every row once. The rows of one leaf are consecutive, and in key order. */
  visit(columns: Columns): void;
  /** Follows the rows of a leaf whose rowids are in (lower, upper]. Adjacent leaves share a bound. */
  endLeaf?(lower: number, upper: number): void;
  /** Rows with rowids in (lower, upper] may exist, but cannot be read. */
  skip?(lower: number, upper: number): void;
  /** A search between these values of the first column leads to a bad sector. Undefined is no bound. */
  skipKeys?(lower: Uint8Array | undefined, upper: Uint8Array | undefined): void;
}

export interface TreeFindings extends PageFindings {
  /** Some rows of the table cannot be read. */
  skippedRows(table: string): void;
  /** One corrupt key in an intact page can cause this problem. */
  keysOutOfOrder(problem: string): void;
}

/** A rowid, the payload of a row, or an infinity at an end of the table. */
type Bound = number | Uint8Array;

interface Subtree {
  readonly page: number;
  readonly lower: Bound;
  readonly upper: Bound;
}

/**
 * Limits the memory for leaves that are yet to be read. It suffices for 512 MiB of `log`, or 160 MiB of `cur`
 * with keys of 30 bytes. A larger table takes several sweeps over the file.
 */
const defaultQueuedBytesMax = 8 * 1024 * 1024;
/** The approximate sizes of a `Subtree` and of an empty `Uint8Array`. */
const subtreeBytes = 64;
const arrayBytes = 80;

export class TableReader {
  readonly #pages: DatabasePages;
  readonly #usage: PageUsage;
  readonly #table: TableShape;
  readonly #visitor: RowVisitor;
  readonly #findings: TreeFindings;
  readonly #queuedBytesMax: number;
  readonly #page: TreePage;
  /** The rows of a leaf alternate between these, so that each can be compared with the previous one. */
  readonly #rows: readonly [Columns, Columns];
  readonly #bound: Columns;
  /** The depth of the first leaf. All leaves must have it. */
  #leafDepth: number | undefined;
  #queue: Subtree[] = [];
  #queuedBytes = 0;

  constructor(
    pages: DatabasePages,
    usage: PageUsage,
    table: TableShape,
    visitor: RowVisitor,
    findings: TreeFindings,
    queuedBytesMax = defaultQueuedBytesMax,
  ) {
    this.#pages = pages;
    this.#usage = usage;
    this.#table = table;
    this.#visitor = visitor;
    this.#findings = findings;
    this.#queuedBytesMax = queuedBytesMax;

    const hasRowids = table.keyColumns === 0;
    this.#page = new TreePage(pages.usableBytes, hasRowids);
    this.#rows = [new Columns(table.columns, hasRowids), new Columns(table.columns, hasRowids)];
    this.#bound = new Columns(table.columns, hasRowids);
  }

  /** Call once. A malformed page is reported and skipped. Errors of `DatabasePages` propagate. */
  read(): void {
    const page = this.#table.rootPage;
    const root = { page, lower: Number.NEGATIVE_INFINITY, upper: Number.POSITIVE_INFINITY };
    if (this.#usage.claim(page, PageUse.root, 0)) this.#descend(root, 0);
    else this.#skip(root);
    this.#readQueue();
  }

  #descend(subtree: Subtree, depth: number): void {
    if (depth === this.#leafDepth) {
      this.#enqueue(subtree);
      return;
    }

    const bytes = this.#pages.read(subtree.page);
    if (!this.#decode(subtree, bytes)) return;

    if (this.#page.isLeaf) {
      this.#leafDepth ??= depth;
      if (depth !== this.#leafDepth) this.#reportPage(subtree.page, "is a leaf at the wrong depth");
      this.#visitLeaf(subtree, bytes);
      return;
    }

    for (const child of this.#childrenOf(subtree, bytes)) {
      if (this.#usage.claim(child.page, PageUse.child, subtree.page)) this.#descend(child, depth + 1);
      else this.#skip(child);
    }
  }

  #enqueue(leaf: Subtree): void {
    this.#queue.push(leaf);
    this.#queuedBytes += subtreeBytes + (typeof leaf.upper === "number" ? 0 : arrayBytes + leaf.upper.length);
    if (this.#queuedBytes >= this.#queuedBytesMax) this.#readQueue();
  }

  #readQueue(): void {
    const leaves = this.#queue.sort((a, b) => a.page - b.page);
    this.#queue = [];
    this.#queuedBytes = 0;

    this.#pages.readEach(leaves, (leaf, bytes) => {
      if (!this.#decode(leaf, bytes)) return;

      if (this.#page.isLeaf) this.#visitLeaf(leaf, bytes);
      else this.#reportUnreadable(leaf, "is not a leaf");
    });
  }

  #decode(subtree: Subtree, bytes: Uint8Array): boolean {
    const { page } = subtree;
    const isWellFormed = this.#page.decode(bytes, page);
    // The first page may have only a child, because the database's header takes a part of its space.
    const mayBeEmpty = page === this.#table.rootPage && (this.#page.isLeaf || page === 1);
    const isValid = isWellFormed && (this.#page.cellCount > 0 || mayBeEmpty);
    if (!isValid) this.#reportUnreadable(subtree, "is malformed");
    return isValid;
  }

  /**
   * In a table without rowids, the dividers are rows too, and are visited here. Their order needs no check,
   * because the rows of a leaf are between any two of them.
   */
  #childrenOf({ page, lower, upper }: Subtree, bytes: Uint8Array): Subtree[] {
    const { cellCount, children, rowids } = this.#page;
    const subtrees: Subtree[] = [];
    let previous = lower;
    for (let cell = 0; cell < cellCount; cell++) {
      const divider = this.#table.keyColumns === 0 ? rowids[cell]! : this.#visitDivider(page, bytes, cell);
      subtrees.push({ page: children[cell]!, lower: previous, upper: divider ?? upper });
      previous = divider ?? previous;
    }
    subtrees.push({ page: children[cellCount]!, lower: previous, upper });
    return subtrees;
  }

  /** Returns the row's payload, or undefined if that is malformed. */
  #visitDivider(page: number, bytes: Uint8Array, cell: number): Uint8Array | undefined {
    const [row] = this.#rows;
    const payload = this.#copyPayload(page, bytes, cell);
    const isWellFormed = payload !== undefined && row.decode(payload, 0, payload.length);
    if (!isWellFormed) {
      this.#findings.skippedRows(this.#table.name);
      this.#reportPage(page, "has a malformed row");
      return undefined;
    }

    this.#visitor.visit(row);
    return payload;
  }

  #visitLeaf(leaf: Subtree, bytes: Uint8Array): void {
    const { page, lower, upper } = leaf;
    const { keyColumns } = this.#table;
    let previous: Columns | undefined;
    let isInOrder = true;

    for (let cell = 0; cell < this.#page.cellCount; cell++) {
      const row = this.#rows[previous === this.#rows[0] ? 1 : 0];
      if (!this.#decodeRow(row, page, bytes, cell)) {
        this.#reportUnreadable(leaf, "has a malformed row");
        continue;
      }

      const order = previous ? row.compare(previous, keyColumns) : this.#compareWithBound(row, lower);
      isInOrder &&= order > 0;
      this.#visitor.visit(row);
      previous = row;
    }

    // A rowid may equal the divider after it, which is not a row.
    const lastOrder = previous ? this.#compareWithBound(previous, upper) : -1;
    isInOrder &&= keyColumns === 0 ? lastOrder <= 0 : lastOrder < 0;
    if (!isInOrder) this.#reportOrder(page);

    if (typeof lower === "number" && typeof upper === "number") this.#visitor.endLeaf?.(lower, upper);
  }

  #compareWithBound(row: Columns, bound: Bound): number {
    if (typeof bound === "number") return row.rowid - bound;

    this.#bound.decode(bound, 0, bound.length);
    return row.compare(this.#bound, this.#table.keyColumns);
  }

  #decodeRow(row: Columns, page: number, bytes: Uint8Array, cell: number): boolean {
    const { rowids, payloadStarts, payloadEnds, payloadSizes } = this.#page;
    const start = payloadStarts[cell]!;
    const end = payloadEnds[cell]!;
    row.rowid = rowids[cell]!;
    if (end - start === payloadSizes[cell]) return row.decode(bytes, start, end);

    const payload = this.#copyPayload(page, bytes, cell);
    return payload !== undefined && row.decode(payload, 0, payload.length);
  }

  /** Follows the overflow pages, if any. Returns undefined unless they end together with the payload. */
  #copyPayload(page: number, bytes: Uint8Array, cell: number): Uint8Array | undefined {
    const { payloadStarts, payloadEnds, payloadSizes } = this.#page;
    const local = copyOf(bytes, payloadStarts[cell]!, payloadEnds[cell]!);
    let missing = payloadSizes[cell]! - local.length;
    if (missing === 0) return local;

    const parts = [local];
    let parent = page;
    let next = uint32At(bytes, payloadEnds[cell]!);
    while (missing > 0) {
      const use = parent === page ? PageUse.firstOverflow : PageUse.laterOverflow;
      if (!this.#usage.claim(next, use, parent)) return undefined;

      // An overflow page starts with the number of the next one.
      const overflow = this.#pages.read(next);
      const part = overflow.subarray(4, Math.min(4 + missing, this.#pages.usableBytes));
      parts.push(part);
      missing -= part.length;
      parent = next;
      next = uint32At(overflow, 0);
    }
    return next === 0 ? concatBytes(parts) : undefined;
  }

  #reportOrder(page: number): void {
    const { name, keyColumns } = this.#table;
    if (keyColumns === 0) this.#reportPage(page, "has rows that are out of order");
    else this.#findings.keysOutOfOrder(`page ${page} of ${name} has keys that are out of order`);
  }

  #reportUnreadable(subtree: Subtree, what: string): void {
    this.#skip(subtree);
    this.#reportPage(subtree.page, what);
  }

  #skip({ page, lower, upper }: Subtree): void {
    this.#findings.skippedRows(this.#table.name);
    if (typeof lower === "number" && typeof upper === "number") this.#visitor.skip?.(lower, upper);
    if (this.#pages.isBadSector(page)) this.#visitor.skipKeys?.(this.#keyOf(lower), this.#keyOf(upper));
  }

  #keyOf(bound: Bound): Uint8Array | undefined {
    if (typeof bound === "number") return undefined;

    this.#bound.decode(bound, 0, bound.length);
    return this.#bound.blob(0);
  }

  #reportPage(page: number, what: string): void {
    this.#findings.corruptPage(`page ${page} of ${this.#table.name} ${what}`);
  }
}
