import type { Http2Stream } from "./stream.ts";

/** A power of two that covers the number of streams a busy client typically has open. */
const slotCount = 128;

/**
 * The open streams of a connection, by ID. IDs are odd and increasing, so open streams usually fall within a
 * narrow range and each maps to its own slot. A stream goes to the overflow map only if a long-lived stream
 * occupies its slot. Every call needs an insert, a lookup and a delete, which cost several times as much with
 * a Map alone.
 */
export class StreamTable {
  readonly #slots: (Http2Stream | undefined)[] = new Array(slotCount).fill(undefined);
  readonly #overflow = new Map<number, Http2Stream>();
  #count = 0;

  get size(): number {
    return this.#count;
  }

  get(id: number): Http2Stream | undefined {
    const stream = this.#slots[(id >>> 1) & (slotCount - 1)];
    if (stream !== undefined && stream.id === id) return stream;
    return this.#overflow.size > 0 ? this.#overflow.get(id) : undefined;
  }

  /** The stream's ID must not already be in the table. */
  add(stream: Http2Stream): void {
    const slot = (stream.id >>> 1) & (slotCount - 1);
    if (this.#slots[slot] === undefined) this.#slots[slot] = stream;
    else this.#overflow.set(stream.id, stream);
    this.#count++;
  }

  /** Returns whether the stream was present. */
  delete(stream: Http2Stream): boolean {
    const slot = (stream.id >>> 1) & (slotCount - 1);
    if (this.#slots[slot] === stream) this.#slots[slot] = undefined;
    else if (!this.#overflow.delete(stream.id)) return false;
    this.#count--;
    return true;
  }

  has(stream: Http2Stream): boolean {
    return this.get(stream.id) === stream;
  }

  *values(): Iterable<Http2Stream> {
    for (const stream of this.#slots) {
      if (stream !== undefined) yield stream;
    }
    yield* this.#overflow.values();
  }

  clear(): void {
    this.#slots.fill(undefined);
    this.#overflow.clear();
    this.#count = 0;
  }
}
