/**
 * Counts the keys that exist at the end of a history. It stores a 64-bit keyed hash instead of each key,
 * using 16 to 32 bytes per key. With ten million keys the collision probability is 1 in 300,000, and
 * collisions cannot be crafted without the seed.
 */
import { type HashKey, halfSipHash, randomHashKey } from "../../lib/half-siphash.ts";

/** Initial capacity. The table grows to keep its load factor at or below 0.5. */
const startSlots = 1024;

export class LiveKeys {
  readonly #seed: HashKey;
  /**
   * Two 32-bit words per slot, both zero if it is empty. The lowest bit of the second word is set if the key
   * exists.
   */
  #slots = new Uint32Array(startSlots * 2);
  #used = 0;
  readonly #hash = new Uint32Array(2);
  count = 0;

  constructor(seed: HashKey = randomHashKey()) {
    this.#seed = seed;
  }

  /** Records a put (`isLive` is true) or a deletion. */
  set(key: Uint8Array, isLive: boolean): void {
    halfSipHash(key, this.#seed, this.#hash);
    const high = this.#hash[0]! || 1;
    const low = this.#hash[1]! & ~1;
    const slot = this.#find(this.#slots, high, low);
    const isNew = this.#slots[slot] === 0;
    const before = !isNew && (this.#slots[slot + 1]! & 1) === 1;
    this.#slots[slot] = high;
    this.#slots[slot + 1] = low | (isLive ? 1 : 0);
    this.count += Number(isLive) - Number(before);

    if (!isNew) return;
    this.#used++;
    if (this.#used * 4 > this.#slots.length) this.#grow();
  }

  /** Returns the offset of the key's slot, or of the empty slot where it belongs. */
  #find(slots: Uint32Array, high: number, low: number): number {
    const mask = slots.length / 2 - 1;
    let at = (high ^ low) & mask;
    while (slots[at * 2] !== 0 && (slots[at * 2] !== high || (slots[at * 2 + 1]! & ~1) >>> 0 !== low >>> 0)) {
      at = (at + 1) & mask;
    }
    return at * 2;
  }

  #grow(): void {
    const old = this.#slots;
    const slots = new Uint32Array(old.length * 2);
    for (let at = 0; at < old.length; at += 2) {
      if (old[at] === 0) continue;
      const slot = this.#find(slots, old[at]!, old[at + 1]! & ~1);
      slots[slot] = old[at]!;
      slots[slot + 1] = old[at + 1]!;
    }
    this.#slots = slots;
  }
}
