/** A fixed-size Bloom filter for keys. At 13 bits per key, the false positive rate is about 1 in 150. */
import { crc32 } from "../../../../runtime/crc32.ts";

const probes = 4;

export class KeyFilter {
  readonly #words: Int32Array;
  readonly #mask: number;

  /**
   * The size of `memory` must be a power of two. It is either zeroed or filled by another filter; two threads
   * may share it if only one adds keys.
   */
  constructor(memory: ArrayBufferLike) {
    this.#words = new Int32Array(memory);
    this.#mask = memory.byteLength * 8 - 1;
  }

  /** Returns true if the key was certainly new. */
  add(key: Uint8Array): boolean {
    let at = crc32(key) | 0;
    const step = stepOf(at);
    let newBits = 0;
    for (let i = 0; i < probes; i++) {
      const bit = at & this.#mask;
      const word = this.#words[bit >>> 5]!;
      newBits |= ~word & (1 << (bit & 31));
      this.#words[bit >>> 5] = word | (1 << (bit & 31));
      at = (at + step) | 0;
    }
    return newBits !== 0;
  }

  mayHave(key: Uint8Array): boolean {
    let at = crc32(key) | 0;
    const step = stepOf(at);
    for (let i = 0; i < probes; i++) {
      const bit = at & this.#mask;
      if ((this.#words[bit >>> 5]! & (1 << (bit & 31))) === 0) return false;
      at = (at + step) | 0;
    }
    return true;
  }
}

/**
 * Derives the second hash by multiplication, because a CRC with a different seed would differ only by a
 * constant.
 */
const stepOf = (hash: number): number => Math.imul(hash ^ (hash >>> 15), 0x9e3779b1) | 1;
