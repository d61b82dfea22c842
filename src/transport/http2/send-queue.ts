import type { ConnectionSendBudget } from "../admission/connection-send-budget.ts";
import type { FrameWriter } from "./frame-writer.ts";
import type { Output } from "./output.ts";
import { defaultInitialWindow, defaultMaxFrameBytes } from "./protocol.ts";
import type { SendBuffer } from "./send-buffer.ts";
import type { Http2Stream } from "./stream.ts";

interface SendConnection {
  readonly frames: FrameWriter;
  readonly output: Output;
  readonly sendBudget: ConnectionSendBudget;
}

/**
 * Bytes that one connection may encode per event-loop iteration. Copying them takes well under a millisecond.
 */
const maxBytesPerIteration = 1024 * 1024;
/** Processed streams are removed from the front of the queue in batches of this size. */
const compactAfter = 256;

/**
 * Round-robin scheduler for the streams of a connection that have body bytes to send. Each stream sends one
 * DATA frame and moves to the back of the queue. Sending stops when the peer's connection window is exhausted
 * or the socket reaches its high-water mark.
 */
export class SendQueue {
  /** The peer's connection-level flow-control window. */
  window = defaultInitialWindow;
  readonly #connection: SendConnection;
  #queue: Http2Stream[] = [];
  #first = 0;
  #isPumping = false;

  constructor(connection: SendConnection) {
    this.#connection = connection;
  }

  /**
   * Enqueues a stream if it has output that its window permits. Returns whether the stream is in the queue.
   */
  add(stream: Http2Stream): boolean {
    const { outgoing } = stream;
    if (outgoing === undefined) return false;
    if (outgoing.isScheduled) return true;
    if (outgoing.pendingBytes > 0 ? stream.sendWindow <= 0 : !outgoing.isFinishing) return false;
    outgoing.isScheduled = true;
    this.#queue.push(stream);
    return true;
  }

  /** Whether a call to `pump` would send anything. */
  get canPump(): boolean {
    return this.#first < this.#queue.length && !this.#connection.output.blocked;
  }

  /** Encodes as much as can be sent now. Returns true if it stopped only to yield to other connections. */
  pump(): boolean {
    this.#isPumping = true;
    try {
      return this.#pump();
    } finally {
      this.#isPumping = false;
    }
  }

  /** Encodes what `stream` has queued ahead of other streams, as far as the windows and the socket allow. */
  expedite(stream: Http2Stream): void {
    // A producer that writes from a drain callback must stop at its high-water mark, or it would hold the
    // event loop.
    if (this.#isPumping) return;
    let budget = maxBytesPerIteration;
    while (budget > 0 && stream.pendingBytes > 0 && !this.#connection.output.blocked) {
      const count = this.#sendOne(stream, stream.outgoing!);
      if (count === 0) return;
      budget -= count;
    }
  }

  #pump(): boolean {
    let budget = maxBytesPerIteration;
    while (this.canPump) {
      if (budget <= 0) return true;
      const stream = this.#queue[this.#first]!;
      const { outgoing } = stream;
      // The connection window is exhausted, which blocks this stream and all later ones.
      if (this.window <= 0 && stream.pendingBytes > 0 && !stream.localClosed) return false;
      this.#first++;
      if (this.#first >= compactAfter) this.#compact();
      // `expedite` has already sent everything.
      if (outgoing === undefined) continue;
      outgoing.isScheduled = false;
      if (!stream.localClosed) budget -= this.#sendOne(stream, outgoing);
    }
    if (this.#first === this.#queue.length) this.#compact();
    return false;
  }

  /** Sends one frame of a stream. Returns the number of body bytes sent. */
  #sendOne(stream: Http2Stream, outgoing: SendBuffer): number {
    const { frames, output } = this.#connection;
    let count = 0;
    if (outgoing.pendingBytes > 0) {
      count = Math.min(defaultMaxFrameBytes, stream.sendWindow, this.window, outgoing.nextMessageBytes());
      if (count <= 0) return 0;
    }
    const isLast = count === outgoing.pendingBytes && outgoing.isFinishing;
    const isEnd = isLast && outgoing.trailers === undefined;
    if (count > 0 || isEnd) {
      const at = frames.data(stream.id, count, isEnd);
      outgoing.take(output.bytes, at, count);
      stream.sendWindow -= count;
      this.window -= count;
      this.#connection.sendBudget.changePending(-count);
    }
    if (isLast) {
      if (outgoing.trailers !== undefined) frames.headers(stream.id, outgoing.trailers(), true);
      stream.closeLocal();
    } else {
      this.add(stream);
    }
    stream.onSent();
    return count;
  }

  #compact(): void {
    this.#queue.splice(0, this.#first);
    this.#first = 0;
  }
}
