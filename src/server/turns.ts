/**
 * Lets requests take turns by their weight, so that a burst takes longer instead of exhausting the member. A
 * request waits without a timeout for as long as those ahead of it make progress.
 */
import type { EtcdError } from "../codec/errors/etcd-error.ts";
import { errors } from "../codec/errors/table.ts";
import { type ByteLimit, currentBytes } from "../lib/byte-limit.ts";
import type { Clock } from "../lib/clock.ts";

const expiriesPerTick = 500;

/** The call on whose behalf a request waits. */
export interface Sender {
  readonly peer: { readonly account?: { waitingRequests: number } | undefined };
  onCancel(callback: () => void): void;
}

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
  readonly #reserveBytesMax: ByteLimit;
  /** The number of running requests of each connection that has any. */
  readonly #runningCounts = new Map<object | undefined, number>();
  #runningBytes = 0;
  #reserveBytes = 0;
  #lastProgressMs = Number.NEGATIVE_INFINITY;
  #isAdmitting = false;

  /**
   * A request of any size starts while the running ones have less than `runningBytesMax`. Those may never
   * end, if their clients do not read. So a connection without a running request may overtake the queue with
   * one that fits into `reserveBytesMax`.
   */
  constructor(clock: Pick<Clock, "monotonicMs">, runningBytesMax: ByteLimit, reserveBytesMax: ByteLimit = 0) {
    this.#reserveBytesMax = reserveBytesMax;
    this.#runningBytesMax = runningBytesMax;
    this.#clock = clock;
  }

  /** The number of requests that wait for their turn. */
  get waiting(): number {
    return this.#waiting.size;
  }

  get isIdle(): boolean {
    return this.#runningCounts.size === 0 && this.#waiting.size === 0;
  }

  add(request: TurnRequest): void {
    if (this.#waiting.size === 0 && this.#hasCapacity) {
      this.#start(request);
      return;
    }
    if (this.#fitsReserve(request)) {
      this.#start(request, true);
      return;
    }

    const { sender } = request;
    if (sender.peer.account) sender.peer.account.waitingRequests++;
    this.#waiting.set(request, this.#clock.monotonicMs());
    // The client may retry, so a cancelled write must not be proposed later.
    sender.onCancel(() => {
      if (this.#remove(request)) request.fail(errors.contextCanceled());
    });
  }

  /** Fails the requests that have waited for `timeoutMs`, unless another has made progress in that time. */
  tick(timeoutMs: number): void {
    this.#admitToReserve();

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

  #fitsReserve({ bytes, sender }: TurnRequest): boolean {
    const fits = this.#reserveBytes + bytes <= currentBytes(this.#reserveBytesMax);
    return fits && !this.#runningCounts.has(sender.peer.account);
  }

  #admitToReserve(): void {
    if (this.#reserveBytesMax === 0) return;

    for (const request of this.#waiting.keys()) {
      if (this.#fitsReserve(request) && this.#remove(request)) this.#start(request, true);
    }
  }

  #remove(request: TurnRequest): boolean {
    const wasWaiting = this.#waiting.delete(request);
    if (!wasWaiting) return false;

    const { account } = request.sender.peer;
    if (account) account.waitingRequests--;
    return true;
  }

  #start(request: TurnRequest, isInReserve = false): void {
    const { account } = request.sender.peer;
    const count = (change: 1 | -1): void => {
      if (isInReserve) this.#reserveBytes += change * request.bytes;
      else this.#runningBytes += change * request.bytes;

      const running = (this.#runningCounts.get(account) ?? 0) + change;
      if (running === 0) this.#runningCounts.delete(account);
      else this.#runningCounts.set(account, running);
    };

    count(1);
    request.start((hasProgressed) => {
      count(-1);
      // The queue does not advance through the reserve.
      if (hasProgressed && !isInReserve) this.#lastProgressMs = this.#clock.monotonicMs();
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
