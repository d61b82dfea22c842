/**
 * Assigns rows to pages in a streaming fashion, using only their lengths. The counting pass and the writing
 * pass share this code, so they always produce the same layout.
 *
 * Pages are filled completely: most rows are revisions, and nothing is ever inserted between those.
 */
import { elementBytes, pageBytes, pageHeaderBytes } from "./format.ts";

/**
 * Returns the number of pages needed for a node of `bytes` bytes. A row larger than a page gets its own node.
 */
export function pagesFor(bytes: number): number {
  return Math.ceil(bytes / pageBytes);
}

/** The leaf that is being filled. */
export class LeafFill {
  rows = 0;
  bytes = pageHeaderBytes;

  /** Whether another row fits. The first row always fits, regardless of its size. */
  fits(keyBytes: number, valueBytes: number): boolean {
    return this.rows === 0 || this.bytes + elementBytes + keyBytes + valueBytes <= pageBytes;
  }

  add(keyBytes: number, valueBytes: number): void {
    this.rows++;
    this.bytes += elementBytes + keyBytes + valueBytes;
  }

  clear(): void {
    this.rows = 0;
    this.bytes = pageHeaderBytes;
  }
}

/**
 * A branch's reference to a child page, with the child's first key (only its length in the counting pass).
 */
export interface Child<Key> {
  readonly key: Key;
  readonly keyBytes: number;
  readonly page: number;
}

/** Creates a branch page for `children`, with a total size of `bytes`, and returns its ID. */
export type EmitBranch<Key> = (children: readonly Child<Key>[], bytes: number) => number;

/** The branch page being filled on one level, plus at most one child that does not fit. */
interface Level<Key> {
  children: Child<Key>[];
  /** The number of children that fit in one page, and their size. */
  fit: number;
  bytes: number;
}

/**
 * Builds the branch levels bottom-up. bbolt assumes that a branch has at least two children and panics when
 * deleting from one that has fewer. A full page is therefore emitted only once two more children are waiting,
 * so that the last page never has just one.
 */
export class BranchLevels<Key> {
  readonly #emit: EmitBranch<Key>;
  readonly #levels: Level<Key>[] = [];

  constructor(emit: EmitBranch<Key>) {
    this.#emit = emit;
  }

  /** Adds the next leaf. */
  add(child: Child<Key>): void {
    this.#add(0, child);
  }

  /** Emits the remaining pages and returns the root page ID. Requires at least one leaf. */
  finish(): number {
    for (let at = 0; ; at++) {
      const { children, fit } = this.#levels[at]!;
      // Every emitted page leaves two children pending, so a single child is the only page on its level.
      if (children.length === 1) return children[0]!.page;
      if (fit === children.length || fit < 3) this.#emitFirst(at, children.length);
      else {
        this.#emitFirst(at, fit - 1);
        this.#emitFirst(at, 2);
      }
    }
  }

  #add(at: number, child: Child<Key>): void {
    this.#levels[at] ??= emptyLevel();
    const level = this.#levels[at];
    const { children } = level;
    const bytes = level.bytes + elementBytes + child.keyBytes;
    // A branch always takes two children, even if their keys need overflow pages.
    if (level.fit === children.length && (level.fit < 2 || bytes <= pageBytes)) {
      level.fit++;
      level.bytes = bytes;
    }
    children.push(child);
    if (children.length - level.fit < 2) return;
    this.#emitFirst(at, level.fit);
  }

  /** Emits the first `count` children of a level as one page and keeps the rest pending. */
  #emitFirst(at: number, count: number): void {
    const { children } = this.#levels[at]!;
    const first = children.slice(0, count);
    this.#levels[at] = emptyLevel();
    let bytes = pageHeaderBytes;
    for (const { keyBytes } of first) bytes += elementBytes + keyBytes;
    const { key, keyBytes } = first[0]!;
    const page = this.#emit(first, bytes);
    for (const child of children.slice(count)) this.#add(at, child);
    this.#add(at + 1, { key, keyBytes, page });
  }
}

function emptyLevel<Key>(): Level<Key> {
  return { children: [], fit: 0, bytes: pageHeaderBytes };
}
