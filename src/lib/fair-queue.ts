/**
 * A hierarchical round-robin queue. Each item has a path of names (for example caller, then subject), and
 * `take` rotates through the names at each level. A caller that enqueues a thousand items delays a caller
 * with one item by only one round.
 */
export class FairQueue<Item> {
  readonly #root: Node<Item> = createNode();

  get size(): number {
    return this.#root.size;
  }

  /** Number of items queued under a path or path prefix. */
  sizeUnder(path: readonly string[]): number {
    return this.#nodes(path).at(-1)?.size ?? 0;
  }

  /** An item must not be queued more than once. */
  put(path: readonly string[], item: Item): void {
    let node = this.#root;
    node.size++;
    for (const name of path) {
      let child = node.children.get(name);
      if (!child) {
        child = createNode();
        node.children.set(name, child);
      }
      child.size++;
      node = child;
    }
    node.items.push(item);
  }

  /** Removes and returns an item of the path whose turn it is, or undefined if the queue is empty. */
  take(end: End = "oldest"): Item | undefined {
    return this.#root.size === 0 ? undefined : takeFrom(this.#root, end);
  }

  /** Removes a specific item. Returns false if it is not queued. */
  remove(path: readonly string[], item: Item): boolean {
    const nodes = this.#nodes(path);
    const items = nodes.at(-1)?.items ?? [];
    const index = items.indexOf(item);
    if (index < 0) return false;

    items.splice(index, 1);
    shrink(nodes, path, 1);
    return true;
  }

  /** Removes and returns all items at `path`, in insertion order. */
  removeAll(path: readonly string[]): Item[] {
    const nodes = this.#nodes(path);
    const items = nodes.at(-1)?.items;
    if (!items) return [];
    const all = items.splice(0);
    shrink(nodes, path, all.length);
    return all;
  }

  /** Returns the nodes from the root to the end of `path`, or an empty array if nothing is queued there. */
  #nodes(path: readonly string[]): Node<Item>[] {
    const nodes = [this.#root];
    for (const name of path) {
      const child = nodes.at(-1)!.children.get(name);
      if (!child) return [];
      nodes.push(child);
    }
    return nodes;
  }
}

type End = "oldest" | "newest";

interface Node<Item> {
  /** Number of items in this subtree. */
  size: number;
  /** Oldest first. */
  readonly items: Item[];
  /** In round-robin order, which relies on Map's insertion order. */
  readonly children: Map<string, Node<Item>>;
}

const createNode = <Item>(): Node<Item> => ({ size: 0, items: [], children: new Map() });

/** Accounts for `count` items removed from the last node, and prunes empty nodes. */
function shrink<Item>(nodes: readonly Node<Item>[], path: readonly string[], count: number): void {
  for (const node of nodes) node.size -= count;
  path.forEach((name, depth) => {
    if (nodes[depth + 1]!.size === 0) nodes[depth]!.children.delete(name);
  });
}

/** `node` must not be empty. */
function takeFrom<Item>(node: Node<Item>, end: End): Item {
  node.size--;
  if (node.items.length > 0) return end === "oldest" ? node.items.shift()! : node.items.pop()!;

  const [name, child] = node.children.entries().next().value!;
  const item = takeFrom(child, end);
  node.children.delete(name);
  if (child.size > 0) node.children.set(name, child);
  return item;
}
