import { noBytes } from "../../lib/bytes.ts";
import type { HttpHeaders, RequestBody } from "../http.ts";

/** Chunks of at least this size are kept by reference instead of being copied. */
const uncopiedBytesMin = 32 * 1024;

/** The connection or stream that fills a `BodyQueue`. */
export interface BodySource {
  /** Receives the number of bytes that left the queue, whether read or discarded. */
  onBodyRemoved(bytes: number): void;
  /** Called when the reader has to wait for more data. */
  onBodyStarved?(): void;
}

/**
 * Buffers a request body between the connection and its reader. Small chunks are coalesced, so a body that
 * arrives one byte at a time uses no more memory than one that arrives at once.
 */
export class BodyQueue implements RequestBody {
  trailers: HttpHeaders | undefined = undefined;
  readonly #source: BodySource;
  #bytes: Uint8Array = noBytes;
  #length = 0;
  #isEnded = false;
  #isClosed = false;
  #wasRead = false;
  #failure: string | undefined = undefined;
  #wake: (() => void) | undefined = undefined;
  #onClosed: (() => void) | undefined = undefined;

  constructor(source: BodySource) {
    this.#source = source;
  }

  /** False once the body has been fully read, was cancelled, or has failed. */
  get isOpen(): boolean {
    return !this.#isClosed;
  }

  /** The memory of the unread bytes. */
  get heldBytes(): number {
    return this.#length;
  }

  // ---- the reader's side ----

  peek(): Uint8Array | undefined {
    return this.#isEnded && !this.#wasRead && !this.#isClosed ? this.#buffered : undefined;
  }

  async read(): Promise<Uint8Array | undefined> {
    this.#wasRead = true;
    while (this.#length === 0 && !this.#isEnded && !this.#isClosed) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
        this.#source.onBodyStarved?.();
      });
    }
    if (this.#failure !== undefined) throw new Error(this.#failure);
    const chunk = this.#length > 0 ? this.#buffered : undefined;
    if (this.#isEnded) this.cancel();
    else this.#empty();
    return chunk;
  }

  cancel(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#empty();
    this.#notify();
    this.#onClosed?.();
  }

  onClosed(listener: () => void): void {
    if (this.#isClosed) listener();
    else this.#onClosed = listener;
  }

  // ---- the connection's side ----

  /** Appends bytes. Requires `isOpen`. */
  push(source: Uint8Array): void {
    if (this.#length === 0) {
      // A view of a few bytes would keep an entire socket chunk alive.
      const isCopied = source.length < uncopiedBytesMin;
      this.#bytes = isCopied
        ? new Uint8Array(source)
        : new Uint8Array(source.buffer, source.byteOffset, source.length);
    } else {
      if (this.#bytes.length - this.#length < source.length) {
        const larger = new Uint8Array(Math.max(this.#length * 2, this.#length + source.length));
        larger.set(this.#buffered);
        this.#bytes = larger;
      }
      this.#bytes.set(source, this.#length);
    }
    this.#length += source.length;
    this.#notify();
  }

  end(trailers?: HttpHeaders): void {
    this.trailers = trailers;
    this.#isEnded = true;
    this.#notify();
  }

  /** Discards buffered data, and makes `read` reject with an error that has this message. */
  fail(message: string): void {
    if (this.#isClosed) return;
    this.#failure = message;
    this.cancel();
  }

  get #buffered(): Uint8Array {
    return this.#length === this.#bytes.length ? this.#bytes : this.#bytes.subarray(0, this.#length);
  }

  #empty(): void {
    const removed = this.#length;
    this.#length = 0;
    this.#bytes = noBytes;
    this.#source.onBodyRemoved(removed);
  }

  #notify(): void {
    const wake = this.#wake;
    this.#wake = undefined;
    wake?.();
  }
}
