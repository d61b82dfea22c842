/**
 * Interval tree of the key ranges that a user may read or write, with the same results as etcd's.
 *
 * Any search gives the same result for a well-formed range. But clients can send ranges whose end is not
 * after their start, and old etcd versions stored such permissions. etcd's result then depends on the shape
 * of its tree, and all members must agree at apply time. So this is the same red-black tree (Cormen et al.,
 * chapter 13), built in the order of roles and their permissions, with the same two traversals.
 */
import { type KeyPermission, PermissionType } from "../../codec/auth-row.ts";
import { toBinaryKey } from "../../lib/binary-key.ts";

export type Access = "read" | "write";

/** The half-open interval [from, to). */
export interface Interval {
  readonly from: string;
  readonly to: string;
}

/** Sorts after every key, because no byte is this large. */
const end = "\u0100";
const pointOf = (key: string): Interval => ({ from: key || end, to: `${key}\0` });
const rangeOf = (key: string, rangeEnd: string): Interval => ({
  from: key || end,
  to: rangeEnd === "\0" ? end : rangeEnd,
});

/**
 * An empty `rangeEnd` means a single key; a zero byte means all keys from `key` on. An empty `key` sorts
 * after all others.
 */
export function intervalOf(key: Uint8Array, rangeEnd: Uint8Array): Interval {
  const from = toBinaryKey(key);
  return rangeEnd.length === 0 ? pointOf(from) : rangeOf(from, toBinaryKey(rangeEnd));
}

type Side = 0 | 1;
const [left, right] = [0, 1] as const;
const opposite = (side: Side): Side => (side === left ? right : left);

class PermissionNode implements Interval {
  readonly from: string;
  readonly to: string;
  readonly children: [PermissionNode | undefined, PermissionNode | undefined] = [undefined, undefined];
  parent: PermissionNode | undefined;
  isRed = true;
  /** The largest `to` in this node's subtree. */
  lastTo: string;

  constructor({ from, to }: Interval) {
    this.from = from;
    this.to = this.lastTo = to;
  }
}

export class PermissionTree {
  #root: PermissionNode | undefined;

  /** Builds the tree from those `permissions` that allow `access`. */
  constructor(permissions: Iterable<KeyPermission>, access: Access) {
    for (const { type, key, rangeEnd } of permissions) {
      if (allows(type, access)) this.#insert(new PermissionNode(intervalOf(key, rangeEnd)));
    }
    if (this.#root !== undefined) findLast(this.#root);
  }

  /**
   * Whether etcd would permit every key of the range. The bounds are interpreted like those of a permission.
   */
  covers(key: Uint8Array, rangeEnd: Uint8Array): boolean {
    const query = intervalOf(key, rangeEnd);
    return rangeEnd.length === 0 ? this.#intersects(query) : this.#contains(query);
  }

  #insert(node: PermissionNode): void {
    let side: Side = left;
    for (let next = this.#root; next !== undefined; next = next.children[side]) {
      node.parent = next;
      side = comesBefore(node, next) ? left : right;
    }
    if (node.parent === undefined) this.#root = node;
    else node.parent.children[side] = node;
    this.#balance(node);
  }

  /** Restores the invariant that no red node has a red parent. */
  #balance(node: PermissionNode): void {
    let { parent } = node;
    while (parent?.isRed === true) {
      // The root is black, so a red node has a parent.
      const above: PermissionNode = parent.parent!;
      const side = sideBelow(above, parent);
      const uncle = above.children[opposite(side)];
      above.isRed = true;
      if (uncle?.isRed === true) {
        parent.isRed = uncle.isRed = false;
        node = above;
        parent = node.parent;
        continue;
      }
      if (sideBelow(parent, node) !== side) {
        this.#rotate(parent, side);
        parent = node;
      }
      parent.isRed = false;
      this.#rotate(above, opposite(side));
      break;
    }
    this.#root!.isRed = false;
  }

  /** Rotates `node` down to `side`; its child on the other side replaces it. */
  #rotate(node: PermissionNode, side: Side): void {
    const risen = node.children[opposite(side)]!;
    const moved = risen.children[side];
    const above = node.parent;
    node.children[opposite(side)] = moved;
    if (moved !== undefined) moved.parent = node;
    risen.parent = above;
    if (above === undefined) this.#root = risen;
    else above.children[sideBelow(above, node)] = risen;
    risen.children[side] = node;
    node.parent = risen;
  }

  /** Searches a single root-to-leaf path for an interval that overlaps `query`. */
  #intersects(query: Interval): boolean {
    let node = this.#root;
    while (node !== undefined && compare(query, node) !== 0) {
      const [before, after] = node.children;
      node = before !== undefined && before.lastTo > query.from ? before : after;
    }
    return node !== undefined;
  }

  /** Whether the overlapping intervals cover `query` without a gap. */
  #contains(query: Interval): boolean {
    let from: string | undefined;
    let to = "";
    const isContiguous = visit(this.#root, query, (interval) => {
      if (from === undefined) [from, to] = [interval.from, interval.to];
      else if (to < interval.from) return false;
      else if (interval.to > to) to = interval.to;
      return true;
    });
    return isContiguous && from !== undefined && from <= query.from && to >= query.to;
  }
}

export function allows(type: number, access: Access): boolean {
  if (type === PermissionType.readWrite) return true;
  return type === (access === "read" ? PermissionType.read : PermissionType.write);
}

function comesBefore(a: Interval, b: Interval): boolean {
  return a.from < b.from || (a.from === b.from && a.to < b.to);
}

function sideBelow(parent: PermissionNode, child: PermissionNode): Side {
  return parent.children[left] === child ? left : right;
}

function findLast(node: PermissionNode): string {
  for (const child of node.children) {
    const lastTo = child && findLast(child);
    if (lastTo !== undefined && lastTo > node.lastTo) node.lastTo = lastTo;
  }
  return node.lastTo;
}

/**
 * Returns -1 if `a` is before `b`, 1 if it is after, and 0 if they overlap. A reversed interval can be both;
 * -1 then wins.
 */
function compare(a: Interval, b: Interval): -1 | 0 | 1 {
  if (a.from < b.from && a.to <= b.from) return -1;
  return a.from >= b.to ? 1 : 0;
}

/**
 * Visits the intervals that overlap `query` in order. Stops and returns false when `onOverlap` returns false.
 */
function visit(
  node: PermissionNode | undefined,
  query: Interval,
  onOverlap: (interval: Interval) => boolean,
): boolean {
  if (node === undefined) return true;
  const [before, after] = node.children;
  const side = compare(query, node);
  if (side < 0) return visit(before, query, onOverlap);
  if (side > 0) {
    // `query` starts after this interval, but the subtree may contain longer intervals that reach it.
    if (compare({ from: node.from, to: node.lastTo }, query) !== 0) return true;
    return visit(before, query, onOverlap) && visit(after, query, onOverlap);
  }
  return visit(before, query, onOverlap) && onOverlap(node) && visit(after, query, onOverlap);
}
