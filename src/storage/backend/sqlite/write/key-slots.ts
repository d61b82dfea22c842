/**
 * Numbers distinct keys in the order of their arrival, and sorts them. The keys are in one array: as strings
 * in a Map, they would take three times the memory, and the garbage collector would visit each of them.
 */
import { compareRanges, copyBytes } from "../../../../lib/bytes.ts";
import { halfSipHash, randomHashKey } from "../../../../lib/half-siphash.ts";

const startBytes = 16 * 1024;

export class KeySlots {
  /** The number of keys, which is also the slot of the next new one. */
  count = 0;

  #bytes = new Uint8Array(startBytes);
  /** The key of a slot ends where that of the next one starts. */
  readonly #starts: Uint32Array;
  /** A hash table that is at most half full. An entry is a slot plus 1, or 0, and then its key's hash. */
  readonly #table: Uint32Array;
  /** Clients choose the keys, so the hash is keyed. */
  readonly #hashKey = randomHashKey();
  readonly #hash = new Uint32Array(2);

  /** The caller must not add more than `keysMax` keys. */
  constructor(keysMax: number) {
    this.#starts = new Uint32Array(keysMax + 1);
    this.#table = new Uint32Array(2 * 2 ** Math.ceil(Math.log2(2 * keysMax)));
  }

  /** The total length of the keys. */
  get keyBytes(): number {
    return this.#starts[this.count]!;
  }

  /** Returns the key's slot. A new key is copied, and gets the next one. */
  slotOf(key: Uint8Array): number {
    halfSipHash(key, this.#hashKey, this.#hash);
    const hash = this.#hash[0]!;
    const table = this.#table;
    const mask = table.length - 1;

    let at = (hash << 1) & mask;
    for (; table[at] !== 0; at = (at + 2) & mask) {
      const slot = table[at]! - 1;
      if (table[at + 1] === hash && this.#hasKey(slot, key)) return slot;
    }

    this.#append(key);
    table[at] = this.count;
    table[at + 1] = hash;
    return this.count - 1;
  }

  /** Returns a view, which is valid until `clear`. */
  keyOf(slot: number): Uint8Array {
    return this.#bytes.subarray(this.#starts[slot], this.#starts[slot + 1]);
  }

  /** Returns the slots in the order of their keys. This is Bentley and Sedgewick's multikey quicksort. */
  sorted(): Uint32Array {
    const slots = new Uint32Array(this.count).map((_, slot) => slot);

    // The keys in each range [from, to) of `slots` have `depth` bytes in common.
    const ranges = [{ from: 0, to: slots.length, depth: 0 }];
    for (let range = ranges.pop(); range !== undefined; range = ranges.pop()) {
      const { from, to, depth } = range;
      const { lessEnd, greaterAt } = this.#partition(slots, from, to, depth);
      if (lessEnd - from > 1) ranges.push({ from, to: lessEnd, depth });
      if (to - greaterAt > 1) ranges.push({ from: greaterAt, to, depth });
      if (greaterAt - lessEnd > 1) ranges.push({ from: lessEnd, to: greaterAt, depth: depth + 1 });
    }
    return slots;
  }

  clear(): void {
    this.count = 0;
    this.#table.fill(0);
  }

  #hasKey(slot: number, key: Uint8Array): boolean {
    return compareRanges(this.#bytes, this.#starts[slot]!, this.#starts[slot + 1]!, key, 0, key.length) === 0;
  }

  #append(key: Uint8Array): void {
    const start = this.keyBytes;
    const end = start + key.length;
    if (end > this.#bytes.length) {
      const bytes = new Uint8Array(2 * end);
      bytes.set(this.#bytes);
      this.#bytes = bytes;
    }
    copyBytes(this.#bytes, start, key, 0, key.length);
    this.count++;
    this.#starts[this.count] = end;
  }

  /** Orders a range into the keys whose byte at `depth` is less than, equal to and greater than a pivot's. */
  #partition(slots: Uint32Array, from: number, to: number, depth: number): Partition {
    const pivot = this.#byteOf(slots[(from + to) >>> 1]!, depth);
    let lessEnd = from;
    let greaterAt = to;
    for (let at = from; at < greaterAt;) {
      const slot = slots[at]!;
      const byte = this.#byteOf(slot, depth);
      if (byte < pivot) {
        slots[at++] = slots[lessEnd]!;
        slots[lessEnd++] = slot;
      } else if (byte > pivot) {
        slots[at] = slots[--greaterAt]!;
        slots[greaterAt] = slot;
      } else {
        at++;
      }
    }
    return { lessEnd, greaterAt };
  }

  /** Returns -1 beyond the end of the key. */
  #byteOf(slot: number, depth: number): number {
    const at = this.#starts[slot]! + depth;
    return at < this.#starts[slot + 1]! ? this.#bytes[at]! : -1;
  }
}

interface Partition {
  readonly lessEnd: number;
  readonly greaterAt: number;
}
