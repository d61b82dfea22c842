/**
 * Returns memory to the system while the load is light. The runtime collects young objects every second, but
 * old ones only when the heap has doubled, and a dead socket holds far more native memory than the heap
 * accounts for. Buffers and caches also keep the size that the last burst gave them.
 */

import type { Clock } from "../../lib/clock.ts";
import { MiB } from "../../lib/scales.ts";
import type { ProcessMemory } from "./memory-pressure.ts";

/** The shortest time over which the load is measured. */
const windowMs = 5_000;
/** Above this fraction of a core, the memory is still in use, and a collection would delay many requests. */
const busyCpuFraction = 1 / 3;
/**
 * A release is due when the heap has grown by this much and by `growthFraction`. An idle heap does not grow.
 */
const heapGrowthBytes = MiB;
/**
 * It is also due when the process has grown by more than the young garbage of an idle member, and by
 * `growthFraction`.
 */
const processGrowthBytes = 8 * MiB;
const growthFraction = 1 / 4;
/**
 * A second release follows after this time, because some memory becomes garbage only later: cached rows, and
 * the last memtable.
 */
const followUpMs = 30_000;
/** Releases take at most this fraction of the time, so a large heap is collected rarely. */
const cpuFractionMax = 1 / 500;

const hasGrown = (fromBytes: number, toBytes: number, growthBytesMin: number): boolean =>
  toBytes - fromBytes >= Math.max(growthBytesMin, fromBytes * growthFraction);

export class MemoryReclaimer {
  readonly #memory: ProcessMemory;
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #releaseBuffers: () => void;
  #window: { readonly startMs: number; readonly cpuMs: number };
  /** The lowest sizes since the last release. */
  #heapBytes: number;
  #processBytes: number;
  #followUpAtMs = Number.POSITIVE_INFINITY;
  #allowedFromMs = Number.NEGATIVE_INFINITY;

  /** `releaseBuffers` drops whatever the caller keeps only for speed. A full collection follows it. */
  constructor(memory: ProcessMemory, clock: Pick<Clock, "monotonicMs">, releaseBuffers: () => void) {
    this.#memory = memory;
    this.#clock = clock;
    this.#releaseBuffers = releaseBuffers;
    this.#window = { startMs: clock.monotonicMs(), cpuMs: memory.cpuMs() };
    this.#heapBytes = memory.heapBytes();
    this.#processBytes = memory.anonymousBytes();
  }

  /** Call from a timer that runs anyway, at least every 10 s. */
  poll(): void {
    const nowMs = this.#clock.monotonicMs();
    const elapsedMs = nowMs - this.#window.startMs;
    if (elapsedMs < windowMs) return;

    const cpuMs = this.#memory.cpuMs();
    const isBusy = cpuMs - this.#window.cpuMs > elapsedMs * busyCpuFraction;
    this.#window = { startMs: nowMs, cpuMs };
    if (isBusy || nowMs < this.#allowedFromMs) return;

    if (this.#measureGrowth()) this.#followUpAtMs = nowMs + followUpMs;
    else if (nowMs >= this.#followUpAtMs) this.#followUpAtMs = Number.POSITIVE_INFINITY;
    else return;

    this.#releaseBuffers();
    this.#memory.collectNow();
    this.#heapBytes = this.#memory.heapBytes();
    this.#processBytes = this.#memory.anonymousBytes();
    this.#allowedFromMs = nowMs + (this.#memory.cpuMs() - cpuMs) / cpuFractionMax;
  }

  /** Updates the lowest sizes, and returns whether memory has grown enough for a release. */
  #measureGrowth(): boolean {
    const heapBytes = this.#memory.heapBytes();
    const processBytes = this.#memory.anonymousBytes();
    this.#heapBytes = Math.min(this.#heapBytes, heapBytes);
    this.#processBytes = Math.min(this.#processBytes, processBytes);
    return (
      hasGrown(this.#heapBytes, heapBytes, heapGrowthBytes) ||
      hasGrown(this.#processBytes, processBytes, processGrowthBytes)
    );
  }
}
