/**
 * Sizes the chunks of a background write, and the pauses between them. A sync of the Raft WAL waits for
 * everything that is ahead of it in the disk's queue, so a background writer queues one chunk at a time, of
 * about `chunkMs`.
 */

/** The time for which one chunk should occupy the disk. */
const chunkMs = 10;
/** Flash cards write smaller chunks inefficiently. */
const chunkBytesMin = 128 * 1024;
/** Bounds the stall if a fast disk suddenly becomes slow. */
export const chunkBytesMax = 2 * 1024 * 1024;
/**
 * A disk's speed changes, for example when a limit applies. After this long without a write, chunks start
 * small again.
 */
const idleMsMax = 1000;
/** A disk that earns a shorter pause is too fast to delay the WAL. */
const pauseMsMin = 4;
const pauseMsMax = 100;

export class DiskPacer {
  readonly #monotonicMs: () => number;
  #chunkBytes = chunkBytesMin;
  #writtenAtMs = Number.NEGATIVE_INFINITY;

  constructor(monotonicMs: () => number = () => performance.now()) {
    this.#monotonicMs = monotonicMs;
  }

  /** The size of the next chunk, a multiple of `chunkBytesMin`. */
  get chunkBytes(): number {
    const wasIdle = this.#monotonicMs() - this.#writtenAtMs > idleMsMax;
    return wasIdle ? chunkBytesMin : this.#chunkBytes;
  }

  /** Records that the disk wrote at least `bytes` in `tookMs`, not counting pauses. */
  measured(bytes: number, tookMs: number): void {
    // A cache may have absorbed a short write, so its speed may not hold for much longer ones.
    this.#resize(Math.min((bytes / tookMs) * chunkMs, 2 * bytes));
  }

  /**
   * Records that a chunk of at most `bytes` took `tookMs`, and returns the pause in ms, in which the WAL has
   * the disk to itself. That is the time of `chunkBytesMin`: half of a slow disk's time, and none of a fast
   * one's.
   */
  pauseAfter(bytes: number, tookMs: number): number {
    // A quick chunk may have been mostly clean, so it is no reason for a larger one.
    const bytesInTime = tookMs > chunkMs ? (bytes / tookMs) * chunkMs : chunkBytesMax;
    this.#resize(Math.min(this.chunkBytes, bytesInTime));

    const pauseMs = tookMs * Math.min(1, chunkBytesMin / bytes);
    return pauseMs < pauseMsMin ? 0 : Math.min(pauseMs, pauseMsMax);
  }

  #resize(bytes: number): void {
    const rounded = Math.floor(bytes / chunkBytesMin) * chunkBytesMin;
    this.#chunkBytes = Math.min(Math.max(rounded, chunkBytesMin), chunkBytesMax);
    this.#writtenAtMs = this.#monotonicMs();
  }
}
