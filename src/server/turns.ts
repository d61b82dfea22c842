/**
 * Lets requests take turns by their weight, so that a burst takes longer instead of exhausting the member. A
 * request waits without a timeout for as long as those ahead of it make progress.
 */
import type { EtcdError } from "../codec/errors/etcd-error.ts";
import { errors } from "../codec/errors/table.ts";
import { type ByteLimit, currentBytes } from "../lib/byte-limit.ts";
import type { Clock } from "../lib/clock.ts";
import { countWaiting, type Sender } from "./sender.ts";

const expiriesPerTick = 500;

export interface TurnRequest {
  readonly bytes: number;
  readonly sender: Sender;
  /** Starts the request. Must call `end` exactly once. */
  readonly start: (end: (hasProgressed: boolean) => void) => void;
  /** Called instead of `start` if the request expires or is cancelled while it waits. */
  readonly fail: (error: EtcdError) => void;
}

export class Turns {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #runningBytesMax: ByteLimit;
  /**
   * In arrival order, with the time of arrival. They keep their reservations, so flow control blocks further
   * senders.
   */
  readonly #waiting = new Map<TurnRequest, number>();
  #runningBytes = 0;
  #lastProgressMs = Number.NEGATIVE_INFINITY;
  #isAdmitting = false;

  /** A request of any size starts while the running ones have less than `runningBytesMax`. */
  constructor(clock: Pick<Clock, "monotonicMs">, runningBytesMax: ByteLimit) {
    this.#runningBytesMax = runningBytesMax;
    this.#clock = clock;
  }

  /** The number of requests that wait for their turn. */
  get waiting(): number {
    return this.#waiting.size;
  }

  add(request: TurnRequest): void {
    if (this.#waiting.size === 0 && this.#hasCapacity) {
      this.#start(request);
      return;
    }

    const { sender } = request;
    countWaiting(sender, 1);
    this.#waiting.set(request, this.#clock.monotonicMs());
    // The client may retry, so a cancelled write must not be proposed later.
    sender.onCancel(() => {
      if (this.#remove(request)) request.fail(errors.contextCanceled());
    });
  }

  /** Fails the requests that have waited for `timeoutMs`, unless another has made progress in that time. */
  tick(timeoutMs: number): void {
    const beforeMs = this.#clock.monotonicMs() - timeoutMs;
    if (this.#lastProgressMs > beforeMs) return;
    let count = 0;
    for (const [request, sinceMs] of this.#waiting) {
      if (sinceMs > beforeMs || count === expiriesPerTick) return;

      count++;
      this.#remove(request);
      request.fail(errors.contextDeadlineExceeded());
    }
  }

  get #hasCapacity(): boolean {
    return this.#runningBytes < currentBytes(this.#runningBytesMax);
  }

  #remove(request: TurnRequest): boolean {
    const wasWaiting = this.#waiting.delete(request);
    if (!wasWaiting) return false;

    countWaiting(request.sender, -1);
    return true;
  }

  #start(request: TurnRequest): void {
    this.#runningBytes += request.bytes;
    request.start((hasProgressed) => {
      this.#runningBytes -= request.bytes;
      if (hasProgressed) this.#lastProgressMs = this.#clock.monotonicMs();
      this.#admit();
    });
  }

  /**
   * Starts waiting requests up to the limit. A request that ends synchronously re-enters this method, which
   * then does nothing.
   */
  #admit(): void {
    if (this.#isAdmitting) return;
    this.#isAdmitting = true;
    for (const request of this.#waiting.keys()) {
      if (!this.#hasCapacity) break;
      this.#remove(request);
      this.#start(request);
    }
    this.#isAdmitting = false;
  }
}
