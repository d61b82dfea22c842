/** Hands out parts of one buffer, which costs less than separate arrays and needs no new memory after `reset`. */
import { noBytes } from "./bytes.ts";

export class Arena {
  #buffer = noBytes;
  #usedBytes = 0;

  /** Returns an array with arbitrary content. */
  allocate(bytes: number): Uint8Array {
    const at = this.#usedBytes;
    this.#usedBytes += bytes;
    // Earlier arrays keep the old buffer.
    if (this.#usedBytes > this.#buffer.length) this.#buffer = new Uint8Array(at + this.#usedBytes);
    return this.#buffer.subarray(at, this.#usedBytes);
  }

  /** Lets `allocate` overwrite the arrays that it has returned. */
  reset(): void {
    this.#usedBytes = 0;
  }
}
