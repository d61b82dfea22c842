/** A seeded random number generator, so that a failed run can be reproduced. */
import { crc32 } from "node:zlib";

export class Random {
  readonly seed: number;
  #a: number;

  constructor(seed: number) {
    this.seed = seed >>> 0;
    this.#a = this.seed;
  }

  /** Returns an unsigned 32-bit integer (mulberry32). */
  next(): number {
    this.#a = (this.#a + 0x6d2b79f5) | 0;
    let t = Math.imul(this.#a ^ (this.#a >>> 15), 1 | this.#a);
    t = (t + Math.imul(t ^ (t >>> 7), 61 | t)) ^ t;
    return (t ^ (t >>> 14)) >>> 0;
  }

  /** Returns an integer in [0, bound). */
  below(bound: number): number {
    return Math.floor((this.next() / 2 ** 32) * bound);
  }

  /** Returns an integer in [low, high]. */
  between(low: number, high: number): number {
    return low + this.below(high - low + 1);
  }

  chance(probability: number): boolean {
    return this.next() / 2 ** 32 < probability;
  }

  pick<T>(items: readonly T[]): T {
    return items[this.below(items.length)] as T;
  }

  bytes(length: number): Uint8Array {
    const bytes = new Uint8Array(length);
    for (let i = 0; i < length; i++) bytes[i] = this.next();
    return bytes;
  }

  /** Returns an independent generator, so that parts of a run do not affect each other's sequences. */
  fork(): Random {
    return new Random(this.next());
  }
}

/** Returns the generator of one part of a run. The part makes the same choices whichever other parts run. */
export function randomFor(seed: number, part: string): Random {
  return new Random(crc32(part, seed));
}

/**
 * Returns `count` of `items`, or all if there are fewer, in their order. The rank of an item depends only on
 * the seed and its name. With a choice by position, one file that exists in only some runs would change the
 * whole sample.
 */
export function sampleByName<T extends { readonly name: string }>(
  seed: number,
  items: readonly T[],
  count: number,
): T[] {
  const rankOf = ({ name }: T) => randomFor(seed, name).next();
  const ranked = items.toSorted((a, b) => rankOf(a) - rankOf(b));
  const chosen = new Set(ranked.slice(0, count));
  return items.filter((item) => chosen.has(item));
}

/** Parses the `--seed` option, or generates a seed if it is absent. */
export function seedFrom(option: string | undefined): number {
  if (option === undefined) return (Date.now() ^ (process.pid << 16)) >>> 0;
  const seed = Number(option);
  if (!Number.isInteger(seed)) throw new Error(`--seed must be an integer, got ${option}`);
  return seed >>> 0;
}
