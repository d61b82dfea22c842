/**
 * Connection output is encoded directly into a buffer and written to the socket once per event-loop
 * iteration.
 *
 * Callbacks append frames as they run. The first byte adds the connection to the flush queue, which a single
 * microtask drains after the current callback. Buffers come from a pool shared by all connections, so an idle
 * connection holds none.
 */
import type { Duplex } from "node:stream";
import type { YieldClock } from "../../lib/yielding-queue.ts";

/** Size of a pooled buffer. It is the largest single write, and fits a frame of the default maximum size. */
export const outputBufferBytes = 64 * 1024;
/** Maximum number of free buffers in the pool (4 MiB in total). */
const pooledBuffersMax = 64;

export class BufferPool {
  readonly #free: Buffer[] = [];

  take(): Buffer {
    return this.#free.pop() ?? Buffer.allocUnsafeSlow(outputBufferBytes);
  }

  release(buffer: Buffer): void {
    if (this.#free.length < pooledBuffersMax) this.#free.push(buffer);
  }
}

/** An entry in the flush queue. `flush` must not throw, or later entries would be skipped. */
export interface Flushable {
  flush(): void;
}

const flushesPerClockCheck = 16;

/** Maximum number of connections flushed with priority. More would noticeably delay ordinary responses. */
const priorityFlushesMax = 16;

/** The connections of a server that have unflushed output. */
export class FlushQueue {
  #priority: Flushable[] = [];
  #dirty: Flushable[] = [];
  #isScheduled = false;
  readonly #clock: YieldClock;
  readonly #drain = (): void => {
    const batch = this.#priority.length === 0 ? this.#dirty : this.#priority.concat(this.#dirty);
    this.#priority = [];
    this.#dirty = [];
    this.#isScheduled = false;
    for (const [index, output] of batch.entries()) {
      if ((index + 1) % flushesPerClockCheck === 0 && this.#clock.turnBudget.isOver()) {
        this.#postpone(batch.slice(index));
        return;
      }
      output.flush();
    }
  };

  constructor(clock: YieldClock) {
    this.#clock = clock;
  }

  /**
   * Schedules a flush. `isPriority` marks server-initiated output, such as watch events, which is flushed
   * before responses.
   */
  add(output: Flushable, isPriority = false): void {
    if (isPriority && this.#priority.length < priorityFlushesMax) this.#priority.push(output);
    else this.#dirty.push(output);
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    queueMicrotask(this.#drain);
  }

  /** Yields to other work and flushes `rest` in a later event-loop iteration. */
  #postpone(rest: readonly Flushable[]): void {
    this.#clock.nextTurn(() => {
      for (const output of rest) this.add(output);
    });
  }
}

const emptyBuffer = Buffer.alloc(0);

export class Output {
  /**
   * The buffer being filled and its used length. Callers `reserve` space, write to it, and then advance
   * `length`.
   */
  bytes: Buffer = emptyBuffer;
  length = 0;
  /** True while at least `highWaterBytes` are buffered in the socket. */
  blocked = false;
  /** Total bytes written to the socket. */
  sentBytes = 0;
  #closed = false;
  readonly #socket: Duplex;
  readonly #pool: BufferPool;
  readonly #highWaterBytes: number;
  readonly #onFirstByte: () => void;

  constructor(options: {
    readonly socket: Duplex;
    readonly pool: BufferPool;
    readonly highWaterBytes: number;
    /** Called when a new buffer is started, so that a flush can be scheduled. */
    readonly onFirstByte: () => void;
  }) {
    this.#socket = options.socket;
    this.#pool = options.pool;
    this.#highWaterBytes = options.highWaterBytes;
    this.#onFirstByte = options.onFirstByte;
  }

  /**
   * Ensures that `bytes` has space for `count` more bytes (at most `outputBufferBytes`), and returns their
   * offset.
   */
  reserve(count: number): number {
    if (this.bytes.length - this.length < count) {
      if (this.length > 0) this.send();
      this.bytes = this.#pool.take();
      this.#onFirstByte();
    }
    return this.length;
  }

  /** Appends bytes of any length. */
  append(bytes: Uint8Array, start = 0, end = bytes.length): void {
    while (start < end) {
      const at = this.reserve(Math.min(end - start, 1024));
      const take = Math.min(end - start, this.bytes.length - at);
      this.bytes.set(take === bytes.length ? bytes : bytes.subarray(start, start + take), at);
      this.length = at + take;
      start += take;
    }
  }

  /** Writes the encoded bytes to the socket. */
  send(): void {
    const { bytes, length } = this;
    this.bytes = emptyBuffer;
    this.length = 0;
    if (length === 0 || this.#closed) return;
    this.sentBytes += length;
    this.#socket.write(length === bytes.length ? bytes : bytes.subarray(0, length));
    const waiting = this.#socket.writableLength;
    // If nothing is buffered, the kernel has copied the data and the buffer can be reused.
    if (waiting === 0) this.#pool.release(bytes);
    else if (waiting >= this.#highWaterBytes) this.blocked = true;
  }

  /** Handles the socket's "drain" event. */
  onDrain(): void {
    this.blocked = false;
  }

  /** Discards buffered and future output. */
  close(): void {
    this.#closed = true;
    this.bytes = emptyBuffer;
    this.length = 0;
  }
}
