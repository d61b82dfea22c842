/**
 * The unacknowledged appends sent to one follower. The window is limited by count and bytes, so that
 * pipelining (dissertation 10.2.1) cannot overwhelm a slow follower.
 */
import { assert } from "../../lib/assert.ts";
import { type ByteLimit, currentBytes } from "../../lib/byte-limit.ts";

export interface InflightLimits {
  /** Maximum unacknowledged messages per follower. */
  readonly maxMessages: number;
  /** Soft limit: the message that crosses it is still sent. Infinity disables it. */
  readonly maxBytes: ByteLimit;
}

/** The window with which a follower starts to catch up: two seconds at 256 kbit/s. */
const rampStartBytes = 64 * 1024;
/**
 * The window then grows by this fraction of the acknowledged bytes. A failure makes the leader resend at most
 * the window.
 */
const rampFraction = 1 / 8;

export class Inflights {
  /**
   * A further limit on the bytes in flight, which adapts a catch-up to the link's speed. The leader sets it
   * to Infinity once the follower has acknowledged the commit index (leader/append-response.ts).
   */
  rampBytes = rampStartBytes;
  readonly #limits: InflightLimits;
  /** Parallel ring buffers with each message's last index and size. They grow on demand. */
  #indexes: number[] = [];
  #sizes: number[] = [];
  #start = 0;
  #count = 0;
  #bytes = 0;

  constructor(limits: InflightLimits) {
    this.#limits = limits;
  }

  get count(): number {
    return this.#count;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get full(): boolean {
    const { maxMessages, maxBytes } = this.#limits;
    return this.#count >= maxMessages || this.#bytes >= Math.min(currentBytes(maxBytes), this.rampBytes);
  }

  /**
   * Records a message whose last entry is `index`. Indexes must increase, and the window must not be full.
   */
  add(index: number, bytes: number): void {
    assert(!this.full, "raft: message added to a full in-flight window");
    if (this.#count === this.#indexes.length) this.#grow();
    const at = (this.#start + this.#count) % this.#indexes.length;
    this.#indexes[at] = index;
    this.#sizes[at] = bytes;
    this.#count++;
    this.#bytes += bytes;
  }

  /** Frees the messages acknowledged up to `index`. */
  freeTo(index: number): void {
    while (this.#count > 0 && this.#indexes[this.#start]! <= index) {
      const bytes = this.#sizes[this.#start]!;
      this.#bytes -= bytes;
      this.rampBytes += bytes * rampFraction;
      this.#start = (this.#start + 1) % this.#indexes.length;
      this.#count--;
    }
  }

  reset(): void {
    this.rampBytes = rampStartBytes;
    this.#start = 0;
    this.#count = 0;
    this.#bytes = 0;
  }

  #grow(): void {
    const { length } = this.#indexes;
    const size = Math.min(Math.max(4, length * 2), this.#limits.maxMessages);
    const indexes = new Array<number>(size).fill(0);
    const sizes = new Array<number>(size).fill(0);
    for (let i = 0; i < this.#count; i++) {
      indexes[i] = this.#indexes[(this.#start + i) % length]!;
      sizes[i] = this.#sizes[(this.#start + i) % length]!;
    }
    this.#indexes = indexes;
    this.#sizes = sizes;
    this.#start = 0;
  }
}
