/**
 * The second pass: writes the file sequentially, without seeking. Leaves and branches are written when they
 * are full, a bucket's root when the bucket ends, then the tree of buckets, and then the bucket with
 * `isLast`. The forward references to these two come from the plan.
 */
import { assert, fail } from "../../lib/assert.ts";
import { fromBinaryKey } from "../../lib/binary-key.ts";
import { compareRanges, copyOf, noBytes } from "../../lib/bytes.ts";
import { isPause, type Pause } from "../../lib/steps.ts";
import { FileChunkWriter } from "./chunk-writer.ts";
import { type BucketSource, type WritableRow, writableRow } from "./database-source.ts";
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
  const roots: WritableRow[] = [];
  for (const bucket of buckets) {
    const root = bucket.isLast ? plan.lastRootPage! : yield* writeBucket(file, bucket);
    roots.push(writableRow({ key: fromBinaryKey(bucket.name), value: bucketHeader(root) }));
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

  /** Writes the header of a node of `bytes` bytes. The caller fills the node and passes it to `finish`. */
  start(flags: number, count: number, bytes: number): Node {
    const id = this.next;
    const pages = pagesFor(bytes);
    this.next += pages;

    // A node with overflow pages may span chunks.
    const { bytes: target, view, at } = pages === 1 ? this.chunks.target : bufferOf(bytes);
    writePageHeader(view, at, { id, flags, count, overflow: pages - 1 });
    return { id, pages, target, view, elementsAt: at + pageHeaderBytes };
  }

  finish({ pages, target }: Node): void {
    if (pages === 1) {
      this.chunks.skip(pageBytes);
      return;
    }
    this.chunks.append(target);
    this.chunks.padToPage();
  }

  branch(children: readonly Child<Uint8Array>[], bytes: number): number {
    const node = this.start(PageFlag.branch, children.length, bytes);
    const { target, view } = node;
    let element = node.elementsAt;
    let offset = element + children.length * elementBytes;
    for (const { key, page } of children) {
      view.setUint32(element, offset - element, true);
      view.setUint32(element + 4, key.length, true);
      view.setBigUint64(element + 8, BigInt(page), true);
      target.set(key, offset);
      offset += key.length;
      element += elementBytes;
    }
    this.finish(node);
    return node.id;
  }
}

/** A node that is being written. */
interface Node {
  readonly id: number;
  readonly pages: number;
  readonly target: Uint8Array;
  readonly view: DataView;
  /** The offset of its first element header in `target`. */
  readonly elementsAt: number;
}

function bufferOf(size: number): FileChunkWriter["target"] {
  const bytes = new Uint8Array(size);
  return { bytes, view: new DataView(bytes.buffer), at: 0 };
}

/** Writes the tree of one bucket. */
class TreeWriter {
  readonly #file: PageWriter;
  readonly #rowFlags: number;
  readonly #leaf = new LeafFill();
  readonly #branches: BranchLevels<Uint8Array>;
  #rows: WritableRow[] = [];
  /** The last key of the previous leaf. No key is empty. */
  #lastKey = noBytes;

  constructor(file: PageWriter, rowFlags: number) {
    this.#file = file;
    this.#rowFlags = rowFlags;
    this.#branches = new BranchLevels((children, bytes) => file.branch(children, bytes));
  }

  add(row: WritableRow): void {
    const { keyBytes, valueBytes } = row;
    if (!this.#leaf.fits(keyBytes, valueBytes)) this.#closeLeaf();
    this.#leaf.add(keyBytes, valueBytes);
    this.#rows.push(row);
  }

  /** Returns the root page ID. */
  finish(): number {
    this.#closeLeaf();
    return this.#branches.finish();
  }

  #closeLeaf(): void {
    const rows = this.#rows;
    const node = this.#file.start(PageFlag.leaf, rows.length, this.#leaf.bytes);
    const dataAt = node.elementsAt + rows.length * elementBytes;
    this.#writeRows(node, dataAt);
    const key = copyOf(node.target, dataAt, dataAt + (rows[0]?.keyBytes ?? 0));
    this.#file.finish(node);

    this.#branches.add({ key, keyBytes: key.length, page: node.id });
    this.#leaf.clear();
    this.#rows = [];
  }

  #writeRows({ target, view, elementsAt }: Node, dataAt: number): void {
    let element = elementsAt;
    let offset = dataAt;
    // The previous key is in `previous`, at [previousAt, previousEnd).
    let previous = this.#lastKey;
    let previousAt = 0;
    let previousEnd = previous.length;

    for (const row of this.#rows) {
      const { keyBytes, valueBytes } = row;
      view.setUint32(element, this.#rowFlags, true);
      // The offset is relative to the element header.
      view.setUint32(element + 4, offset - element, true);
      view.setUint32(element + 8, keyBytes, true);
      view.setUint32(element + 12, valueBytes, true);
      row.writeTo(target, offset);

      const order = compareRanges(previous, previousAt, previousEnd, target, offset, offset + keyBytes);
      if (order >= 0) fail(`bbolt: the rows are not in order: a key of ${keyBytes} bytes`);

      previous = target;
      previousAt = offset;
      previousEnd = offset + keyBytes;
      offset = previousEnd + valueBytes;
      element += elementBytes;
    }
    this.#lastKey = copyOf(previous, previousAt, previousEnd);
  }
}
