/**
 * Sizes the chunks of a background write, and the pauses between them. A sync of the Raft WAL waits for
 * everything that is ahead of it in the disk's queue, so a background writer queues one chunk at a time.
 *
 * A chunk takes the disk's latency plus its transfer time. Only the transfer delays the WAL. The two are told
 * apart by starting each write with probes: single pages, which have almost nothing to transfer.
 */

/** Every chunk is a multiple of this size. */
export const diskPageBytes = 4096;
/** The time that one chunk should take, on a disk with little latency. */
const chunkMs = 10;
/** The disk is unused for one latency per chunk, so a transfer must last several of them. */
const chunkLatencies = 4;
/** Flash cards write smaller chunks inefficiently. */
const chunkBytesMin = 128 * 1024;
/** Bounds the stall if a fast disk suddenly becomes slow. */
const chunkBytesMax = 2 * 1024 * 1024;
/**
 * A writer is idle after this long without a write. An idle WAL needs no pauses. An idle background writer
 * starts with small chunks again, because a disk's speed changes, for example when a limit applies.
 */
const idleMsMax = 1000;
const pauseMsMax = 100;

export class DiskPacer {
  readonly #wal: { readonly idleMs: number };
  readonly #monotonicMs: () => number;
  #chunkBytes = chunkBytesMin;
  #writtenAtMs = Number.NEGATIVE_INFINITY;
  #latencyMs = 0;
  #isProbing = true;
  /** The chunks since `start`, without the probes. */
  #total = { bytes: 0, transferMs: 0 };

  /** @param wal Has the time since the last sync of the Raft WAL. */
  constructor(wal: { readonly idleMs: number }, monotonicMs: () => number = () => performance.now()) {
    this.#wal = wal;
    this.#monotonicMs = monotonicMs;
  }

  /** How much the disk can take at once. */
  get chunkBytes(): number {
    const wasIdle = this.#monotonicMs() - this.#writtenAtMs > idleMsMax;
    return wasIdle ? chunkBytesMin : this.#chunkBytes;
  }

  /** The size of the next chunk. With `isLargest`, the disk's speed does not limit it. */
  nextBytes(isLargest = false): number {
    if (this.#isProbing) return diskPageBytes;
    return isLargest ? chunkBytesMax : this.chunkBytes;
  }

  /** Starts another write, which measures the disk again. */
  start(): void {
    this.#isProbing = true;
    this.#total = { bytes: 0, transferMs: 0 };
  }

  /**
   * Records that a chunk of `bytes` took `tookMs`, and returns the pause in ms, in which the WAL has the disk
   * to itself. That is half of a slow card's time, and none of a disk whose latency leaves a longer gap.
   */
  pauseAfter(bytes: number, tookMs: number): number {
    if (this.#isProbing) {
      this.#recordProbe(tookMs);
      return 0;
    }

    this.#resize(bytes, Math.max(0, tookMs - this.#latencyMs));
    if (this.#wal.idleMs > idleMsMax) return 0;

    const smallestChunkMs = tookMs * Math.min(1, chunkBytesMin / bytes);
    return clamp(Math.round(smallestChunkMs - this.#latencyMs), 0, pauseMsMax);
  }

  /**
   * A slow probe may only have waited behind the WAL. It therefore at most doubles the estimate, and the next
   * probe has to confirm it.
   */
  #recordProbe(tookMs: number): void {
    const credibleMs = Math.max(1, 2 * this.#latencyMs);
    this.#isProbing = tookMs > credibleMs;
    this.#latencyMs = Math.min(tookMs, credibleMs);
  }

  #resize(bytes: number, transferMs: number): void {
    const total = this.#total;
    total.bytes += bytes;
    total.transferMs += transferMs;

    const targetMs = Math.max(chunkMs - this.#latencyMs, chunkLatencies * this.#latencyMs);
    let fittingBytes = (bytes / transferMs) * targetMs;
    if (transferMs <= targetMs) {
      // A cache or a burst allowance may have absorbed this chunk, so growth is gradual, and follows the
      // speed of the entire write.
      const grownBytes = Math.min((total.bytes / total.transferMs) * targetMs, 2 * bytes);
      fittingBytes = Math.max(this.chunkBytes, grownBytes);
    }

    const rounded = Math.floor(fittingBytes / chunkBytesMin) * chunkBytesMin;
    this.#chunkBytes = clamp(rounded, chunkBytesMin, chunkBytesMax);
    this.#writtenAtMs = this.#monotonicMs();
  }
}

const clamp = (value: number, min: number, max: number): number => Math.min(Math.max(value, min), max);
