/** Chunks of at least this size are kept by reference instead of being copied. */
const uncopiedBytesMin = 32 * 1024;

/**
 * Buffers a request body between the connection and its reader. Small chunks are coalesced, so a body that
 * arrives one byte at a time uses no more memory than one that arrives at once.
 */
export class BodyQueue {
  /** The body to pass to the `Request` constructor. */
  readonly stream: ReadableStream<Uint8Array>;
  #bytes: Uint8Array = new Uint8Array(0);
  #length = 0;
  #isEnded = false;
  #isClosed = false;
  #wake: (() => void) | undefined = undefined;
  #controller: ReadableStreamDefaultController<Uint8Array> | undefined = undefined;

  readonly #onRemoved: (bytes: number) => void;

  /**
   * `onRemoved` receives the number of bytes that left the queue, whether read or discarded. `onStarved` is
   * called when the reader has to wait for more data.
   */
  constructor(onRemoved: (bytes: number) => void, onStarved?: () => void) {
    this.#onRemoved = onRemoved;
    this.stream = new ReadableStream<Uint8Array>(
      {
        start: (controller) => {
          this.#controller = controller;
        },
        pull: async (controller) => {
          if (this.#length === 0 && !this.#isEnded && !this.#isClosed) {
            await new Promise<void>((resolve) => {
              this.#wake = resolve;
              onStarved?.();
            });
          }
          if (this.#isClosed) return;
          if (this.#length > 0) {
            const chunk = this.#bytes.subarray(0, this.#length);
            this.#bytes = new Uint8Array(0);
            this.#length = 0;
            controller.enqueue(chunk);
            this.#onRemoved(chunk.length);
          }
          if (this.#isEnded && this.#length === 0) {
            this.#isClosed = true;
            controller.close();
          }
        },
        cancel: () => this.#close(),
      },
      { highWaterMark: 0 },
    );
  }

  /** False once the body has been fully read, was cancelled, or has failed. */
  get isOpen(): boolean {
    return !this.#isClosed;
  }

  push(source: Uint8Array): void {
    if (this.#length === 0 && source.length >= uncopiedBytesMin) {
      this.#bytes = source;
      this.#length = source.length;
      this.#notify();
      return;
    }
    if (this.#bytes.length - this.#length < source.length) {
      const larger = new Uint8Array(Math.max(this.#length * 2, this.#length + source.length));
      larger.set(this.#bytes.subarray(0, this.#length));
      this.#bytes = larger;
    }
    this.#bytes.set(source, this.#length);
    this.#length += source.length;
    this.#notify();
  }

  end(): void {
    this.#isEnded = true;
    this.#notify();
  }

  /** Fails the stream with `cause` and discards buffered data. */
  fail(cause: Error): void {
    if (this.#isClosed) return;
    this.#close();
    this.#controller?.error(cause);
    this.#notify();
  }

  #close(): void {
    const dropped = this.#length;
    this.#isClosed = true;
    this.#length = 0;
    this.#bytes = new Uint8Array(0);
    this.#onRemoved(dropped);
  }

  #notify(): void {
    const wake = this.#wake;
    this.#wake = undefined;
    wake?.();
  }
}
