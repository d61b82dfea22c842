/**
 * Maps string intervals to values and finds the intervals that contain a point. This is an AVL tree ordered
 * by interval start, in which each node stores the maximum end in its subtree. Finding k of n intervals costs
 * O(log n + k).
 *
 * An interval is [from, to), and is unbounded if `to` is undefined. Empty intervals may be stored but never
 * match.
 */

class IntervalNode<V> {
  readonly from: string;
  readonly to: string | undefined;
  value: V;
  left: IntervalNode<V> | undefined = undefined;
  right: IntervalNode<V> | undefined = undefined;
  height = 1;
  /** The maximum `to` in this subtree; undefined means unbounded. */
  maxEnd: string | undefined;

  constructor(from: string, to: string | undefined, value: V) {
    this.from = from;
    this.to = to;
    this.value = value;
    this.maxEnd = to;
  }
}

function isBefore(a: string | undefined, b: string | undefined): boolean {
  return a !== undefined && (b === undefined || a < b);
}

/** Negative if the interval (from, to) sorts before the node's, 0 if they are equal. */
function order<V>(from: string, to: string | undefined, node: IntervalNode<V>): number {
  if (from !== node.from) return from < node.from ? -1 : 1;
  if (to === node.to) return 0;
  return isBefore(to, node.to) ? -1 : 1;
}

function heightOf<V>(node: IntervalNode<V> | undefined): number {
  return node === undefined ? 0 : node.height;
}

function update<V>(node: IntervalNode<V>): void {
  const { left, right } = node;
  node.height = 1 + Math.max(heightOf(left), heightOf(right));
  let maxEnd = node.to;
  if (left !== undefined && isBefore(maxEnd, left.maxEnd)) maxEnd = left.maxEnd;
  if (right !== undefined && isBefore(maxEnd, right.maxEnd)) maxEnd = right.maxEnd;
  node.maxEnd = maxEnd;
}

function rotateRight<V>(node: IntervalNode<V>): IntervalNode<V> {
  const top = node.left!;
  node.left = top.right;
  top.right = node;
  update(node);
  update(top);
  return top;
}

function rotateLeft<V>(node: IntervalNode<V>): IntervalNode<V> {
  const top = node.right!;
  node.right = top.left;
  top.left = node;
  update(node);
  update(top);
  return top;
}

/**
 * Rebalances a node whose subtrees are balanced and differ in height by at most 2. Returns the new subtree
 * root.
 */
function balance<V>(node: IntervalNode<V>): IntervalNode<V> {
  const balanceFactor = heightOf(node.left) - heightOf(node.right);
  if (balanceFactor > 1) {
    const left = node.left!;
    if (heightOf(left.left) < heightOf(left.right)) node.left = rotateLeft(left);
    return rotateRight(node);
  }
  if (balanceFactor < -1) {
    const right = node.right!;
    if (heightOf(right.right) < heightOf(right.left)) node.right = rotateRight(right);
    return rotateLeft(node);
  }
  update(node);
  return node;
}

export class IntervalTree<V> {
  #root: IntervalNode<V> | undefined;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get(from: string, to: string | undefined): V | undefined {
    let node = this.#root;
    while (node !== undefined) {
      const side = order(from, to, node);
      if (side === 0) return node.value;
      node = side < 0 ? node.left : node.right;
    }
    return undefined;
  }

  /** Inserts an interval, or replaces its value if it exists. */
  set(from: string, to: string | undefined, value: V): void {
    this.#root = this.#insert(this.#root, from, to, value);
  }

  /** Returns whether the interval existed. */
  delete(from: string, to: string | undefined): boolean {
    const before = this.#size;
    this.#root = this.#remove(this.#root, from, to);
    return this.#size < before;
  }

  /**
   * Calls `visit` with the value of each interval that contains `point`, ordered by interval start. `visit`
   * must not modify the tree.
   */
  stab(point: string, visit: (value: V) => void): void {
    if (this.#root !== undefined) visitContaining(this.#root, point, visit);
  }

  /** Whether any interval contains `point`. */
  contains(point: string): boolean {
    let node = this.#root;
    // Intervals in the left subtree start earliest. If one of them ends after the point, then either it
    // contains the point or every interval on the right starts after it (Cormen et al., Introduction to
    // Algorithms, interval trees).
    while (node !== undefined && !(node.from <= point && isBefore(point, node.to))) {
      const { left } = node;
      node = left !== undefined && isBefore(point, left.maxEnd) ? left : node.right;
    }
    return node !== undefined;
  }

  /**
   * Iterates over the values of the intervals that start before `to` and end after `from`, ordered by
   * interval start. The tree must not be modified during iteration.
   */
  *overlapping(from: string, to: string | undefined): Generator<V, void, undefined> {
    const stack: IntervalNode<V>[] = [];
    let node = this.#root;
    for (;;) {
      for (; node !== undefined && isBefore(from, node.maxEnd); node = node.left) stack.push(node);
      const next = stack.pop();
      if (next === undefined || !isBefore(next.from, to)) return;

      if (isBefore(from, next.to)) yield next.value;
      node = next.right;
    }
  }

  /** Iterates over the values, ordered by interval start. The tree must not be modified during iteration. */
  *values(): Generator<V, void, undefined> {
    const stack: IntervalNode<V>[] = [];
    let node = this.#root;
    while (node !== undefined || stack.length > 0) {
      for (; node !== undefined; node = node.left) stack.push(node);
      const next = stack.pop()!;
      yield next.value;
      node = next.right;
    }
  }

  /** Throws if a tree invariant is violated. For tests. */
  check(): void {
    let count = 0;
    let before: IntervalNode<V> | undefined;
    const walk = (node: IntervalNode<V> | undefined): void => {
      if (node === undefined) return;
      walk(node.left);
      if (before !== undefined && order(before.from, before.to, node) >= 0)
        throw new Error("intervals out of order");
      before = node;
      count++;
      walk(node.right);
      const { height, maxEnd } = node;
      update(node);
      if (node.height !== height || node.maxEnd !== maxEnd)
        throw new Error("node has a stale height or maxEnd");
      if (Math.abs(heightOf(node.left) - heightOf(node.right)) > 1) throw new Error("node is unbalanced");
    };
    walk(this.#root);
    if (count !== this.#size) throw new Error(`found ${count} intervals, expected ${this.#size}`);
  }

  #insert(
    node: IntervalNode<V> | undefined,
    from: string,
    to: string | undefined,
    value: V,
  ): IntervalNode<V> {
    if (node === undefined) {
      this.#size++;
      return new IntervalNode(from, to, value);
    }
    const side = order(from, to, node);
    if (side === 0) {
      node.value = value;
      return node;
    }
    if (side < 0) node.left = this.#insert(node.left, from, to, value);
    else node.right = this.#insert(node.right, from, to, value);
    return balance(node);
  }

  #remove(
    node: IntervalNode<V> | undefined,
    from: string,
    to: string | undefined,
  ): IntervalNode<V> | undefined {
    if (node === undefined) return undefined;
    const side = order(from, to, node);
    if (side < 0) node.left = this.#remove(node.left, from, to);
    else if (side > 0) node.right = this.#remove(node.right, from, to);
    else {
      this.#size--;
      if (node.left === undefined) return node.right;
      if (node.right === undefined) return node.left;
      const { first, rest } = takeFirst(node.right);
      first.left = node.left;
      first.right = rest;
      node = first;
    }
    return balance(node);
  }
}

function takeFirst<V>(node: IntervalNode<V>): { first: IntervalNode<V>; rest: IntervalNode<V> | undefined } {
  if (node.left === undefined) return { first: node, rest: node.right };
  const { first, rest } = takeFirst(node.left);
  node.left = rest;
  return { first, rest: balance(node) };
}

function visitContaining<V>(node: IntervalNode<V>, point: string, visit: (value: V) => void): void {
  const { left, right } = node;
  if (left !== undefined && isBefore(point, left.maxEnd)) visitContaining(left, point, visit);
  if (point < node.from) return;
  if (isBefore(point, node.to)) visit(node.value);
  if (right !== undefined && isBefore(point, right.maxEnd)) visitContaining(right, point, visit);
}
