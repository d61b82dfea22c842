/**
 * The second pass: writes the file sequentially, without seeking. Leaves and branches are written when they
 * are full, a bucket's root when the bucket ends, then the tree of buckets, and then the bucket with `isLast`.
 * The forward references to these two come from the plan.
 */
import { assert, fail } from "../../lib/assert.ts";
import { fromBinaryKey } from "../../lib/binary-key.ts";
import { compareBytes, noBytes } from "../../lib/bytes.ts";
import { isPause, type Pause } from "../../lib/steps.ts";
import { FileChunkWriter } from "./chunk-writer.ts";
import type { BucketSource, Row } from "./database-source.ts";
import {
  bucketHeaderBytes,
  bucketRowFlag,
  elementBytes,
  PageFlag,
  pageBytes,
  pageHeaderBytes,
  writeMeta,
  writePageHeader,
} from "./format.ts";
import { type DatabasePlan, firstBucketPage, freelistPage } from "./plan-database.ts";
import { BranchLevels, type Child, LeafFill, pagesFor } from "./tree-shape.ts";

/**
 * The transaction ID in page 0. It is even, so that bbolt's next transaction overwrites page 1, the older
 * meta page.
 */
export const latestTxid = 2n;

/**
 * Yields the file in 64 KiB chunks, interleaved with pauses.
 * @throws AssertionError if the rows are out of order or do not match the plan.
 */
export function* writeDatabase(
  buckets: readonly BucketSource[],
  plan: DatabasePlan,
): Generator<Uint8Array | Pause, void, undefined> {
  const file = new PageWriter();
  writeFirstPages(file, plan);
  const roots: Row[] = [];
  for (const bucket of buckets) {
    const root = bucket.isLast ? plan.lastRootPage! : yield* writeBucket(file, bucket);
    roots.push({ key: fromBinaryKey(bucket.name), value: bucketHeader(root) });
  }
  const names = new TreeWriter(file, bucketRowFlag);
  for (const root of roots) names.add(root);
  const rootPage = names.finish();
  const last = buckets.find(({ isLast }) => isLast);
  const lastRootPage = last && (yield* writeBucket(file, last));
  assert(
    rootPage === plan.rootPage && lastRootPage === plan.lastRootPage && file.next === plan.pageCount,
    `bbolt: the rows changed between the passes: wrote ${file.next} pages, planned ${plan.pageCount}`,
  );
  yield* file.chunks.takeRest();
}

/** Returns the bucket's root page ID. */
function* writeBucket(
  file: PageWriter,
  bucket: BucketSource,
): Generator<Uint8Array | Pause, number, undefined> {
  const tree = new TreeWriter(file, 0);
  for (const batch of bucket.rows()) {
    if (isPause(batch)) {
      yield batch;
      continue;
    }
    for (const row of batch) tree.add(row);
    const full = file.chunks.takeFull();
    if (full.length === 0) yield undefined;
    else yield* full;
  }
  return tree.finish();
}

function writeFirstPages(file: PageWriter, plan: DatabasePlan): void {
  const { rootPage, pageCount } = plan;
  for (const id of [0, 1]) {
    const { view, at } = file.chunks.target;
    writePageHeader(view, at, { id, flags: PageFlag.meta, count: 0, overflow: 0 });
    const txid = latestTxid - BigInt(id);
    writeMeta(view, at + pageHeaderBytes, { pageBytes, rootPage, freelistPage, pageCount, txid });
    file.chunks.skip(pageBytes);
  }
  const { view, at } = file.chunks.target;
  writePageHeader(view, at, { id: freelistPage, flags: PageFlag.freelist, count: 0, overflow: 0 });
  file.chunks.skip(pageBytes);
}

function bucketHeader(rootPage: number): Uint8Array {
  const bytes = new Uint8Array(bucketHeaderBytes);
  new DataView(bytes.buffer).setBigUint64(0, BigInt(rootPage), true);
  return bytes;
}

/** Writes nodes to consecutive pages. */
class PageWriter {
  readonly chunks = new FileChunkWriter();
  next = firstBucketPage;

  leaf(rows: readonly Row[], bytes: number, rowFlags: number): number {
    const { chunks } = this;
    const { bytes: target, view, at } = chunks.target;
    const id = this.#header(view, at, PageFlag.leaf, rows.length, bytes);
    let element = at + pageHeaderBytes;
    let offset = element + rows.length * elementBytes;
    for (const { key, value } of rows) {
      view.setUint32(element, rowFlags, true);
      // The offset is relative to the element header.
      view.setUint32(element + 4, offset - element, true);
      view.setUint32(element + 8, key.length, true);
      view.setUint32(element + 12, value.length, true);
      if (bytes <= pageBytes) {
        target.set(key, offset);
        target.set(value, offset + key.length);
      }
      offset += key.length + value.length;
      element += elementBytes;
    }
    if (bytes <= pageBytes) chunks.skip(pageBytes);
    else
      this.#writeOverflow(
        element - at,
        rows.flatMap(({ key, value }) => [key, value]),
      );
    return id;
  }

  branch(children: readonly Child<Uint8Array>[], bytes: number): number {
    const { chunks } = this;
    const { bytes: target, view, at } = chunks.target;
    const id = this.#header(view, at, PageFlag.branch, children.length, bytes);
    let element = at + pageHeaderBytes;
    let offset = element + children.length * elementBytes;
    for (const { key, page } of children) {
      view.setUint32(element, offset - element, true);
      view.setUint32(element + 4, key.length, true);
      view.setBigUint64(element + 8, BigInt(page), true);
      if (bytes <= pageBytes) target.set(key, offset);
      offset += key.length;
      element += elementBytes;
    }
    if (bytes <= pageBytes) chunks.skip(pageBytes);
    else
      this.#writeOverflow(
        element - at,
        children.map(({ key }) => key),
      );
    return id;
  }

  #header(view: DataView, at: number, flags: number, count: number, bytes: number): number {
    const id = this.next;
    const pages = pagesFor(bytes);
    this.next += pages;
    writePageHeader(view, at, { id, flags, count, overflow: pages - 1 });
    return id;
  }

  /**
   * Writes the data of a node with overflow pages, which may span chunks. Its element headers (at most three)
   * are in the first chunk.
   */
  #writeOverflow(headBytes: number, data: readonly Uint8Array[]): void {
    this.chunks.skip(headBytes);
    for (const bytes of data) this.chunks.append(bytes);
    this.chunks.padToPage();
  }
}

/** Writes the tree of one bucket. */
class TreeWriter {
  readonly #file: PageWriter;
  readonly #rowFlags: number;
  readonly #leaf = new LeafFill();
  readonly #branches: BranchLevels<Uint8Array>;
  #rows: Row[] = [];
  #lastKey: Uint8Array | undefined;

  constructor(file: PageWriter, rowFlags: number) {
    this.#file = file;
    this.#rowFlags = rowFlags;
    this.#branches = new BranchLevels((children, bytes) => file.branch(children, bytes));
  }

  add(row: Row): void {
    const { key, value } = row;
    if (this.#lastKey !== undefined && compareBytes(this.#lastKey, key) >= 0) {
      fail(`bbolt: the rows are not in order: a key of ${key.length} bytes`);
    }
    this.#lastKey = key;
    if (!this.#leaf.fits(key.length, value.length)) this.#closeLeaf();
    this.#leaf.add(key.length, value.length);
    this.#rows.push(row);
  }

  /** Returns the root page ID. */
  finish(): number {
    this.#closeLeaf();
    return this.#branches.finish();
  }

  #closeLeaf(): void {
    const { bytes } = this.#leaf;
    const page = this.#file.leaf(this.#rows, bytes, this.#rowFlags);
    const key = this.#rows[0]?.key ?? noBytes;
    this.#branches.add({ key, keyBytes: key.length, page });
    this.#leaf.clear();
    this.#rows = [];
  }
}
