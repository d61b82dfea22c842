/** Iterates over the rows of a bucket in key order, one leaf at a time. */
import { toBinaryKey } from "../../lib/binary-key.ts";
import type { BucketRoot, DatabaseFile } from "./database-file.ts";
import type { Row } from "./database-source.ts";
import type { NodePage } from "./node-page.ts";

/**
 * Maximum tree depth. Even with only two children per branch, a deeper tree would need more pages than a file
 * can have.
 */
const depthMax = 64;

/** A row of a leaf page, which may be a nested bucket. */
interface LeafRow extends Row {
  readonly isBucket: boolean;
}

export interface LeafRows {
  readonly page: number;
  readonly rows: readonly LeafRow[];
}

/**
 * Yields the leaves of a tree in order. Their bytes are never overwritten; copy a small key or value before
 * retaining it, so that it does not pin its block.
 * @throws BboltCorruptError on keys that are out of order or pages that are referenced twice, so iteration
 *   terminates for any input.
 */
export async function* readLeafPages(
  file: DatabaseFile,
  root: BucketRoot,
): AsyncGenerator<NodePage, void, undefined> {
  if ("inline" in root) {
    yield root.inline;
    return;
  }
  let previous: NodePage | undefined;
  for await (const node of file.isInTail(root.page) ? file.tailNodes(root.page) : leavesOf(file, root.page)) {
    if (!node.isLeaf || node.count === 0) continue;
    if (previous !== undefined && previous.compareKey(previous.count - 1, node, 0) >= 0) {
      file.fail(node.id, "first key is not greater than the last key of the previous leaf");
    }
    previous = node;
    yield node;
  }
}

/** Like `readLeafPages`, with a view of each key and value. */
export async function* readLeaves(
  file: DatabaseFile,
  root: BucketRoot,
): AsyncGenerator<LeafRows, void, undefined> {
  for await (const leaf of readLeafPages(file, root)) yield { page: leaf.id, rows: rowsOf(leaf) };
}

async function* leavesOf(file: DatabaseFile, root: number): AsyncGenerator<NodePage, void, undefined> {
  const stack: { node: NodePage; next: number }[] = [];
  let budget = file.meta.pageCount;
  for (let id = root; ;) {
    if (budget <= 0) file.fail(id, "is referenced more than once");
    budget--;
    if (stack.length >= depthMax) file.fail(id, `is more than ${depthMax} levels deep`);

    const found = file.node(id);
    const node = found instanceof Promise ? await found : found;
    if (node.isLeaf) yield node;
    else stack.push({ node, next: 0 });
    while (stack.length > 0 && stack.at(-1)!.next === stack.at(-1)!.node.count) stack.pop();
    const top = stack.at(-1);
    if (top === undefined) return;
    id = top.node.child(top.next++);
  }
}

function rowsOf(node: NodePage): LeafRow[] {
  const rows: LeafRow[] = [];
  for (let i = 0; i < node.count; i++) {
    rows.push({ key: node.key(i), value: node.value(i), isBucket: node.isBucket(i) });
  }
  return rows;
}

/** Returns the buckets of a file, sorted by name. */
export async function readBuckets(file: DatabaseFile): Promise<Map<string, BucketRoot>> {
  const buckets = new Map<string, BucketRoot>();
  for await (const { page, rows } of readLeaves(file, { page: file.meta.rootPage })) {
    for (const { key, value, isBucket } of rows) {
      if (!isBucket) file.fail(page, "has a row that is not in a bucket");
      if (buckets.size >= bucketsMax) file.fail(page, `is one of more than ${bucketsMax} buckets`);
      buckets.set(toBinaryKey(key), file.bucketRoot(page, value));
    }
  }
  return buckets;
}

/** Maximum number of buckets in a file. etcd uses ten. */
const bucketsMax = 10_000;
