/**
 * Caches the latest backend versions of frequently read keys, so that a hot get costs a Map lookup instead of
 * a query. The size is bounded in bytes. Absent keys are cached too, because looking them up also costs a
 * query.
 *
 * The cache never holds a key that is in the overlay: the store removes the key when it is written. Flushing
 * a memtable to the backend therefore cannot make an entry stale.
 */

import { type ByteLimit, currentBytes } from "../../../lib/byte-limit.ts";
import type { BinaryKey, Version } from "../../../storage/backend/backend.ts";

export const hotCacheBytesDefault = 4 * 1024 * 1024;
/** Memory used by an entry in addition to its key and value. */
const entryOverheadBytes = 160;
/**
 * When the cache is nearly full, only one in this many misses is cached. A hot key soon gets in, whereas
 * caching every key of a scattered workload would cost a third of each get and fill the old generation of the
 * heap.
 */
const admitEvery = 16;

interface Entry {
  /** Undefined if the backend has no version of the key. */
  readonly version: Version | undefined;
  readonly bytes: number;
  /** The key was read since it entered the cache, or since an eviction last spared it. */
  used: boolean;
}

export class HotCache {
  readonly #limitBytes: ByteLimit;
  readonly #entries = new Map<BinaryKey, Entry>();
  #bytes = 0;
  /** A linear congruential sequence. A counter would never admit some keys of a periodic workload. */
  #draw = 0;
  /**
   * The last miss, even if it was not admitted. A comparison is usually followed by a put or get of the same
   * key.
   */
  #lastMiss: { readonly key: BinaryKey; readonly version: Version | undefined } | undefined;

  constructor(limitBytes: ByteLimit = hotCacheBytesDefault) {
    this.#limitBytes = limitBytes;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Returns undefined on a miss. On a hit, `version` is undefined if the key is known to be absent. */
  get(key: BinaryKey): { readonly version: Version | undefined } | undefined {
    const entry = this.#entries.get(key);
    if (entry === undefined) return this.#lastMiss?.key === key ? this.#lastMiss : undefined;
    entry.used = true;
    return entry;
  }

  /** Whether the next miss will be cached if it is offered. */
  get admitsNext(): boolean {
    return this.#bytes < 0.75 * currentBytes(this.#limitBytes) || (this.#draw >>> 16) % admitEvery === 0;
  }

  /** Counts a miss, so that `admitsNext` refers to the following one. */
  countMiss(): void {
    this.#draw = (Math.imul(this.#draw, 1664525) + 1013904223) | 0;
  }

  /** Offers the result of a backend read after a miss. */
  offer(key: BinaryKey, version: Version | undefined): void {
    if (this.admitsNext) this.set(key, version);
    this.countMiss();
    this.#lastMiss = { key, version };
  }

  set(key: BinaryKey, version: Version | undefined): void {
    const bytes = entryOverheadBytes + key.length + (version?.value.length ?? 0);
    // One large value must not evict all other entries.
    if (bytes > currentBytes(this.#limitBytes) / 4) return;
    this.delete(key);
    this.#entries.set(key, { version, bytes, used: false });
    this.#bytes += bytes;
    if (this.#bytes > currentBytes(this.#limitBytes)) this.#evict();
  }

  clear(): void {
    this.#entries.clear();
    this.#lastMiss = undefined;
    this.#bytes = 0;
  }

  /** Removes the key, and returns whether a version of it was cached. */
  delete(key: BinaryKey): boolean {
    if (this.#lastMiss?.key === key) this.#lastMiss = undefined;
    const entry = this.#entries.get(key);
    if (entry === undefined) return false;
    this.#entries.delete(key);
    this.#bytes -= entry.bytes;
    return entry.version !== undefined;
  }

  /**
   * Second-chance eviction: evicts the oldest entries, but an entry that was read is spared once. This is
   * nearly as effective as strict LRU, and a hit only sets a flag instead of moving an entry.
   *
   * It frees an eighth of the cache at once, because each new iterator steps over the Map's deleted entries.
   */
  #evict(): void {
    for (const [key, entry] of this.#entries) {
      if (this.#bytes <= 0.875 * currentBytes(this.#limitBytes)) return;
      this.#entries.delete(key);
      if (entry.used) {
        entry.used = false;
        this.#entries.set(key, entry);
      } else {
        this.#bytes -= entry.bytes;
      }
    }
  }
}
