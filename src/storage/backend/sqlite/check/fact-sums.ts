/**
 * Compares what two tables record about the same keys, without a lookup and in any order. One table adds the
 * hash of each fact, and the other subtracts it, so the sums end at 0 if both record the same facts.
 *
 * The hash has 64 bits and is not linear. With a CRC, two facts that have exchanged a field could cancel out.
 * It resists accidents, not an attacker, who could also write valid checksums.
 */

/** Keys are spread over this many sums, so that a mismatch leaves few keys to look up. */
const sumCount = 65_536;

/** 1 for the table that a fact is about, and -1 for the table that refers to it. */
export type Sign = 1 | -1;

/** Call `selectKey`, and for each fact about that key `start`, any of the `mix` methods, and `add`. */
export class FactSums {
  /** Two halves for each sum, which wrap around separately. */
  readonly #sums = new Int32Array(2 * sumCount);
  /** The halves of the current hash, followed by those of the selected key's hash. */
  readonly #state = new Int32Array(4);

  /** Selects the key in the bytes [from, to). */
  selectKey(bytes: Uint8Array, from: number, to: number): void {
    const state = this.#state;
    state[0] = 0x243f6a88;
    state[1] = 0x13198a2e;
    this.mixBytes(bytes, from, to);
    this.#mixWord(0);
    state[2] = state[0];
    state[3] = state[1];
  }

  /** Starts a fact. Those of different kinds do not cancel out. */
  start(kind: number): void {
    const state = this.#state;
    state[0] = state[2]!;
    state[1] = state[3]!;
    this.#mixWord(kind);
  }

  /** `integer` is safe and not negative. */
  mix(integer: number): void {
    this.#mixWord(integer | 0);
    if (integer > 0xffff_ffff) this.#mixWord((integer / 0x1_0000_0000) | 0);
  }

  mixBytes(bytes: Uint8Array, from: number, to: number): void {
    this.#mixWord(to - from);

    let at = from;
    for (; at + 4 <= to; at += 4) {
      this.#mixWord(bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24));
    }

    let rest = 0;
    for (; at < to; at++) rest = (rest << 8) | bytes[at]!;
    this.#mixWord(rest);
  }

  add(sign: Sign): void {
    // The last word must affect all bits of both halves.
    this.#mixWord(0);
    this.#mixWord(0);

    const at = this.#offsetOfKey();
    this.#sums[at]! += sign * this.#state[0]!;
    this.#sums[at + 1]! += sign * this.#state[1]!;
  }

  get isBalanced(): boolean {
    return this.#sums.every((half) => half === 0);
  }

  /** Whether the facts about the selected key, and about those that share its sum, have cancelled out. */
  get isKeyBalanced(): boolean {
    const at = this.#offsetOfKey();
    return this.#sums[at] === 0 && this.#sums[at + 1] === 0;
  }

  #offsetOfKey(): number {
    return 2 * (this.#state[3]! & (sumCount - 1));
  }

  /** Every step can be undone, so hashes that differ stay different while their input is equal. */
  #mixWord(word: number): void {
    const state = this.#state;
    let first = Math.imul(state[0]! ^ word, 0x1e3779b1);
    first ^= first >>> 15;
    let second = Math.imul((state[1]! + first) | 0, 0x5bd1e995);
    second ^= second >>> 13;
    state[0] = (first + second) | 0;
    state[1] = second;
  }
}
