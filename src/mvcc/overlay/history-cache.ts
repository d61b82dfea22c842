/**
 * Caches slices of the backend's history as encoded watch events. After a restart or a network failure, many
 * clients resume their watches at about the same revision, and each of them would read, verify and encode the
 * same rows. The history never changes, so no write invalidates a block.
 */
import type { BinaryKey, Version } from "../../backend/backend.ts";
import type { KeyValue } from "../../codec/kv.ts";
import { bigFieldSize } from "../../codec/protowire-write.ts";
import { encodeWatchEvents, type WatchEvent } from "../../codec/watch.ts";
import type { LeaseId, Revision } from "../../lib/ids.ts";
import { keyBytesOf, toKeyValue } from "./generation.ts";

/** Memory used by a cached version in addition to its encoding and its key. */
const versionOverheadBytes = 180;
/** Memory used by a previous value in addition to its key and value. */
const previousOverheadBytes = 300;
/** Memory charged for a block in addition to its versions. It also bounds the number of blocks. */
const blockOverheadBytes = 4096;
/** A block is encoded in one step, so a slice with a very large revision is not cached. */
const blockBytesMax = 2 * 1024 * 1024;

/** The location of one encoded event: `block[start, end)`, which must not be modified. */
export interface CachedEvent {
  readonly block: Uint8Array;
  readonly start: number;
  readonly end: number;
}

/** A version whose value is stored only inside its encoded event. */
export class CachedVersion implements Version, CachedEvent {
  readonly key: BinaryKey;
  readonly modRevision: Revision;
  readonly sub: number;
  readonly createRevision: Revision;
  readonly version: number;
  readonly lease: LeaseId;
  readonly link: number | undefined;
  /** The key's state at the previous revision, once a watcher has needed it. */
  previous: KeyValue | undefined = undefined;
  readonly block: Uint8Array;
  readonly start: number;
  readonly end: number;
  readonly #valueBytes: number;

  constructor(version: Version, block: Uint8Array, start: number, end: number) {
    this.key = version.key;
    this.modRevision = version.modRevision;
    this.sub = version.sub;
    this.createRevision = version.createRevision;
    this.version = version.version;
    this.lease = version.lease;
    this.link = version.link;
    this.block = block;
    this.start = start;
    this.end = end;
    this.#valueBytes = version.value.length;
  }

  /** A copy, so that a queued response does not retain the block. Only the lease follows the value in the event. */
  get value(): Uint8Array {
    const end = this.end - bigFieldSize(this.lease);
    return this.block.slice(end - this.#valueBytes, end);
  }
}

/** All versions after some revision, up to and including revision `upTo`. */
export interface HistorySlice {
  readonly versions: readonly Version[];
  readonly upTo: Revision;
}

interface Block extends HistorySlice {
  readonly after: Revision;
  /** The encoded events, which `versions` refer to. */
  readonly events: Uint8Array;
  bytes: number;
  /** The block was added or read since the last eviction pass. */
  used: boolean;
}

export class HistoryCache {
  readonly #limitBytes: number;
  /** In revision order. Blocks do not overlap. */
  #blocks: Block[] = [];
  #bytes = 0;
  /** The latest revision that was passed to `add` since the last eviction pass. */
  #readUpTo = 0;

  constructor(limitBytes: number) {
    this.#limitBytes = limitBytes;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Returns the cached versions that directly follow revision `after`, or undefined on a miss. */
  find(after: Revision): HistorySlice | undefined {
    const block = this.#blocks[this.#firstEndingAfter(after)];
    if (block === undefined || block.after > after) return undefined;
    block.used = true;
    const { versions, upTo } = block;
    if (block.after === after) return { versions, upTo };
    return { versions: versions.filter(({ modRevision }) => modRevision > after), upTo };
  }

  /**
   * Offers a slice that was read after `find(after)` missed. It is cached only if those revisions were probably read
   * before, so that a single replay uses no memory. A full cache keeps its blocks: if it replaced them, repeated
   * replays of more history than it holds would never hit. Returns the slice to deliver, which may be shorter.
   */
  add(after: Revision, slice: HistorySlice): HistorySlice {
    const isRepeated = slice.upTo <= this.#readUpTo;
    this.#readUpTo = Math.max(this.#readUpTo, slice.upTo);
    if (!isRepeated) return slice;
    const index = this.#firstEndingAfter(after);
    const upTo = Math.min(slice.upTo, this.#blocks[index]?.after ?? slice.upTo) as Revision;
    const versions = slice.versions.filter(({ modRevision }) => modRevision <= upTo);
    let bytes = blockOverheadBytes;
    for (const { key, value } of versions) bytes += 2 * key.length + value.length + versionOverheadBytes;
    if (versions.length === 0 || bytes > Math.min(blockBytesMax, this.#limitBytes - this.#bytes))
      return slice;
    const cached = encoded(versions);
    this.#blocks.splice(index, 0, {
      after,
      upTo,
      events: cached[0]!.block,
      versions: cached,
      bytes,
      used: true,
    });
    this.#bytes += bytes;
    return { versions: cached, upTo };
  }

  /** Stores the previous value of a cached version, if there is capacity. */
  addPrevious(version: CachedVersion, previous: KeyValue): void {
    const bytes = previous.key.length + previous.value.length + previousOverheadBytes;
    const block = this.#blocks[this.#firstEndingAfter((version.modRevision - 1) as Revision)];
    if (block?.events !== version.block || this.#bytes + bytes > this.#limitBytes) return;
    version.previous = previous;
    block.bytes += bytes;
    this.#bytes += bytes;
  }

  /** Evicts the blocks that end before the compact revision. */
  compact(revision: Revision): void {
    this.#retain(({ upTo }) => upTo >= revision);
  }

  /** Evicts the blocks that were not read since the last call. */
  evictUnused(): void {
    this.#retain(({ used }) => used);
    for (const block of this.#blocks) block.used = false;
    this.#readUpTo = 0;
  }

  #retain(isRetained: (block: Block) => boolean): void {
    this.#blocks = this.#blocks.filter(isRetained);
    this.#bytes = this.#blocks.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** Returns the index of the first block with `upTo > revision`. */
  #firstEndingAfter(revision: Revision): number {
    let low = 0;
    for (let high = this.#blocks.length; low < high; ) {
      const middle = (low + high) >>> 1;
      if (this.#blocks[middle]!.upTo <= revision) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

function encoded(versions: readonly Version[]): CachedVersion[] {
  const { sizes, parts } = encodeWatchEvents(versions.map(toEvent), Number.POSITIVE_INFINITY);
  let end = 0;
  return versions.map((version, index) => {
    const start = end;
    end += sizes[index]!;
    return new CachedVersion(version, parts[0]!, start, end);
  });
}

function toEvent(version: Version): WatchEvent {
  const kv = toKeyValue(version, keyBytesOf(version));
  return { kind: version.version === 0 ? "delete" : "put", kv, prevKv: undefined };
}
