/**
 * A queue of received, unread bytes. It holds only what has arrived, so a length announced by a peer
 * allocates nothing.
 */
import { unclearedBytes } from "../../lib/arena.ts";

/**
 * Smaller chunks are coalesced, so that a peer sending a few bytes at a time cannot fill memory with tiny
 * objects.
 */
const smallBytes = 4 * 1024;
const blockBytes = 64 * 1024;
const two32 = 0x1_0000_0000;

export class ByteQueue {
  readonly #chunks: Uint8Array[] = [];
  /** Read offset in the first chunk. */
  #at = 0;
  /** The block that small chunks are copied into, and its fill level. Its filled part is the last chunk. */
  #block: Uint8Array | undefined;
  #blockUsed = 0;
  #length = 0;

  /** Number of unread bytes. */
  get length(): number {
    return this.#length;
  }

  push(bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    const isFirst = this.#length === 0;
    this.#length += bytes.length;
    if (isFirst || bytes.length >= smallBytes) {
      this.#chunks.push(bytes);
      this.#block = undefined;
    } else this.#copySmall(bytes);
  }

  #copySmall(bytes: Uint8Array): void {
    if (this.#block === undefined || this.#blockUsed + bytes.length > this.#block.length) {
      this.#block = new Uint8Array(blockBytes);
      this.#block.set(bytes);
      this.#blockUsed = bytes.length;
      this.#chunks.push(this.#block.subarray(0, bytes.length));
      return;
    }
    const last = this.#chunks.length - 1;
    const start = this.#blockUsed - this.#chunks[last]!.length;
    this.#block.set(bytes, this.#blockUsed);
    this.#blockUsed += bytes.length;
    this.#chunks[last] = this.#block.subarray(start, this.#blockUsed);
  }

  /** Takes one byte. The queue must not be empty. */
  takeByte(): number {
    const byte = this.#chunks[0]![this.#at]!;
    this.#skip(1);
    return byte;
  }

  /** Takes a big-endian uint64; 8 bytes must be available. Returns Infinity if it is not a safe integer. */
  takeUint64(): number {
    let high = 0;
    let low = 0;
    const first = this.#chunks[0]!;
    if (first.length - this.#at >= 8) {
      const at = this.#at;
      for (let i = 0; i < 4; i++) high = high * 256 + first[at + i]!;
      for (let i = 4; i < 8; i++) low = low * 256 + first[at + i]!;
      this.#skip(8);
    } else {
      for (let i = 0; i < 4; i++) high = high * 256 + this.takeByte();
      for (let i = 0; i < 4; i++) low = low * 256 + this.takeByte();
    }
    const value = high * two32 + low;
    return value <= Number.MAX_SAFE_INTEGER ? value : Number.POSITIVE_INFINITY;
  }

  /**
   * Takes `count` bytes, which must be available. Returns a view if they are in one chunk, otherwise a copy.
   */
  take(count: number): Uint8Array {
    const first = this.#chunks[0];
    if (first === undefined || count === 0) return new Uint8Array(0);
    if (first.length - this.#at >= count) {
      const view = first.subarray(this.#at, this.#at + count);
      this.#skip(count);
      return view;
    }
    const copy = unclearedBytes(count);
    for (let filled = 0; filled < count;) {
      const chunk = this.#chunks[0]!;
      const part = chunk.subarray(this.#at, Math.min(chunk.length, this.#at + count - filled));
      copy.set(part, filled);
      filled += part.length;
      this.#skip(part.length);
    }
    return copy;
  }

  /** Skips bytes of the first chunk. */
  #skip(count: number): void {
    this.#at += count;
    this.#length -= count;
    if (this.#at < this.#chunks[0]!.length) return;
    this.#chunks.shift();
    this.#at = 0;
    if (this.#chunks.length === 0) this.#block = undefined;
  }
}
