/**
 * Inserts an item into a sorted list at the position where etcd puts it.
 *
 * etcd appends a new permission and calls Go's unstable `sort.Sort`, which may reorder permissions with the
 * same start key. Their order matters, because a repeated grant replaces only the first. etcd and etclite
 * members must agree, so this reproduces Go's sort (pattern-defeating quicksort: Peters, arXiv 2106.05123)
 * for a sorted list with one appended item.
 */
import { binarySearch } from "../../lib/binary-search.ts";

/** Maximum length that is sorted by insertion sort. */
const insertionMax = 12;
/** From this length on, Go shifts a single misplaced item into position, which is equivalent to insertion. */
const movingMin = 50;

export type IsBefore<Item> = (a: Item, b: Item) => boolean;

export function addSorted<Item>(sorted: readonly Item[], item: Item, isBefore: IsBefore<Item>): Item[] {
  if (sorted.length + 1 >= movingMin) {
    const position = binarySearch(sorted.length, (at) => isBefore(item, sorted[at]!));
    return sorted.toSpliced(position, 0, item);
  }

  const items = [...sorted, item];
  new Sorter(items, isBefore).sort(0, items.length);
  return items;
}

/** Sorts fewer than `movingMin` items, which is too few to trigger Go's heapsort fallback. */
class Sorter<Item> {
  readonly #items: Item[];
  readonly #isBefore: IsBefore<Item>;

  constructor(items: Item[], isBefore: IsBefore<Item>) {
    this.#items = items;
    this.#isBefore = isBefore;
  }

  /** Sorts the half-open range [from, to). All ranges in this class are half-open. */
  sort(from: number, to: number): void {
    let wasBalanced = true;
    let wasPartitioned = true;
    while (to - from > insertionMax) {
      const length = to - from;
      if (!wasBalanced) this.#scatter(from, length);
      const { pivot, isRising } = this.#choosePivot(from, length);
      if (wasBalanced && wasPartitioned && isRising && this.#isSorted(from, to)) return;
      if (from > 0 && !this.#less(from - 1, pivot)) {
        from = this.#partitionEqual(from, to, pivot);
        continue;
      }
      const partition = this.#partition(from, to, pivot);
      const { middle } = partition;
      wasPartitioned = partition.wasPartitioned;
      wasBalanced = Math.min(middle - from, to - middle) >= Math.floor(length / 8);
      // Recurse into the shorter partition, as Go does, and loop on the other.
      if (middle - from < to - middle) {
        this.sort(from, middle);
        from = middle + 1;
      } else {
        this.sort(middle + 1, to);
        to = middle;
      }
    }
    this.#insert(from, to);
  }

  #insert(from: number, to: number): void {
    for (let next = from + 1; next < to; next++) {
      for (let at = next; at > from && this.#less(at, at - 1); at--) this.#swap(at, at - 1);
    }
  }

  #less(a: number, b: number): boolean {
    return this.#isBefore(this.#items[a]!, this.#items[b]!);
  }

  #swap(a: number, b: number): void {
    const items = this.#items;
    [items[a], items[b]] = [items[b]!, items[a]!];
  }

  #isSorted(from: number, to: number): boolean {
    for (let at = from + 1; at < to; at++) if (this.#less(at, at - 1)) return false;
    return true;
  }

  /** Median of three. `isRising` is true if the three were already in order. */
  #choosePivot(from: number, length: number): { pivot: number; isRising: boolean } {
    const quarter = length >> 2;
    let [a, b, c] = [from + quarter, from + 2 * quarter, from + 3 * quarter];
    let isRising = true;
    if (this.#less(b, a)) [a, b, isRising] = [b, a, false];
    if (this.#less(c, b)) [b, c, isRising] = [c, b, false];
    if (this.#less(b, a)) [a, b, isRising] = [b, a, false];
    return { pivot: b, isRising };
  }

  /** Partitions around the pivot. `wasPartitioned` is true if no swap was needed. */
  #partition(from: number, to: number, pivot: number): { middle: number; wasPartitioned: boolean } {
    this.#swap(from, pivot);
    let [low, high] = [from + 1, to - 1];
    for (let swaps = 0; ; swaps++) {
      while (low <= high && this.#less(low, from)) low++;
      while (low <= high && !this.#less(high, from)) high--;
      if (low > high) {
        this.#swap(high, from);
        return { middle: high, wasPartitioned: swaps === 0 };
      }
      this.#swap(low++, high--);
    }
  }

  /**
   * Moves the items equal to the pivot to the front, given that none is smaller. Returns the index of the
   * first larger item.
   */
  #partitionEqual(from: number, to: number, pivot: number): number {
    this.#swap(from, pivot);
    let [low, high] = [from + 1, to - 1];
    for (;;) {
      while (low <= high && !this.#less(from, low)) low++;
      while (low <= high && this.#less(from, high)) high--;
      if (low > high) return low;
      this.#swap(low++, high--);
    }
  }

  /** Swaps the three middle items to pseudorandom positions (xorshift64, seeded with the length). */
  #scatter(from: number, length: number): void {
    let random = BigInt(length);
    const bits = 32 - Math.clz32(length);
    const middle = from + 2 * (length >> 2);
    for (let at = middle - 1; at <= middle + 1; at++) {
      random ^= BigInt.asUintN(64, random << 13n);
      random ^= random >> 7n;
      random ^= BigInt.asUintN(64, random << 17n);
      const other = Number(BigInt.asUintN(bits, random));
      this.#swap(at, from + (other < length ? other : other - length));
    }
  }
}
