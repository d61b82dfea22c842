/** A binary min-heap ordered by time that supports removing any entry. */
import { assert } from "../../lib/assert.ts";

export interface HeapEntry<T> {
  readonly item: T;
  /** The sort key in milliseconds. Only the heap may change it. */
  keyMs: number;
  /** The entry's position in the heap, or -1 once removed. Only the heap may change it. */
  index: number;
}

export class DeadlineHeap<T> {
  readonly #entries: HeapEntry<T>[] = [];

  get size(): number {
    return this.#entries.length;
  }

  /** The entry with the smallest key. */
  get head(): HeapEntry<T> | undefined {
    return this.#entries[0];
  }

  /** Returns up to `limit` items whose keys are at most `keyMsMax`, in no particular order. */
  peek(keyMsMax: number, limit: number): T[] {
    const items: T[] = [];
    const indexes = [0];
    while (indexes.length > 0 && items.length < limit) {
      const entry = this.#entries[indexes.pop()!];
      if (entry === undefined || entry.keyMs > keyMsMax) continue;

      items.push(entry.item);
      indexes.push(2 * entry.index + 1, 2 * entry.index + 2);
    }
    return items;
  }

  add(keyMs: number, item: T): HeapEntry<T> {
    const entry = { item, keyMs, index: this.#entries.length };
    this.#entries.push(entry);
    this.#siftUp(entry);
    return entry;
  }

  has(entry: HeapEntry<T>): boolean {
    return this.#entries[entry.index] === entry;
  }

  /** Changes the key of an entry in this heap. */
  rekey(entry: HeapEntry<T>, keyMs: number): void {
    assert(this.has(entry), "lease: entry is not in this heap");
    entry.keyMs = keyMs;
    this.#siftUp(entry);
    this.#siftDown(entry);
  }

  remove(entry: HeapEntry<T>): void {
    assert(this.has(entry), "lease: entry is not in this heap");
    const last = this.#entries.pop()!;
    if (last !== entry) {
      last.index = entry.index;
      this.#entries[last.index] = last;
      this.#siftUp(last);
      this.#siftDown(last);
    }
    entry.index = -1;
  }

  #siftUp(entry: HeapEntry<T>): void {
    const entries = this.#entries;
    let index = entry.index;
    while (index > 0) {
      const parent = entries[(index - 1) >> 1]!;
      if (parent.keyMs <= entry.keyMs) break;
      entries[index] = parent;
      const next = parent.index;
      parent.index = index;
      index = next;
    }
    entries[index] = entry;
    entry.index = index;
  }

  #siftDown(entry: HeapEntry<T>): void {
    const entries = this.#entries;
    let index = entry.index;
    for (;;) {
      const left = 2 * index + 1;
      if (left >= entries.length) break;
      const right = left + 1;
      const smaller = right < entries.length && entries[right]!.keyMs < entries[left]!.keyMs ? right : left;
      const child = entries[smaller]!;
      if (child.keyMs >= entry.keyMs) break;
      entries[index] = child;
      child.index = index;
      index = smaller;
    }
    entries[index] = entry;
    entry.index = index;
  }
}
