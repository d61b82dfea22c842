/**
 * Knuth-Morris-Pratt search in binary strings. Both the pattern and the texts come from clients and can be
 * megabytes long, where `indexOf` and regular expressions take time proportional to the product of the
 * lengths and cannot pause.
 */
import type { Steps } from "../../lib/steps.ts";

const bytesPerStep = 32 * 1024;

const sameByte = Uint8Array.from({ length: 256 }, (_, byte) => byte);
const asciiLowerCase = sameByte.map((byte) => (byte >= 0x41 && byte <= 0x5a ? byte + 0x20 : byte));

export class SubstringSearch {
  readonly #fold: Uint8Array;
  readonly #pattern: Uint8Array;
  /**
   * For each matched length: the length of the longest proper prefix of the pattern that is also a suffix of
   * the match.
   */
  readonly #fallback: Uint32Array;
  /** Bytes scanned since the last pause, over all texts. */
  #scannedBytes = 0;
  #matched = 0;

  private constructor(length: number, fold: Uint8Array) {
    this.#fold = fold;
    this.#pattern = new Uint8Array(length);
    this.#fallback = new Uint32Array(length + 1);
  }

  /** Prepares a search for a pattern of at least one byte. `ignoreCase` applies to ASCII letters only. */
  static *of(pattern: string, { ignoreCase = false } = {}): Steps<SubstringSearch> {
    const search = new SubstringSearch(pattern.length, ignoreCase ? asciiLowerCase : sameByte);
    for (let at = 0; at < pattern.length; at += bytesPerStep) {
      if (at > 0) yield;
      search.#compile(pattern, at, Math.min(at + bytesPerStep, pattern.length));
    }
    return search;
  }

  /** The offset of the first match at or after `from`, or -1. Searches must not be interleaved. */
  *indexIn(text: string, from = 0): Steps<number> {
    this.#matched = 0;
    for (let at = from; at < text.length; at += bytesPerStep) {
      if (this.#scannedBytes >= bytesPerStep) {
        this.#scannedBytes = 0;
        yield;
      }
      const end = this.#scan(text, at, Math.min(at + bytesPerStep, text.length));
      this.#scannedBytes += end - at;
      if (this.#matched === this.#pattern.length) return end - this.#matched;
    }
    return -1;
  }

  /** The fallbacks are the result of matching the pattern against itself. */
  #compile(pattern: string, from: number, to: number): void {
    for (let at = from; at < to; at++) {
      const byte = this.#fold[pattern.charCodeAt(at)]!;
      this.#pattern[at] = byte;
      if (at > 0) this.#fallback[at + 1] = this.#extend(this.#fallback[at]!, byte);
    }
  }

  /** Returns the offset after the first complete match, or `to`. */
  #scan(text: string, from: number, to: number): number {
    const { length } = this.#pattern;
    let matched = this.#matched;
    let at = from;
    while (at < to && matched < length) matched = this.#extend(matched, this.#fold[text.charCodeAt(at++)]!);
    this.#matched = matched;
    return at;
  }

  #extend(matched: number, byte: number): number {
    let length = matched;
    while (length > 0 && this.#pattern[length] !== byte) length = this.#fallback[length]!;
    return this.#pattern[length] === byte ? length + 1 : 0;
  }
}
