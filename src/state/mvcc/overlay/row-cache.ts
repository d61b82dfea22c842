/**
 * Caches rows of the latest state in wire format, so that a range over recently read keys does not query the
 * backend. A backend row costs 3 us; a cached row is almost free.
 *
 * A block holds all rows of a key span. A write only looks up the block and records a pending change, which
 * is applied when the block is next read. `changed` is the revision of a block's last change. The block is
 * valid for every revision from there on, and a read at an earlier revision gets a copy in which the later
 * changes are undone.
 */

import { type ByteLimit, currentBytes } from "../../../lib/byte-limit.ts";
import type { Revision } from "../../../lib/ids.ts";
import { SortedMap } from "../../../lib/sorted-map.ts";
import type { BinaryKey, KeySpan, Version } from "../../../storage/backend/backend.ts";
import { ownBytes, versionOverheadBytes } from "./memtable.ts";
import type { Deletion, RowBlock } from "./row-block.ts";

/** Memory used by a block in addition to its rows: objects, and the first and last key. */
const blockOverheadBytes = 600;
const rowOverheadBytes = 4;
/** Maximum number of blocks, which bounds the duration of a pass over all of them. */
const blocksMax = 16_384;
/**
 * A block with more pending changes than this is evicted, because it is written more often than it is read.
 */
const changesMax = 64;
const grownBytesMax = 128 * 1024;
/** The number of recent changes kept to check whether rows that were just read are still current. */
const recentMax = 4096;
/**
 * When the cache is full, only one in this many new blocks replaces an old one. If every block did, repeated
 * scans over more rows than the cache holds would never hit.
 */
const replaceEvery = 8;

interface Entry {
  readonly from: BinaryKey;
  /** Undefined means the end of the key space. */
  readonly to: BinaryKey | undefined;
  block: RowBlock;
  /** The revision of the block's last change, pending or applied. */
  changed: Revision;
  /** Pending changes: the latest version of each key that is stale in the block. */
  changes: Map<BinaryKey, Version>;
  /**
   * A block that grows beyond this is evicted, so that the next read divides it. Each change copies its
   * block.
   */
  readonly bytesMax: number;
  bytes: number;
  /** The block was read since the last eviction pass. */
  used: boolean;
}

interface View {
  readonly revision: Revision;
  versionAt(key: BinaryKey): Version | undefined;
}

/** All rows of a span that contains the requested key. */
export interface CacheHit extends KeySpan {
  readonly block: RowBlock;
}

interface CacheMiss {
  readonly block: undefined;
  /** The end of the span to read. Undefined means the end of the key space. */
  readonly to: BinaryKey | undefined;
}

export class RowCache {
  readonly #limitBytes: ByteLimit;
  /** Indexed by the first key of each span. Spans do not overlap. */
  readonly #entries = new SortedMap<Entry>();
  /** The second-chance eviction queue, oldest first. */
  readonly #queue = new Set<Entry>();
  #bytes = 0;
  #insertsWhileFull = 0;
  /** There have been no recent range reads, so writes need not be recorded. */
  #isIdle = true;
  /** All changes after `#recentAfter`, in revision order. */
  #recentKeys: BinaryKey[] = [];
  #recentRevisions: Revision[] = [];
  #recentAfter = 0 as Revision;

  constructor(limitBytes: ByteLimit) {
    this.#limitBytes = limitBytes;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Starts recording changes, unless already recording. Call it before a read whose rows may be passed to
   * `add`. Changes up to revision `latest` may not have been recorded.
   */
  startTracking(latest: Revision): void {
    if (!this.#isIdle || currentBytes(this.#limitBytes) === 0) return;
    this.#isIdle = false;
    this.#recentAfter = latest;
  }

  /** Evicts the oldest blocks until the rest is within the limit, which may have been lowered. */
  trim(): void {
    for (const entry of this.#queue) {
      if (this.#bytes <= currentBytes(this.#limitBytes)) return;
      this.#remove(entry);
    }
  }

  /** Records a put or delete, which may still be uncommitted. */
  recordChange(version: Version): void {
    if (this.#isIdle) return;
    const { key, modRevision } = version;
    this.#recentKeys.push(key);
    this.#recentRevisions.push(modRevision);
    if (this.#recentKeys.length === 2 * recentMax) this.#dropOldChanges();
    const entry = this.#entryOf(key);
    if (entry === undefined) return;
    const { changes } = entry;
    // The version itself would retain all older versions of its key, and its value the buffer that it arrived
    // in.
    const { sub, createRevision, lease } = version;
    const value = ownBytes(version.value);
    const freedBytes = changes.get(key)?.value.length ?? -(key.length + versionOverheadBytes);
    changes.set(key, { key, modRevision, sub, createRevision, version: version.version, lease, value });
    entry.changed = modRevision;
    this.#resize(entry, entry.bytes + value.length - freedBytes);
    if (changes.size > changesMax || this.#bytes > currentBytes(this.#limitBytes)) this.#remove(entry);
  }

  /** Looks up the rows from `key` onward at the revision of `view`. */
  find(key: BinaryKey, view: View): CacheHit | CacheMiss {
    const entry = this.#entryOf(key);
    if (entry === undefined) return { block: undefined, to: this.#entries.nextHigherKey(key) };

    const { from, to } = entry;
    const later = entry.changed > view.revision ? this.#keysChanged(entry, view.revision) : [];
    const earlier = later && versionsAt(view, later);
    if (earlier === undefined) return { block: undefined, to };

    if (entry.changes.size > 0) this.#applyChanges(entry);
    entry.used = true;
    const block = earlier.length === 0 ? entry.block : entry.block.with(earlier);
    return { block, from, to };
  }

  /**
   * Caches all rows of a span as read at `revision`, if there is capacity and none of them has changed since.
   */
  add({ from, to }: KeySpan, block: RowBlock, revision: Revision): void {
    if (from === to) return;
    const bytes = bytesOf(block);
    const isTooLarge = bytes > currentBytes(this.#limitBytes) / 8;
    if (this.#isIdle || isTooLarge || this.#overlaps({ from, to })) return;

    const isCurrent = this.#keysChanged({ from, to }, revision)?.length === 0;
    if (!isCurrent) return;

    const hasCapacity = this.#makeSpace(bytes);
    if (!hasCapacity) return;

    const bytesMax = bytes + grownBytesMax;
    const entry: Entry = {
      from,
      to,
      block,
      changed: revision,
      changes: new Map(),
      bytesMax,
      bytes: 0,
      used: false,
    };
    this.#entries.set(from, entry);
    this.#queue.add(entry);
    this.#resize(entry, bytes);
  }

  clear(): void {
    for (const entry of this.#queue) this.#remove(entry);
  }

  /** Evicts the blocks that were not read since the last call. Returns true if the cache is now empty. */
  evictUnused(): boolean {
    for (const entry of this.#queue) {
      if (!entry.used) this.#remove(entry);
      entry.used = false;
    }
    if (this.#queue.size > 0) return false;
    this.#isIdle = true;
    this.#recentKeys = [];
    this.#recentRevisions = [];
    return true;
  }

  #entryOf(key: BinaryKey): Entry | undefined {
    const entry = this.#entries.getPairOrNextLower(key)?.[1];
    return entry?.to === undefined || key < entry.to ? entry : undefined;
  }

  #applyChanges(entry: Entry): void {
    entry.block = entry.block.with([...entry.changes.values()].sort((a, b) => (a.key < b.key ? -1 : 1)));
    entry.changes = new Map();
    this.#resize(entry, bytesOf(entry.block));
    if (entry.bytes > entry.bytesMax) this.#remove(entry);
  }

  /** Whether another read has already cached part of the span. */
  #overlaps({ from, to }: KeySpan): boolean {
    if (this.#entryOf(from) !== undefined) return true;
    const next = this.#entries.nextHigherKey(from);
    return next !== undefined && (to === undefined || next < to);
  }

  /**
   * Returns the keys of a span that changed after `revision`, in order. Undefined if they are unknown or too
   * many.
   */
  #keysChanged({ from, to }: KeySpan, revision: Revision): BinaryKey[] | undefined {
    if (revision < this.#recentAfter) return undefined;
    const keys = this.#recentKeys;
    const revisions = this.#recentRevisions;
    const found = new Set<BinaryKey>();
    for (let at = keys.length - 1; at >= 0 && revisions[at]! > revision; at--) {
      const key = keys[at]!;
      if (key >= from && (to === undefined || key < to) && found.add(key).size > changesMax) return undefined;
    }
    return [...found].sort();
  }

  #dropOldChanges(): void {
    this.#recentAfter = this.#recentRevisions[recentMax - 1]!;
    this.#recentKeys = this.#recentKeys.slice(recentMax);
    this.#recentRevisions = this.#recentRevisions.slice(recentMax);
  }

  #makeSpace(bytes: number): boolean {
    const fits = () => this.#bytes + bytes <= currentBytes(this.#limitBytes) && this.#queue.size < blocksMax;
    if (fits()) return true;

    const mayReplace = this.#insertsWhileFull % replaceEvery === 0;
    this.#insertsWhileFull++;
    if (!mayReplace) return false;

    for (const entry of this.#queue) {
      if (fits()) break;
      if (entry.used) {
        entry.used = false;
        this.#queue.delete(entry);
        this.#queue.add(entry);
      } else {
        this.#remove(entry);
      }
    }
    return true;
  }

  #remove(entry: Entry): void {
    this.#entries.delete(entry.from);
    this.#queue.delete(entry);
    this.#bytes -= entry.bytes;
  }

  #resize(entry: Entry, bytes: number): void {
    this.#bytes += bytes - entry.bytes;
    entry.bytes = bytes;
  }
}

/** Returns the state of `keys` in `view`, or undefined if that is too much to read in one step. */
function versionsAt(view: View, keys: readonly BinaryKey[]): (Version | Deletion)[] | undefined {
  const versions: (Version | Deletion)[] = [];
  let bytes = 0;
  for (const key of keys) {
    const version = view.versionAt(key);
    bytes += key.length + (version?.value.length ?? 0);
    if (bytes > grownBytesMax) return undefined;
    versions.push(version ?? { key, version: 0 });
  }
  return versions;
}

const bytesOf = (block: RowBlock): number =>
  block.bytes.length + block.rows * rowOverheadBytes + blockOverheadBytes;
