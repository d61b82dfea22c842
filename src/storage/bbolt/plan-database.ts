/** The first pass of writing a database: computes the page count and the root page. */
import { assert } from "../../lib/assert.ts";
import type { DiskSteps } from "../../lib/steps.ts";
import { type BucketSource, forEachBatch } from "./database-source.ts";
import { bucketHeaderBytes, keyBytesMax, pageBytes, valueBytesMax } from "./format.ts";
import { BranchLevels, LeafFill, pagesFor } from "./tree-shape.ts";

/** The first bucket follows the two meta pages and the empty freelist. */
export const firstBucketPage = 3;
export const freelistPage = 2;

export interface DatabasePlan {
  readonly rootPage: number;
  /** The root page of the bucket with `isLast`, if there is one. */
  readonly lastRootPage: number | undefined;
  readonly pageCount: number;
  /** File size. */
  readonly bytes: number;
}

/** Computes the layout from the lengths of all rows. `buckets` must be sorted by name. */
export function* planDatabase(buckets: readonly BucketSource[]): DiskSteps<DatabasePlan> {
  const pages = new PageCounter();
  for (const bucket of buckets) if (!bucket.isLast) yield* planBucket(bucket, pages);
  const names = new TreeSize(pages);
  for (const { name } of buckets) names.add(name.length, bucketHeaderBytes);
  const rootPage = names.finish();
  const last = buckets.find(({ isLast }) => isLast);
  const lastRootPage = last && (yield* planBucket(last, pages));
  return { rootPage, lastRootPage, pageCount: pages.next, bytes: pages.next * pageBytes };
}

/** Returns the bucket's root page ID. */
function* planBucket(bucket: BucketSource, pages: PageCounter): DiskSteps<number> {
  const tree = new TreeSize(pages);
  yield* forEachBatch(bucket.sizes(), (sizes) => {
    for (const { keyBytes, valueBytes } of sizes) tree.add(keyBytes, valueBytes);
  });
  return tree.finish();
}

class PageCounter {
  next = firstBucketPage;

  take(bytes: number): number {
    const page = this.next;
    this.next += pagesFor(bytes);
    return page;
  }
}

class TreeSize {
  readonly #pages: PageCounter;
  readonly #leaf = new LeafFill();
  readonly #branches: BranchLevels<undefined>;
  /** Length of the current leaf's first key. */
  #firstKeyBytes = 0;

  constructor(pages: PageCounter) {
    this.#pages = pages;
    this.#branches = new BranchLevels((_children, bytes) => pages.take(bytes));
  }

  add(keyBytes: number, valueBytes: number): void {
    checkSizes(keyBytes, valueBytes);
    const leaf = this.#leaf;
    if (!leaf.fits(keyBytes, valueBytes)) this.#closeLeaf();
    if (leaf.rows === 0) this.#firstKeyBytes = keyBytes;
    leaf.add(keyBytes, valueBytes);
  }

  /** Returns the root page ID. */
  finish(): number {
    this.#closeLeaf();
    return this.#branches.finish();
  }

  #closeLeaf(): void {
    const page = this.#pages.take(this.#leaf.bytes);
    this.#branches.add({ key: undefined, keyBytes: this.#firstKeyBytes, page });
    this.#leaf.clear();
  }
}

function checkSizes(keyBytes: number, valueBytes: number): void {
  assert(keyBytes > 0 && keyBytes <= keyBytesMax, `bbolt: invalid key length of ${keyBytes} bytes`);
  assert(valueBytes <= valueBytesMax, `bbolt: invalid value length of ${valueBytes} bytes`);
}
