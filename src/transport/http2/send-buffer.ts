/** Encodes a header block at the moment it is sent: what it may refer to depends on the blocks sent before. */
export type BlockMaker = () => Uint8Array;

/** Pieces that were sent are dropped from the front of the list in batches of this many. */
const compactAfter = 64;

const nothing = new Uint8Array(0);

/** What one stream has to send and may not send yet. Most streams never have one. */
export class SendBuffer {
  /** In the connection's line of streams that have something to send. */
  isScheduled = false;
  /** Once the pieces are gone, END_STREAM goes out: on the trailers, or on the last DATA frame without any. */
  isFinishing = false;
  trailers: BlockMaker | undefined = undefined;
  pendingBytes = 0;
  isStreaming = false;
  /** Of a streaming response, the pending bytes beyond the stream's window. The connection maintains it. */
  unreadBytes = 0;
  /** Each message is its length in bytes, followed by its chunks. */
  #pieces: (Uint8Array | number)[] = [];
  #first = 0;
  /** How much of the first piece was sent. */
  #offset = 0;
  /** Unsent bytes of the current message. */
  #messageBytes = 0;

  /** Queues one message of `length` bytes (more than 0), the concatenation of `chunks`. */
  push(chunks: readonly Uint8Array[], length: number): void {
    this.#pieces.push(length);
    for (const chunk of chunks) if (chunk.length > 0) this.#pieces.push(chunk);
    this.pendingBytes += length;
  }

  /**
   * Returns the unsent bytes of the first message, which is the most that the next DATA frame may carry. As in grpc-go,
   * every message starts a frame: some clients (eetcd) decode only one message per frame.
   */
  nextMessageBytes(): number {
    if (this.#messageBytes === 0 && this.pendingBytes > 0)
      this.#messageBytes = this.#pieces[this.#first++] as number;
    return this.#messageBytes;
  }

  /** Moves the next `count` bytes, at most `nextMessageBytes()`, into `target`. */
  take(target: Uint8Array, at: number, count: number): void {
    this.pendingBytes -= count;
    this.#messageBytes -= count;
    while (count > 0) {
      const piece = this.#pieces[this.#first] as Uint8Array;
      const length = Math.min(count, piece.length - this.#offset);
      // A view of a small array costs more than copying the array.
      target.set(length === piece.length ? piece : piece.subarray(this.#offset, this.#offset + length), at);
      at += length;
      count -= length;
      this.#offset += length;
      if (this.#offset < piece.length) break;
      this.#offset = 0;
      // What was sent is not kept until the list is cut.
      this.#pieces[this.#first++] = nothing;
    }
    if (this.pendingBytes === 0 || this.#first >= Math.max(compactAfter, this.#pieces.length >> 1)) {
      this.#pieces.splice(0, this.#first);
      this.#first = 0;
    }
  }

  /** Forgets what was not sent. Returns how many bytes that was. */
  drop(): number {
    const dropped = this.pendingBytes;
    this.#pieces = [];
    this.#first = 0;
    this.#offset = 0;
    this.#messageBytes = 0;
    this.pendingBytes = 0;
    return dropped;
  }
}
