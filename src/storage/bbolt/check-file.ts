/**
 * Consistency check of a bbolt file: every page belongs to exactly one tree or is free, and every key is
 * where a search would find it. Checks the same properties as bbolt's `Tx.Check` and uses its messages. Needs
 * two bits of memory per page.
 */

import { toBinaryKey } from "../../lib/binary-key.ts";
import type { BucketRoot, DatabaseFile } from "./database-file.ts";
import { BboltCorruptError, PageFlag, pageHeaderBytes } from "./format.ts";
import type { NodePage } from "./node-page.ts";

/** Further problems are counted but not reported. */
const problemsMax = 100;
const depthMax = 64;

export interface FileCheck {
  readonly problems: readonly string[];
  /** Total number of problems, including those omitted from `problems`. */
  readonly count: number;
}

/** Receives each valid leaf in key order, with the names of the nested buckets that contain it. */
export type LeafVisitor = (leaf: NodePage, buckets: readonly string[]) => void;

/**
 * Checks the file and returns any corruption as problems. Rejects only on I/O errors, or if `visit` throws.
 */
export async function checkFile(file: DatabaseFile, visit: LeafVisitor = () => {}): Promise<FileCheck> {
  const checker = new Checker(file, visit);
  await checker.run();
  return { problems: checker.problems, count: checker.count };
}

/** A key of a branch. */
interface Bound {
  readonly node: NodePage;
  readonly index: number;
}

/** Bounds for the keys of a subtree: [from, to). */
interface Range {
  readonly from: Bound | undefined;
  readonly to: Bound | undefined;
}

class Checker {
  readonly problems: string[] = [];
  count = 0;
  readonly #file: DatabaseFile;
  readonly #visit: LeafVisitor;
  readonly #reachable: BitSet;
  readonly #free: BitSet;
  /** The names of the buckets that contain the current page. */
  readonly #path: string[] = [];

  constructor(file: DatabaseFile, visit: LeafVisitor) {
    this.#file = file;
    this.#visit = visit;
    const { pageCount } = file.meta;
    this.#reachable = new BitSet(pageCount);
    this.#free = new BitSet(pageCount);
  }

  async run(): Promise<void> {
    const { meta } = this.#file;
    this.#reachable.add(0);
    this.#reachable.add(1);
    if (meta.freelistPage !== undefined) {
      const { freelistPage } = meta;
      await this.#guard(() => this.#readFreelist(freelistPage));
    }
    await this.#tree({ page: meta.rootPage }, 0);
    // Without a freelist, every unreachable page is free.
    if (meta.freelistPage === undefined) return;
    for (let page = 0; page < meta.pageCount; page++) {
      if (!this.#reachable.has(page) && !this.#free.has(page))
        this.#problem(`page ${page}: unreachable unfreed`);
    }
  }

  #problem(text: string): void {
    this.count++;
    if (this.problems.length < problemsMax) this.problems.push(text);
  }

  /** Runs `work`. If it throws a BboltCorruptError, records the problem and returns undefined. */
  async #guard<T>(work: () => T | Promise<T>): Promise<T | undefined> {
    try {
      return await work();
    } catch (error) {
      if (!(error instanceof BboltCorruptError)) throw error;
      this.#problem(error.message);
      return undefined;
    }
  }

  async #readFreelist(id: number): Promise<void> {
    const file = this.#file;
    const { header, bytes } = await file.raw(id);
    if (header.flags !== PageFlag.freelist) file.fail(id, "is not a freelist page");
    for (let i = 0; i <= header.overflow; i++) this.#reachable.add(id + i);
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    // A count that does not fit in the header is stored as the first element of the list.
    const long = header.count === 0xffff;
    const count = long ? Number(view.getBigUint64(pageHeaderBytes, true)) : header.count;
    const start = pageHeaderBytes + (long ? 8 : 0);
    if (start + count * 8 > bytes.length)
      file.fail(id, `lists ${count} free pages, more than the page can hold`);
    for (let i = 0; i < count; i++) {
      const free = Number(view.getBigUint64(start + i * 8, true));
      if (free < 2 || free >= file.meta.pageCount) file.fail(id, `lists page ${free}, which does not exist`);
      if (this.#free.has(free)) this.#problem(`page ${free}: already freed`);
      this.#free.add(free);
    }
  }

  async #tree(root: BucketRoot, depth: number): Promise<void> {
    if ("inline" in root) await this.#leaf(root.inline, depth);
    else await this.#page(root.page, { from: undefined, to: undefined }, depth);
  }

  async #page(id: number, range: Range, depth: number): Promise<void> {
    if (depth > depthMax) {
      this.#problem(`page ${id}: is more than ${depthMax} levels deep`);
      return;
    }
    // Descending into a visited page could loop forever.
    if (this.#markVisited(id)) return;
    const node = await this.#guard(() => this.#file.node(id));
    if (node === undefined) return;
    for (let page = id + 1; page <= id + node.overflow; page++) if (this.#markVisited(page)) return;
    this.#checkRange(node, range);
    if (node.isLeaf) await this.#leaf(node, depth);
    else await this.#children(node, range, depth);
  }

  /** Marks a page as reachable. Returns true and records a problem if it was already marked. */
  #markVisited(page: number): boolean {
    const wasVisited = this.#reachable.has(page);
    if (wasVisited) this.#problem(`page ${page}: multiple references`);
    if (this.#free.has(page)) this.#problem(`page ${page}: reachable freed`);
    if (page < this.#file.meta.pageCount) this.#reachable.add(page);
    return wasVisited;
  }

  #checkRange(node: NodePage, { from, to }: Range): void {
    if (node.count === 0) return;
    if (from !== undefined && node.compareKey(0, from.node, from.index) < 0) {
      this.#problem(`page ${node.id}: the first key is less than its key in the parent branch`);
    }
    if (to !== undefined && node.compareKey(node.count - 1, to.node, to.index) >= 0) {
      this.#problem(`page ${node.id}: the last key is not less than the next key in the parent branch`);
    }
  }

  async #children(node: NodePage, range: Range, depth: number): Promise<void> {
    for (let i = 0; i < node.count; i++) {
      const to = i + 1 < node.count ? { node, index: i + 1 } : range.to;
      await this.#page(node.child(i), { from: { node, index: i }, to }, depth + 1);
    }
  }

  async #leaf(node: NodePage, depth: number): Promise<void> {
    this.#visit(node, this.#path);
    for (let i = 0; i < node.count; i++) {
      if (!node.isBucket(i)) continue;
      const root = await this.#guard(() => this.#file.bucketRoot(node.id, node.value(i)));
      if (root === undefined) continue;

      this.#path.push(toBinaryKey(node.key(i)));
      await this.#tree(root, depth + 1);
      this.#path.pop();
    }
  }
}

class BitSet {
  readonly #words: Uint32Array;

  constructor(size: number) {
    this.#words = new Uint32Array(Math.ceil(size / 32));
  }

  has(at: number): boolean {
    return (this.#words[at >>> 5]! & (1 << (at & 31))) !== 0;
  }

  add(at: number): void {
    this.#words[at >>> 5]! |= 1 << (at & 31);
  }
}
