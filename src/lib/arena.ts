/** Memory for arrays that their user overwrites completely. */
import { noBytes } from "./bytes.ts";

/** Looked up dynamically, so that this file compiles without runtime types. */
const { Buffer } = globalThis as { Buffer?: { allocUnsafeSlow(bytes: number): Uint8Array } };
/** Clearing a smaller array costs less than the second view. */
const unclearedBytesMin = 16 * 1024;

/** Returns an array with arbitrary content. */
export function unclearedBytes(bytes: number): Uint8Array {
  if (bytes < unclearedBytesMin || Buffer === undefined) return new Uint8Array(bytes);
  const { buffer, byteOffset } = Buffer.allocUnsafeSlow(bytes);
  return new Uint8Array(buffer, byteOffset, bytes);
}

/**
 * Hands out parts of one buffer, which costs less than separate arrays and needs no new memory after `reset`.
 */
export class Arena {
  #buffer = noBytes;
  #usedBytes = 0;

  /** Returns an array with arbitrary content. */
  allocate(bytes: number): Uint8Array {
    const at = this.#usedBytes;
    this.#usedBytes += bytes;
    // Earlier arrays keep the old buffer.
    if (this.#usedBytes > this.#buffer.length) this.#buffer = unclearedBytes(at + this.#usedBytes);
    return this.#buffer.subarray(at, this.#usedBytes);
  }

  /** Lets `allocate` overwrite the arrays that it has returned. */
  reset(): void {
    this.#usedBytes = 0;
  }
}
