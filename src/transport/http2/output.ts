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

/** The buffer that a connection's output starts in. It fits a frame of the default maximum size. */
const smallBufferBytes = 32 * 1024;
/**
 * The buffer for output that outgrows the small one, and the largest single write. Each write has a high
 * fixed cost.
 */
const largeBufferBytes = 256 * 1024;
/** Maximum numbers of free buffers in the pool (2.5 MiB in total). */
const smallBuffersMax = 64;
const largeBuffersMax = 2;
/**
 * While unflushed buffers exceed `poolBytes` in total, an output of `outputBytes` is worth a write of its
 * own.
 */
const earlySend = { poolBytes: 2 * 1024 * 1024, outputBytes: 2 * 1024 };

export class BufferPool {
  /** The size of the buffers that outputs are filling. */
  unflushedBytes = 0;
  readonly #small: Buffer[] = [];
  readonly #large: Buffer[] = [];

  takeSmall(): Buffer {
    return this.#small.pop() ?? Buffer.allocUnsafeSlow(smallBufferBytes);
  }

  takeLarge(): Buffer {
    return this.#large.pop() ?? Buffer.allocUnsafeSlow(largeBufferBytes);
  }

  release(buffer: Buffer): void {
    if (buffer.length === smallBufferBytes) {
      if (this.#small.length < smallBuffersMax) this.#small.push(buffer);
    } else if (this.#large.length < largeBuffersMax) this.#large.push(buffer);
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
      if ((index + 1) % flushesPerClockCheck === 0 && this.#clock.iterationBudget.isOver()) {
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
    this.#clock.nextIteration(() => {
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
   * Ensures that `bytes` has space for `count` more bytes (at most 32 KiB), and returns their
   * offset.
   */
  reserve(count: number): number {
    if (this.bytes.length - this.length < count) this.#makeSpace();
    return this.length;
  }

  #makeSpace(): void {
    const { bytes, length } = this;
    if (bytes.length === smallBufferBytes) {
      this.#use(this.#pool.takeLarge());
      this.bytes.set(bytes.subarray(0, length));
      this.#pool.release(bytes);
      return;
    }
    this.send();
    this.#use(length === 0 ? this.#pool.takeSmall() : this.#pool.takeLarge());
    this.#onFirstByte();
  }

  #use(buffer: Buffer): void {
    this.#pool.unflushedBytes += buffer.length - this.bytes.length;
    this.bytes = buffer;
  }

  /**
   * For a producer that writes to many connections. It is faster than their flushes, and no send budget
   * counts these copies.
   */
  sendIfCrowded(): void {
    if (this.length >= earlySend.outputBytes && this.#pool.unflushedBytes > earlySend.poolBytes) this.send();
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
    this.#use(emptyBuffer);
    this.length = 0;
    if (length === 0 || this.#closed) return;
    this.sentBytes += length;
    const used = bytes.subarray(0, length);
    // A socket that is backed up retains the chunk, and a few bytes must not keep a large buffer alive.
    const isCopied = length < bytes.length / 2 && this.#socket.writableLength > 0;
    this.#socket.write(isCopied ? new Uint8Array(used) : used);
    const waiting = this.#socket.writableLength;
    // If nothing is buffered, the kernel has copied the data and the buffer can be reused.
    if (isCopied || waiting === 0) this.#pool.release(bytes);
    if (waiting >= this.#highWaterBytes) this.blocked = true;
  }

  /** Handles the socket's "drain" event. */
  onDrain(): void {
    this.blocked = false;
  }

  /** Discards buffered and future output. */
  close(): void {
    this.#closed = true;
    this.#use(emptyBuffer);
    this.length = 0;
  }
}
