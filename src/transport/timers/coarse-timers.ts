/**
 * Timers for events that number in the hundreds of thousands and almost never fire, such as call deadlines
 * and keepalives.
 *
 * Expiry times are rounded up to a resolution that grows with the delay, and entries with the same rounded
 * time share a bucket. One runtime timer is armed for the earliest bucket. Arming and cancelling take
 * constant time, and nothing runs while no entry is armed. An entry fires at most one resolution step late,
 * and never early.
 */
import { IoAwareTimer } from "../../lib/io-aware-timer.ts";

/** Delays below each limit are rounded up to the corresponding resolution. */
const resolutions: readonly (readonly [delayBelowMs: number, resolutionMs: number])[] = [
  [1_000, 8],
  [60_000, 128],
  [3_600_000, 1_024],
];
const coarsestResolutionMs = 16_384;
/** Entries fired before yielding to the event loop. */
const maxFiredPerIteration = 1_000;

/** The runtime's clock and timer, replaceable in tests. */
export interface TimerHost {
  /** Monotonic time in milliseconds. */
  now(): number;
  /** Arms a timer that does not keep the process alive. Returns a function that cancels it. */
  sleep(delayMs: number, wake: () => void): () => void;
}

const runtimeTimerHost: TimerHost = {
  now: () => performance.now(),
  sleep(delayMs, wake) {
    const timer = new IoAwareTimer(delayMs, wake).unref();
    return () => timer.cancel();
  },
};

export interface TimerTarget {
  onTimer(): void;
}

class Bucket {
  readonly atMs: number;
  first: TimerEntry | undefined = undefined;
  constructor(atMs: number) {
    this.atMs = atMs;
  }
}

/** An armed timer. `cancel` is safe to call at any time, even after the timer has fired. */
export class TimerEntry {
  readonly #owner: CoarseTimers;
  readonly target: TimerTarget;
  bucket: Bucket | undefined;
  previous: TimerEntry | undefined = undefined;
  next: TimerEntry | undefined = undefined;

  constructor(owner: CoarseTimers, target: TimerTarget, bucket: Bucket) {
    this.#owner = owner;
    this.target = target;
    this.bucket = bucket;
    this.next = bucket.first;
    if (bucket.first) bucket.first.previous = this;
    bucket.first = this;
  }

  cancel(): void {
    if (this.bucket === undefined) return;
    this.unlink();
    this.#owner.onEntryCancelled();
  }

  unlink(): void {
    if (this.previous) this.previous.next = this.next;
    else this.bucket!.first = this.next;
    if (this.next) this.next.previous = this.previous;
    this.bucket = undefined;
    this.previous = undefined;
    this.next = undefined;
  }
}

export class CoarseTimers {
  readonly #host: TimerHost;
  readonly #buckets = new Map<number, Bucket>();
  /** Min-heap of the expiry times in `#buckets`. */
  readonly #heap: number[] = [];
  #armed = 0;
  #disarm: (() => void) | undefined = undefined;
  #wakeAtMs = Number.POSITIVE_INFINITY;

  constructor(host: TimerHost = runtimeTimerHost) {
    this.#host = host;
  }

  now(): number {
    return this.#host.now();
  }

  /** Number of armed entries. */
  get size(): number {
    return this.#armed;
  }

  /** Calls `target.onTimer()` once, after `delayMs` or slightly later. */
  arm(delayMs: number, target: TimerTarget): TimerEntry {
    const resolutionMs = resolutions.find(([below]) => delayMs < below)?.[1] ?? coarsestResolutionMs;
    const atMs = Math.ceil((this.#host.now() + delayMs) / resolutionMs) * resolutionMs;
    let bucket = this.#buckets.get(atMs);
    if (bucket === undefined) {
      bucket = new Bucket(atMs);
      this.#buckets.set(atMs, bucket);
      pushHeap(this.#heap, atMs);
    }
    this.#armed++;
    if (atMs < this.#wakeAtMs) this.#sleepUntil(atMs);
    return new TimerEntry(this, target, bucket);
  }

  /** Called only by `TimerEntry.cancel`. */
  onEntryCancelled(): void {
    this.#armed--;
    // Leave the runtime timer armed. Cancelling and re-arming it for every isolated call would cost more.
  }

  #sleepUntil(atMs: number): void {
    this.#disarm?.();
    this.#wakeAtMs = atMs;
    const delayMs = Math.max(1, atMs - this.#host.now());
    this.#disarm = this.#host.sleep(delayMs, () => this.#wake());
  }

  #wake(): void {
    this.#disarm = undefined;
    this.#wakeAtMs = Number.POSITIVE_INFINITY;
    try {
      this.#fireDue();
    } finally {
      // Do not wake up for buckets whose entries were all cancelled.
      while (this.#heap.length > 0 && this.#buckets.get(this.#heap[0]!)!.first === undefined)
        this.#dropEarliest();
      if (this.#heap.length > 0 && this.#heap[0]! < this.#wakeAtMs) this.#sleepUntil(this.#heap[0]!);
    }
  }

  #fireDue(): void {
    const now = this.#host.now();
    let fired = 0;
    while (this.#heap.length > 0 && this.#heap[0]! <= now) {
      const bucket = this.#buckets.get(this.#heap[0]!)!;
      for (let entry = bucket.first; entry; entry = bucket.first) {
        if (fired === maxFiredPerIteration) return;
        entry.unlink();
        this.#armed--;
        fired++;
        entry.target.onTimer();
      }
      this.#dropEarliest();
    }
  }

  #dropEarliest(): void {
    this.#buckets.delete(popHeap(this.#heap));
  }
}

function pushHeap(heap: number[], value: number): void {
  let at = heap.push(value) - 1;
  while (at > 0) {
    const parent = (at - 1) >> 1;
    if (heap[parent]! <= value) break;
    heap[at] = heap[parent]!;
    at = parent;
  }
  heap[at] = value;
}

function popHeap(heap: number[]): number {
  const top = heap[0]!;
  const last = heap.pop()!;
  if (heap.length === 0) return top;
  let at = 0;
  for (;;) {
    let child = 2 * at + 1;
    if (child >= heap.length) break;
    if (child + 1 < heap.length && heap[child + 1]! < heap[child]!) child++;
    if (heap[child]! >= last) break;
    heap[at] = heap[child]!;
    at = child;
  }
  heap[at] = last;
  return top;
}
