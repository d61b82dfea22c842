/**
 * A sorted map with string keys, implemented as a B+ tree with doubly linked leaves. Strings compare by
 * UTF-16 code unit, which is byte order for binary keys (binary-key.ts).
 *
 * At a million keys, an insert into a sorted array moves megabytes, and a balanced binary tree incurs a cache
 * miss on each of its twenty levels. This tree has three levels at that size.
 *
 * Cursors remain valid while the map changes: after an insertion or deletion, the next move seeks again
 * first. A key that is present throughout an iteration is visited exactly once.
 */

/** Maximum number of keys in a leaf, or children of an inner node. */
const maxWidth = 64;
/**
 * A node with fewer keys or children borrows from or merges with a sibling. The value is well below half of
 * `maxWidth`, so that alternating deletions and insertions do not merge and split repeatedly.
 */
const minWidth = 20;

class Leaf<V> {
  keys: string[] = [];
  values: V[] = [];
  next: Leaf<V> | undefined = undefined;
  previous: Leaf<V> | undefined = undefined;
}

class Inner<V> {
  /**
   * separators[i] is greater than every key in children[i], and less than or equal to every key in children[i
   * + 1].
   */
  separators: string[] = [];
  children: Node<V>[] = [];
}

type Node<V> = Leaf<V> | Inner<V>;

/** Returns the first index whose key is >= `key`. */
export function lowerBound(keys: readonly string[], key: string): number {
  let low = 0;
  let high = keys.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (keys[middle]! < key) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Returns the first index whose key is > `key`, which is the child to descend into. */
export function upperBound(keys: readonly string[], key: string): number {
  let low = 0;
  let high = keys.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (keys[middle]! <= key) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** `splice(at, 0, item)` without the array that splice returns. */
export function insertAt<T>(array: T[], at: number, item: T): void {
  const { length } = array;
  array.push(item);
  for (let i = length; i > at; i--) array[i] = array[i - 1]!;
  array[at] = item;
}

function removeAt<T>(array: T[], at: number): void {
  const last = array.length - 1;
  for (let i = at; i < last; i++) array[i] = array[i + 1]!;
  array.pop();
}

export class OrderedMap<V> {
  #root: Node<V> = new Leaf<V>();
  #first: Leaf<V> = this.#root as Leaf<V>;
  #last: Leaf<V> = this.#root as Leaf<V>;
  #size = 0;
  /** Counts insertions and deletions, so that cursors know when to seek again. */
  #changes = 0;
  /** The separator for the node that #insert just returned. */
  #splitKey = "";
  /**
   * Whether the inserted key is the largest in the map. Nodes then split at the end instead of the middle, so
   * that sequential inserts produce full nodes.
   */
  #appended = false;
  #replaced: V | undefined = undefined;

  get size(): number {
    return this.#size;
  }

  /** Number of insertions and deletions so far. Replacing a value does not count. */
  get changes(): number {
    return this.#changes;
  }

  get(key: string): V | undefined {
    const leaf = this.leafOf(key);
    const at = lowerBound(leaf.keys, key);
    return leaf.keys[at] === key ? leaf.values[at] : undefined;
  }

  has(key: string): boolean {
    const leaf = this.leafOf(key);
    return leaf.keys[lowerBound(leaf.keys, key)] === key;
  }

  /** Returns the previous value, if any. */
  set(key: string, value: V): V | undefined {
    this.#replaced = undefined;
    const right = this.#insert(this.#root, key, value);
    if (right !== undefined) {
      const root = new Inner<V>();
      root.separators.push(this.#splitKey);
      root.children.push(this.#root, right);
      this.#root = root;
    }
    const replaced = this.#replaced;
    this.#replaced = undefined;
    return replaced;
  }

  /** Returns the removed value, if any. */
  delete(key: string): V | undefined {
    this.#replaced = undefined;
    this.#remove(this.#root, key);
    if (this.#root instanceof Inner && this.#root.children.length === 1) this.#root = this.#root.children[0]!;
    const removed = this.#replaced;
    this.#replaced = undefined;
    return removed;
  }

  clear(): void {
    const leaf = new Leaf<V>();
    this.#root = leaf;
    this.#first = leaf;
    this.#last = leaf;
    this.#size = 0;
    this.#changes++;
  }

  /** Returns an unpositioned cursor. Call a seek method first. */
  cursor(): Cursor<V> {
    return new Cursor(this);
  }

  /** Iterates over the keys in [from, to). An undefined `to` means unbounded. */
  *entries(from = "", to?: string, descending = false): Generator<[string, V], void, undefined> {
    const cursor = this.cursor();
    if (descending) {
      for (
        let more = to === undefined ? cursor.seekLast() : cursor.seekBelow(to);
        more;
        more = cursor.previous()
      ) {
        if (cursor.key < from) return;
        yield [cursor.key, cursor.value];
      }
      return;
    }
    for (let more = cursor.seek(from); more; more = cursor.next()) {
      if (to !== undefined && cursor.key >= to) return;
      yield [cursor.key, cursor.value];
    }
  }

  /** Returns the leaf that contains or would contain `key`. Used by Cursor. */
  leafOf(key: string): Leaf<V> {
    let node = this.#root;
    while (node instanceof Inner) node = node.children[upperBound(node.separators, key)]!;
    return node;
  }

  /** Used by Cursor. */
  get lastLeaf(): Leaf<V> {
    return this.#last;
  }

  /** Throws if a tree invariant is violated. For tests. */
  check(): void {
    let count = 0;
    let before: Leaf<V> | undefined;
    const visit = (node: Node<V>, low: string | undefined, high: string | undefined): number => {
      const keys = node instanceof Inner ? node.separators : node.keys;
      const width = node instanceof Inner ? node.children.length : node.keys.length;
      const fits = node === this.#root || width >= minWidth || this.#isEdge(node);
      if (width > maxWidth || !fits) throw new Error(`invalid node width ${width}`);
      keys.forEach((key, i) => {
        if (i > 0 && keys[i - 1]! >= key) throw new Error("keys out of order");
        if ((low !== undefined && key < low) || (high !== undefined && key >= high))
          throw new Error("key outside its node's range");
      });
      if (node instanceof Inner) {
        if (node.separators.length !== width - 1) throw new Error("separators and children do not match");
        const depths = node.children.map((c, i) => visit(c, keys[i - 1] ?? low, keys[i] ?? high));
        if (depths.some((depth) => depth !== depths[0])) throw new Error("leaves at different depths");
        return depths[0]! + 1;
      }
      if (node.previous !== before || (before ?? node).next !== (before ? node : node.next)) {
        throw new Error("inconsistent leaf links");
      }
      if (before === undefined && node !== this.#first) throw new Error("wrong first leaf");
      before = node;
      count += width;
      return 0;
    };
    visit(this.#root, undefined, undefined);
    if (before !== this.#last || this.#last.next !== undefined) throw new Error("wrong last leaf");
    if (count !== this.#size) throw new Error(`found ${count} keys, expected ${this.#size}`);
  }

  /** Nodes on the right edge may be underfull, because sequential inserts split at the end. */
  #isEdge(target: Node<V>): boolean {
    let node = this.#root;
    while (node !== target && node instanceof Inner) node = node.children[node.children.length - 1]!;
    return node === target;
  }

  /** Returns the new right sibling if `node` was split. */
  #insert(node: Node<V>, key: string, value: V): Node<V> | undefined {
    if (!(node instanceof Inner)) return this.#insertIntoLeaf(node, key, value);
    const at = upperBound(node.separators, key);
    const right = this.#insert(node.children[at]!, key, value);
    if (right === undefined) return undefined;
    insertAt(node.separators, at, this.#splitKey);
    insertAt(node.children, at + 1, right);
    if (node.children.length <= maxWidth) return undefined;
    const keep = this.#appended ? maxWidth - 1 : (maxWidth + 1) >>> 1;
    const sibling = new Inner<V>();
    sibling.children = node.children.splice(keep);
    sibling.separators = node.separators.splice(keep);
    this.#splitKey = node.separators.pop()!;
    return sibling;
  }

  #insertIntoLeaf(leaf: Leaf<V>, key: string, value: V): Leaf<V> | undefined {
    const at = lowerBound(leaf.keys, key);
    if (leaf.keys[at] === key) {
      this.#replaced = leaf.values[at];
      leaf.values[at] = value;
      return undefined;
    }
    this.#size++;
    this.#changes++;
    insertAt(leaf.keys, at, key);
    insertAt(leaf.values, at, value);
    if (leaf.keys.length <= maxWidth) return undefined;
    this.#appended = leaf.next === undefined && at === maxWidth;
    const keep = this.#appended ? maxWidth : (maxWidth + 1) >>> 1;
    const sibling = new Leaf<V>();
    sibling.keys = leaf.keys.splice(keep);
    sibling.values = leaf.values.splice(keep);
    sibling.next = leaf.next;
    sibling.previous = leaf;
    if (leaf.next === undefined) this.#last = sibling;
    else leaf.next.previous = sibling;
    leaf.next = sibling;
    this.#splitKey = sibling.keys[0]!;
    return sibling;
  }

  #remove(node: Node<V>, key: string): void {
    if (node instanceof Inner) {
      const at = upperBound(node.separators, key);
      const child = node.children[at]!;
      this.#remove(child, key);
      const width = child instanceof Inner ? child.children.length : child.keys.length;
      if (width < minWidth) this.#rebalance(node, at);
      return;
    }
    const at = lowerBound(node.keys, key);
    if (node.keys[at] !== key) return;
    this.#replaced = node.values[at];
    removeAt(node.keys, at);
    removeAt(node.values, at);
    this.#size--;
    this.#changes++;
  }

  /**
   * Merges the child at `at` with a sibling, or redistributes their items evenly if they do not fit in one
   * node.
   */
  #rebalance(parent: Inner<V>, at: number): void {
    if (parent.children.length < 2) return;
    const leftAt = at > 0 ? at - 1 : at;
    const left = parent.children[leftAt]!;
    const right = parent.children[leftAt + 1]!;
    if (left instanceof Inner && right instanceof Inner) {
      left.separators.push(parent.separators[leftAt]!, ...right.separators);
      left.children.push(...right.children);
      if (left.children.length > maxWidth) {
        const keep = left.children.length >>> 1;
        right.children = left.children.splice(keep);
        right.separators = left.separators.splice(keep);
        parent.separators[leftAt] = left.separators.pop()!;
        return;
      }
    } else if (left instanceof Leaf && right instanceof Leaf) {
      left.keys.push(...right.keys);
      left.values.push(...right.values);
      if (left.keys.length > maxWidth) {
        const keep = left.keys.length >>> 1;
        right.keys = left.keys.splice(keep);
        right.values = left.values.splice(keep);
        parent.separators[leftAt] = right.keys[0]!;
        return;
      }
      left.next = right.next;
      if (right.next === undefined) this.#last = left;
      else right.next.previous = left;
    }
    removeAt(parent.separators, leftAt);
    removeAt(parent.children, leftAt + 1);
  }
}

/** A position in the map. `key` is valid only after a seek or move that returned true. */
export class Cursor<V> {
  readonly #map: OrderedMap<V>;
  #leaf: Leaf<V> | undefined = undefined;
  #at = 0;
  #changes = 0;
  key = "";

  constructor(map: OrderedMap<V>) {
    this.#map = map;
  }

  /** The current value of the cursor's key, which must not have been deleted. */
  get value(): V {
    if (this.#changes === this.#map.changes && this.#leaf !== undefined) return this.#leaf.values[this.#at]!;
    return this.#map.get(this.key) as V;
  }

  /** Moves to the first key >= `key`. */
  seek(key: string): boolean {
    const leaf = this.#map.leafOf(key);
    return this.#moveForward(leaf, lowerBound(leaf.keys, key));
  }

  /** Moves to the first key > `key`. */
  seekAbove(key: string): boolean {
    const leaf = this.#map.leafOf(key);
    return this.#moveForward(leaf, upperBound(leaf.keys, key));
  }

  /** Moves to the last key < `key`. */
  seekBelow(key: string): boolean {
    const leaf = this.#map.leafOf(key);
    return this.#moveBackward(leaf, lowerBound(leaf.keys, key) - 1);
  }

  /** Moves to the last key <= `key`. */
  seekAtOrBelow(key: string): boolean {
    const leaf = this.#map.leafOf(key);
    return this.#moveBackward(leaf, upperBound(leaf.keys, key) - 1);
  }

  seekLast(): boolean {
    const leaf = this.#map.lastLeaf;
    return this.#moveBackward(leaf, leaf.keys.length - 1);
  }

  next(): boolean {
    if (this.#leaf === undefined) return false;
    if (this.#changes !== this.#map.changes) return this.seekAbove(this.key);
    return this.#moveForward(this.#leaf, this.#at + 1);
  }

  previous(): boolean {
    if (this.#leaf === undefined) return false;
    if (this.#changes !== this.#map.changes) return this.seekBelow(this.key);
    return this.#moveBackward(this.#leaf, this.#at - 1);
  }

  #moveForward(leaf: Leaf<V> | undefined, at: number): boolean {
    while (leaf !== undefined && at >= leaf.keys.length) {
      leaf = leaf.next;
      at = 0;
    }
    return this.#moveTo(leaf, at);
  }

  #moveBackward(leaf: Leaf<V> | undefined, at: number): boolean {
    while (leaf !== undefined && at < 0) {
      leaf = leaf.previous;
      if (leaf !== undefined) at = leaf.keys.length - 1;
    }
    return this.#moveTo(leaf, at);
  }

  #moveTo(leaf: Leaf<V> | undefined, at: number): boolean {
    this.#leaf = leaf;
    this.#at = at;
    this.#changes = this.#map.changes;
    if (leaf === undefined) return false;
    this.key = leaf.keys[at]!;
    return true;
  }
}
