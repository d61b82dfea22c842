/** The overlay's size limit, and the two things that wait for it: new proposals, and committed entries. */
import { type ByteLimit, currentBytes } from "../../lib/byte-limit.ts";

/**
 * Committed entries wait above this multiple of the overlay's limit. The entries that are in flight when it
 * fills may be as large as the limit itself, and reads should not have to wait for those.
 */
const applyLimitFactor = 2;

/** Every `overlayBytes` is the current size of the store's overlay. */
export class OverlayBudget {
  readonly #bytesMax: ByteLimit;
  #isFull = false;
  /**
   * Overlay bytes added by a single large entry, such as a deletion of all keys. They do not count against
   * the limit, so that other writers need not wait for them to be written.
   */
  #largeBytes = 0;
  /** The overlay size at the last check. */
  #seenBytes = 0;
  /** Set while committed entries wait for the backend. */
  #applyWait: PromiseWithResolvers<void> | undefined;

  constructor(bytesMax: ByteLimit) {
    this.#bytesMax = bytesMax;
  }

  /** True from when the overlay exceeds its limit until it has shrunk to half of it. */
  get isFull(): boolean {
    return this.#isFull;
  }

  /** How much the overlay may still grow. Negative above the limit. */
  capacityBytes(overlayBytes: number): number {
    return currentBytes(this.#bytesMax) + this.#largeBytes - overlayBytes;
  }

  /** Call after entries are applied. Returns true if they have filled the overlay. */
  grown(overlayBytes: number): boolean {
    const addedBytes = overlayBytes - this.#seenBytes;
    this.#seenBytes = overlayBytes;
    if (addedBytes > currentBytes(this.#bytesMax) / 4)
      this.#largeBytes = Math.max(this.#largeBytes, addedBytes);

    const hasFilled = !this.#isFull && this.capacityBytes(overlayBytes) < 0;
    this.#isFull ||= hasFilled;
    return hasFilled;
  }

  /** Call after a memtable has left the overlay. */
  shrunk(overlayBytes: number): void {
    this.#seenBytes = overlayBytes;
    // Otherwise new data could take the allowance of a large entry that has left the overlay.
    this.#largeBytes = Math.min(this.#largeBytes, overlayBytes);
    this.endApplyWait();
  }

  /** Call after `shrunk`. Returns true if the overlay was full, and has capacity again. */
  relax(overlayBytes: number): boolean {
    if (overlayBytes > currentBytes(this.#bytesMax) / 2) return false;

    const wasFull = this.#isFull;
    this.#largeBytes = 0;
    this.#isFull = false;
    return wasFull;
  }

  /** Whether the overlay is so far above its limit that committed entries must wait. */
  get blocksApply(): boolean {
    return this.#seenBytes > applyLimitFactor * currentBytes(this.#bytesMax) + this.#largeBytes;
  }

  /** Resolves at the next `shrunk` or `endApplyWait`. */
  applyWait(): Promise<void> {
    this.#applyWait ??= Promise.withResolvers();
    return this.#applyWait.promise;
  }

  endApplyWait(): void {
    this.#applyWait?.resolve();
    this.#applyWait = undefined;
  }
}
