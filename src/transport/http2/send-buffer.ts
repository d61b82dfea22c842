import { noBytes } from "../../lib/bytes.ts";

/**
 * Encodes a header block at send time, because the table entries it can reference depend on the blocks sent
 * before it.
 */
export type BlockEncoder = () => Uint8Array;

/** Sent chunks are removed from the front of the list in batches of at least this size. */
const compactAfter = 64;

/** Output that a stream has queued but cannot send yet. Most streams never need one. */
export class SendBuffer {
  /** Whether the stream is in the connection's send queue. */
  isScheduled = false;
  /**
   * If set, END_STREAM follows the queued data: on the trailers, or on the last DATA frame if there are none.
   */
  isFinishing = false;
  trailers: BlockEncoder | undefined = undefined;
  pendingBytes = 0;
  isStreaming = false;
  /** For a streaming response, the pending bytes beyond the stream's window. Maintained by the connection. */
  unreadBytes = 0;
  /** Each message is stored as its length in bytes, followed by its chunks. */
  #chunks: (Uint8Array | number)[] = [];
  #first = 0;
  /** Bytes of the first chunk that have been sent. */
  #offset = 0;
  /** Unsent bytes of the current message. */
  #messageBytes = 0;

  /** Queues one message of `length` bytes (more than 0), the concatenation of `chunks`. */
  push(chunks: readonly Uint8Array[], length: number): void {
    this.#chunks.push(length);
    for (const chunk of chunks) if (chunk.length > 0) this.#chunks.push(chunk);
    this.pendingBytes += length;
  }

  /**
   * Returns the unsent bytes of the first message, which is the most that the next DATA frame may carry. As
   * in grpc-go, every message starts a frame: some clients (eetcd) decode only one message per frame.
   */
  nextMessageBytes(): number {
    if (this.#messageBytes === 0 && this.pendingBytes > 0)
      this.#messageBytes = this.#chunks[this.#first++] as number;
    return this.#messageBytes;
  }

  /** Moves the next `count` bytes, at most `nextMessageBytes()`, into `target`. */
  take(target: Uint8Array, at: number, count: number): void {
    this.pendingBytes -= count;
    this.#messageBytes -= count;
    while (count > 0) {
      const chunk = this.#chunks[this.#first] as Uint8Array;
      const length = Math.min(count, chunk.length - this.#offset);
      // Avoid `subarray` where possible: creating a view costs more than copying a small array.
      target.set(length === chunk.length ? chunk : chunk.subarray(this.#offset, this.#offset + length), at);
      at += length;
      count -= length;
      this.#offset += length;
      if (this.#offset < chunk.length) break;
      this.#offset = 0;
      // Release the sent chunk now instead of at the next compaction.
      this.#chunks[this.#first++] = noBytes;
    }
    if (this.pendingBytes === 0 || this.#first >= Math.max(compactAfter, this.#chunks.length >> 1)) {
      this.#chunks.splice(0, this.#first);
      this.#first = 0;
    }
  }

  /** Discards all unsent data and returns its size in bytes. */
  drop(): number {
    const dropped = this.pendingBytes;
    this.#chunks = [];
    this.#first = 0;
    this.#offset = 0;
    this.#messageBytes = 0;
    this.pendingBytes = 0;
    return dropped;
  }
}
