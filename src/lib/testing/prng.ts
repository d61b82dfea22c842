/**
 * A small seeded pseudorandom number generator (PCG32; O'Neill, 2014), so that random decisions can be
 * replayed from a seed. Not cryptographically secure.
 */
export class Prng {
  /** The 64-bit state as two halves, because bigint arithmetic would be five times slower. */
  #high = 0;
  #low = 0;
  readonly #incrementHigh: number;
  readonly #incrementLow: number;

  /** Equal seeds give equal sequences; `stream` gives independent sequences from one seed. */
  constructor(seed: number | bigint, stream = 0) {
    const increment = (BigInt(stream) << 1n) | 1n;
    [this.#incrementHigh, this.#incrementLow] = halvesOf(increment);
    this.#next32();
    const state = (BigInt(this.#high) << 32n) | BigInt(this.#low);
    [this.#high, this.#low] = halvesOf(state + BigInt(seed));
    this.#next32();
  }

  /** An integer in [0, bound). `bound` must be in [1, 2^32]. */
  below(bound: number): number {
    return Math.floor((this.#next32() / 4294967296) * bound);
  }

  /** True with probability `p`. */
  chance(p: number): boolean {
    return this.#next32() < p * 4294967296;
  }

  /** One of `items`, which must not be empty. */
  pick<T>(items: readonly T[]): T {
    return items[this.below(items.length)]!;
  }

  /** A number in [0, 1), 32 random bits. */
  float(): number {
    return this.#next32() / 4294967296;
  }

  #next32(): number {
    const high = this.#high;
    const low = this.#low;
    const sum = (Math.imul(low, multiplierLow) >>> 0) + this.#incrementLow;
    const carry = sum > 0xffffffff ? 1 : 0;
    this.#low = sum >>> 0;
    const upper = Math.imul(high, multiplierLow) + Math.imul(low, multiplierHigh);
    this.#high = (upper + productHigh(low, multiplierLow) + this.#incrementHigh + carry) >>> 0;
    const mixedLow = ((low >>> 18) | (high << 14)) ^ low;
    const mixedHigh = (high >>> 18) ^ high;
    const xorShifted = (mixedLow >>> 27) | (mixedHigh << 5);
    const rotation = high >>> 27;
    return ((xorShifted >>> rotation) | (xorShifted << (-rotation & 31))) >>> 0;
  }
}

const multiplierHigh = 0x5851f42d;
const multiplierLow = 0x4c957f2d;

const halvesOf = (value: bigint): [number, number] => [
  Number(BigInt.asUintN(32, value >> 32n)),
  Number(BigInt.asUintN(32, value)),
];

/** Returns the upper 32 bits of the product of two 32-bit integers. */
function productHigh(a: number, b: number): number {
  const [aHigh, aLow, bHigh, bLow] = [a >>> 16, a & 0xffff, b >>> 16, b & 0xffff];
  const middle = aHigh * bLow + ((aLow * bLow) >>> 16);
  const other = aLow * bHigh + (middle & 0xffff);
  return aHigh * bHigh + Math.floor(middle / 65536) + Math.floor(other / 65536);
}
