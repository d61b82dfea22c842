import type { YieldClock } from "../../lib/yielding-queue.ts";
import { noteGarbage } from "../../runtime/memory/memory-pressure.ts";
import type { Account } from "../admission/account.ts";
import type { Reread, ResponseSource } from "../grpc.ts";

/** The memory that a paused read holds. */
const readAheadBytes = 64 * 1024;
/** Batches are sent until they add up to this. */
const pullBytes = 64 * 1024;

/** The stream that sends a `RereadResponse`. */
export interface RereadTarget {
  readonly account: Account;
  readonly clock: YieldClock;
  send(bytes: Uint8Array, isLast: boolean): void;
  /** The response cannot be completed, for example because an urgent compaction has removed its revision. */
  abort(): void;
}

/**
 * The unsent part of a response that is too large to keep in memory, or whose memory was taken back from a
 * slow client. It is read again one batch at a time, as the client reads.
 */
export class RereadResponse {
  readonly #source: ResponseSource;
  readonly #totalBytes: number;
  readonly #target: RereadTarget;
  /** The read in progress, and the bytes that it has produced. */
  #batches: ReturnType<ResponseSource["read"]> | undefined = undefined;
  #readBytes = 0;
  /** Bytes that have been passed to the target. */
  #sentBytes: number;
  #isScheduled = false;
  #cancelWait: (() => void) | undefined = undefined;

  /** The first `sentBytes` of the message's `totalBytes` have been passed to `target`. */
  constructor(reread: Reread, sentBytes: number, totalBytes: number, target: RereadTarget) {
    this.#source = reread();
    this.#sentBytes = sentBytes;
    this.#totalBytes = totalBytes;
    this.#target = target;
  }

  /** Whether batches have been passed on since the last call to `takeBack`. */
  get isReading(): boolean {
    return this.#readBytes > 0;
  }

  /** Records that the target has dropped its last `bytes`. */
  takeBack(bytes: number): void {
    this.#sentBytes -= bytes;
    this.#endRead();
    this.#readBytes = 0;
  }

  /**
   * Sends the next batches in a later event-loop iteration. Call it whenever the stream has nothing queued.
   */
  pull(): void {
    if (this.#isScheduled || this.#sentBytes === this.#totalBytes) return;
    this.#isScheduled = true;
    const { account, clock } = this.#target;
    clock.nextIteration(() => {
      if (this.#sentBytes === this.#totalBytes || account.sendBudget.allows("batch")) this.#run();
      else this.#cancelWait = account.sendBudget.waitFor("batch", () => this.#run());
    });
  }

  #run(): void {
    this.#isScheduled = false;
    const startBytes = this.#sentBytes;
    try {
      while (this.#sentBytes < Math.min(startBytes + pullBytes, this.#totalBytes)) {
        this.#step();
        if (this.#target.clock.iterationBudget.isOver()) break;
      }
      if (this.#sentBytes === startBytes) this.pull();
    } catch {
      this.stop();
      this.#target.abort();
    }
  }

  #step(): void {
    if (this.#batches === undefined) this.#target.account.charge(readAheadBytes);
    this.#batches ??= this.#source.read();
    const step = this.#batches.next();
    const batch = step.value ?? new Uint8Array(0);
    const bytes = batch.subarray(Math.min(this.#sentBytes - this.#readBytes, batch.length));
    this.#readBytes += batch.length;
    noteGarbage(batch.length);
    if (step.done || this.#readBytes > this.#totalBytes) throw new Error("the response has changed");
    this.#sentBytes += bytes.length;
    const isLast = this.#sentBytes === this.#totalBytes;
    if (isLast) this.#endRead();
    if (bytes.length > 0) this.#target.send(bytes, isLast);
  }

  #endRead(): void {
    if (this.#batches === undefined) return;
    this.#batches.return?.();
    this.#batches = undefined;
    this.#target.account.charge(-readAheadBytes);
  }

  /** Releases the read and its source, because the stream has closed. */
  stop(): void {
    this.#sentBytes = this.#totalBytes;
    this.#cancelWait?.();
    this.#endRead();
    this.#source.release();
  }
}
