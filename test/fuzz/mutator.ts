/**
 * Mutations that tend to expose parser bugs: bit flips, boundary values, and duplicated, moved or deleted
 * ranges.
 */
import type { Random } from "../framework/random.ts";

const edges = [
  0n,
  1n,
  0x7fn,
  0x80n,
  0xffn,
  0x7fffn,
  0xffffn,
  0x7fff_ffffn,
  0xffff_ffffn,
  1n << 53n,
  (1n << 63n) - 1n,
  (1n << 64n) - 1n,
];

export class Mutator {
  readonly #random: Random;
  readonly #dictionary: readonly Uint8Array[];
  readonly #bytesMax: number;

  constructor(random: Random, dictionary: readonly (string | Uint8Array)[], bytesMax: number) {
    this.#random = random;
    this.#dictionary = dictionary.map((token) =>
      typeof token === "string" ? new TextEncoder().encode(token) : token,
    );
    this.#bytesMax = bytesMax;
  }

  /** Returns a mutated copy of `input`, possibly spliced with part of `other`. */
  mutate(input: Uint8Array, other: Uint8Array): Uint8Array {
    const random = this.#random;
    // `slice` of a Buffer would share its memory.
    let bytes: Uint8Array = new Uint8Array(input);
    for (let changes = 1 << random.below(4); changes > 0; changes--) bytes = this.#change(bytes, other);
    return bytes.subarray(0, this.#bytesMax);
  }

  /**
   * Sometimes repeats a short range up to the size limit, to expose code that is slow only on large inputs.
   */
  #repeat(bytes: Uint8Array, at: number): Uint8Array {
    const random = this.#random;
    const part = bytes.slice(at, at + random.between(1, 3));
    const times = Math.floor((this.#bytesMax - bytes.length) / Math.max(part.length, 1));
    return random.chance(0.3) && times > 0 ? spliced(bytes, at, at, repeated(part, times)) : bytes;
  }

  #change(bytes: Uint8Array, other: Uint8Array): Uint8Array {
    const random = this.#random;
    const at = this.#offset(bytes);
    const length = this.#length(bytes.length - at);
    switch (random.below(10)) {
      case 0:
        if (at < bytes.length) bytes[at]! ^= 1 << random.below(8);
        return bytes;
      case 1:
        if (at < bytes.length) bytes[at] = random.below(256);
        return bytes;
      case 2:
        if (at < bytes.length) bytes[at]! += random.between(-16, 16);
        return bytes;
      case 3:
        return this.#number(bytes, at);
      case 4:
        return spliced(bytes, at, at + length, new Uint8Array(0));
      case 5:
        return spliced(bytes, at, at, bytes.slice(at, at + length));
      case 6:
        return spliced(bytes, at, at, random.bytes(random.between(1, 8)));
      case 7: {
        const from = random.below(other.length + 1);
        const part = other.subarray(from, from + this.#length(other.length - from));
        return spliced(bytes, at, random.chance(0.5) ? at : at + part.length, part);
      }
      case 8:
        return this.#repeat(bytes, at);
      default: {
        if (this.#dictionary.length === 0) return bytes;
        const token = random.pick(this.#dictionary);
        return spliced(bytes, at, random.chance(0.5) ? at : at + token.length, token);
      }
    }
  }

  /** Picks a random offset, preferring non-zero bytes because files contain a lot of unread padding. */
  #offset(bytes: Uint8Array): number {
    let at = this.#random.below(bytes.length + 1);
    for (let tries = 0; tries < 10 && bytes[at] === 0; tries++) at = this.#random.below(bytes.length + 1);
    return at;
  }

  /** Picks a length, usually a short one, because a long range changes too much at once. */
  #length(most: number): number {
    return Math.min(
      most,
      this.#random.chance(0.8) ? this.#random.between(1, 16) : this.#random.below(most + 1),
    );
  }

  /** Writes a 1, 2, 4 or 8-byte number at or near a boundary value, in either byte order. */
  #number(bytes: Uint8Array, at: number): Uint8Array {
    const random = this.#random;
    const number = new Uint8Array(8);
    const value = random.pick(edges) + BigInt(random.between(-1, 1));
    new DataView(number.buffer).setBigUint64(0, BigInt.asUintN(64, value));
    const part = number.subarray(8 - (1 << random.below(4)));
    if (random.chance(0.5)) part.reverse();
    bytes.set(part.subarray(0, bytes.length - at), at);
    return bytes;
  }
}

function repeated(part: Uint8Array, times: number): Uint8Array {
  const result = new Uint8Array(part.length * times);
  for (let at = 0; at < result.length; at += part.length) result.set(part, at);
  return result;
}

function spliced(bytes: Uint8Array, from: number, to: number, part: Uint8Array): Uint8Array<ArrayBuffer> {
  const rest = bytes.subarray(to);
  const result = new Uint8Array(from + part.length + rest.length);
  result.set(bytes.subarray(0, from));
  result.set(part, from);
  result.set(rest, from + part.length);
  return result;
}
