/**
 * Size of the message prefix: a compression flag and the length (gRPC over HTTP/2,
 * "Length-Prefixed-Message").
 */
export const messagePrefixBytes = 5;
/** Minimum buffer size for a fragmented message. */
const minCapacity = 256;
const empty = Buffer.alloc(0);

/**
 * Buffers messages that span DATA frames or have not been consumed yet. Returned messages are views that are
 * never overwritten. Regardless of the length that a prefix declares, allocation is limited to the
 * reservation or twice the bytes received.
 */
export class Deframer {
  #bytes: Buffer = empty;
  #start = 0;
  #end = 0;

  /** Number of buffered bytes. */
  get heldBytes(): number {
    return this.#end - this.#start;
  }

  get allocatedBytes(): number {
    return this.#bytes.length;
  }

  /** Appends `source[from, to)`. Up to `reservedBytes` may be allocated in advance. */
  append(source: Uint8Array, from: number, to: number, reservedBytes = 0): void {
    const count = to - from;
    if (this.#bytes.length - this.#end < count) this.#grow(count, reservedBytes);
    this.#bytes.set(source.subarray(from, to), this.#end);
    this.#end += count;
  }

  #grow(count: number, reservedBytes: number): void {
    const held = this.heldBytes;
    const needed = held + count;
    // Stream windows are powers of two, so a message that waits at the end of its window wastes nothing.
    const rounded = held === 0 ? needed : 2 ** Math.ceil(Math.log2(needed));
    let capacity = Math.max(rounded, minCapacity, reservedBytes);
    const announced = this.hasPrefix ? this.messageLength + messagePrefixBytes : 0;
    if (announced > held) capacity = Math.min(capacity, Math.max(announced, needed));
    this.#moveTo(capacity);
  }

  #moveTo(capacity: number): void {
    const held = this.heldBytes;
    const larger = Buffer.allocUnsafeSlow(capacity);
    larger.set(this.#bytes.subarray(this.#start, this.#end));
    this.#bytes = larger;
    this.#start = 0;
    this.#end = held;
  }

  get hasPrefix(): boolean {
    return this.#end - this.#start >= messagePrefixBytes;
  }

  /** Compression flag of the first message. Requires `hasPrefix`. */
  get messageFlag(): number {
    return this.#bytes[this.#start]!;
  }

  get messageLength(): number {
    return this.#bytes.readUInt32BE(this.#start + 1);
  }

  /**
   * The length of the first message or, once a gzip message is complete, the size in its trailer (RFC 1952)
   * if that is more.
   */
  get declaredBytes(): number {
    const length = this.messageLength;
    if (this.messageFlag !== 1 || !this.hasMessage || length < 4) return length;
    return Math.max(length, this.#bytes.readUInt32LE(this.#start + messagePrefixBytes + length - 4));
  }

  get hasMessage(): boolean {
    return this.hasPrefix && this.heldBytes - messagePrefixBytes >= this.messageLength;
  }

  /** Bytes that are missing from the first message. Requires `hasPrefix`. */
  get missingBytes(): number {
    return messagePrefixBytes + this.messageLength - this.heldBytes;
  }

  /** Removes and returns the first message, without its prefix. Requires `hasMessage`. */
  take(): Uint8Array {
    const from = this.#start + messagePrefixBytes;
    const to = from + this.messageLength;
    this.#start = to;
    const message = new Uint8Array(this.#bytes.buffer, this.#bytes.byteOffset + from, to - from);
    // A small remainder must not keep a large buffer alive.
    if (this.heldBytes === 0) this.drop();
    else if (this.heldBytes < this.#bytes.length / 4) this.#moveTo(this.heldBytes);
    return message;
  }

  /** Frees the capacity that was allocated in advance. */
  trim(): void {
    this.#moveTo(this.heldBytes);
  }

  /** Discards all buffered bytes. */
  drop(): void {
    this.#bytes = empty;
    this.#start = 0;
    this.#end = 0;
  }
}
