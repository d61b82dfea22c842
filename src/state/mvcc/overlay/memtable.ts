/**
 * One memtable of the overlay: the changes of consecutive log entries that are not yet in the backend. A
 * memtable is append-only, and uncommitted versions (those above the store's revision) are at its end. A
 * memtable and a revision therefore form a snapshot.
 */

import type { KeyValue } from "../../../codec/kv.ts";
import { fromBinaryKey } from "../../../lib/binary-key.ts";
import { binarySearch } from "../../../lib/binary-search.ts";
import { noBytes } from "../../../lib/bytes.ts";
import type { LeaseId, RaftIndex, Revision, Term } from "../../../lib/ids.ts";
import { noLease } from "../../../lib/ids.ts";
import type {
  BinaryKey,
  MetaChange,
  RangeTombstone,
  SealedMemtable,
  Version,
} from "../../../storage/backend/backend.ts";
import { ChainIndex, stillLive } from "./chain-index.ts";
import { RangeTombstones } from "./range-tombstones.ts";

/** Memory used by an overlay version in addition to its key and value: objects, links and index. */
export const versionOverheadBytes = 200;
/** Memory used by a metadata row in addition to its key and value. */
const metaOverheadBytes = 100;

/** A version in the overlay, linked to the earlier versions of its key in the same memtable. */
export class OverlayVersion implements Version {
  readonly key: BinaryKey;
  readonly keyBytes: Uint8Array;
  readonly modRevision: Revision;
  readonly sub: number;
  readonly createRevision: Revision;
  readonly version: number;
  readonly lease: LeaseId;
  readonly value: Uint8Array;
  readonly older: OverlayVersion | undefined;
  /**
   * A skip link, chosen as in Myers' skew-binary lists. It finds an old version of a key that was overwritten
   * n times in O(log n) steps, and costs a few nanoseconds per put.
   */
  readonly jump: OverlayVersion | undefined;
  readonly depth: number;

  constructor(chain: KeyChain, revision: Revision, sub: number, content: VersionContent, value: Uint8Array) {
    const older = chain.latest;
    this.key = chain.key;
    this.keyBytes = chain.keyBytes;
    this.modRevision = revision;
    this.sub = sub;
    this.createRevision = content.createRevision;
    this.version = content.version;
    this.lease = content.lease;
    this.value = value;
    this.older = older;
    if (older === undefined) {
      this.depth = 0;
      this.jump = undefined;
    } else {
      this.depth = older.depth + 1;
      const jump = older.jump;
      const far = jump?.jump;
      const balanced =
        jump !== undefined && far !== undefined && older.depth - jump.depth === jump.depth - far.depth;
      this.jump = balanced ? far : older;
    }
  }
}

/**
 * Copies `view` if it is a small part of a large buffer. Keys and values are views into the buffer that they
 * arrived in, which may hold many messages. Such a view would retain the entire buffer, unaccounted for, for
 * the lifetime of the memtable.
 */
export function ownBytes(view: Uint8Array): Uint8Array {
  if (view.byteOffset === 0 || view.buffer.byteLength <= 2 * view.length + viewSlackBytes) return view;
  return view.slice();
}

/** A view is not copied if its buffer is at most twice its size plus this many bytes. */
const viewSlackBytes = 1024;
/**
 * Values of this size may share their buffer. Such buffers take at most `sharedBufferRatioMax` times the size
 * of these values.
 */
const sharedValueBytesMin = 1024;
const sharedBufferRatioMax = 8;

/**
 * The fields of a version that a put or delete determines. The others follow from its position in the
 * history.
 */
export interface VersionContent {
  readonly createRevision: Revision;
  readonly version: number;
  readonly lease: LeaseId;
  readonly value: Uint8Array;
}

/** The content of a deletion. */
export const tombstone: VersionContent = {
  createRevision: 0 as Revision,
  version: 0,
  lease: noLease,
  value: noBytes,
};

/** A key and its versions within one memtable. */
export class KeyChain {
  readonly key: BinaryKey;
  /** The key's bytes from the first request that wrote it. All versions share this copy. */
  readonly keyBytes: Uint8Array;
  /**
   * Whether the key was live just before this memtable. Lets a count combine overlay and backend without a
   * backend lookup per key.
   */
  readonly wasLive: boolean;
  latest: OverlayVersion | undefined = undefined;
  /** The revision from which scans skip this chain, because this or the next memtable has deleted the key. */
  liveUntil = stillLive;

  constructor(key: BinaryKey, keyBytes: Uint8Array, wasLive: boolean) {
    this.key = key;
    this.keyBytes = keyBytes;
    this.wasLive = wasLive;
  }

  /** Returns the latest version with modRevision <= revision. */
  at(revision: Revision): OverlayVersion | undefined {
    let version = this.latest;
    while (version !== undefined && version.modRevision > revision) {
      const { jump } = version;
      version = jump !== undefined && jump.modRevision > revision ? jump : version.older;
    }
    return version;
  }
}

export class Memtable {
  /** The latest revision of the layers below this memtable. */
  readonly baseRevision: Revision;
  readonly chains = new Map<BinaryKey, KeyChain>();
  readonly ordered = new ChainIndex<KeyChain>();
  /** The history, ordered by (modRevision, sub). */
  readonly versions: OverlayVersion[] = [];
  /** The latest value by bucket and key. Undefined marks a deletion. */
  readonly meta = new Map<string, Map<BinaryKey, MetaChange>>();
  /**
   * Keys that were attached to each lease at some point in this memtable. They may have been detached
   * since.
   */
  readonly leaseKeys = new Map<LeaseId, Set<BinaryKey>>();
  /**
   * Keys that were in the hot cache when they entered this memtable. They return to the cache when the
   * memtable is dropped.
   */
  readonly hotKeys = new Set<BinaryKey>();
  /** The greatest key in `chains`, or "" if there is none. */
  lastKey: BinaryKey = "";
  /** Undefined if there are none. Their keys are in neither `chains` nor `versions`. */
  rangeTombstones: RangeTombstones | undefined = undefined;
  /**
   * A range tombstone counts like the tombstones that it stands for, because it takes as long to write and as
   * much disk space.
   */
  bytes = 0;
  /** The size of its log entries, which stay in memory until it is written, even if they change nothing. */
  entryBytes = 0;
  /** The size of the tombstones that were appended to `versions`. */
  tombstoneBytes = 0;
  /**
   * The buffers that large values share. For each, the bytes that count toward `bytes` but belong to no
   * value.
   */
  readonly #sharedBuffers = new Map<ArrayBufferLike, number>();
  /**
   * The size of the large values since a buffer was last added to `#sharedBuffers`, except those in such a
   * buffer.
   */
  #unsharedBytes = 0;

  constructor(baseRevision: Revision) {
    this.baseRevision = baseRevision;
  }

  addChain(key: BinaryKey, keyBytes: Uint8Array, wasLive: boolean): KeyChain {
    const chain = new KeyChain(key, ownBytes(keyBytes), wasLive);
    this.chains.set(key, chain);
    this.ordered.add(chain);
    if (key > this.lastKey) this.lastKey = key;
    return chain;
  }

  /** Does not hash a key that follows all chains, as most keys of a large deletion do. */
  chainOf(key: BinaryKey): KeyChain | undefined {
    return key > this.lastKey ? undefined : this.chains.get(key);
  }

  /** Returns the chain of `key`, unless no key was deleted in this memtable. That saves hashing the key. */
  chainIfDeleted(key: BinaryKey): KeyChain | undefined {
    return this.tombstoneBytes > 0 ? this.chainOf(key) : undefined;
  }

  /** Derives the `liveUntil` of a chain from its latest version. */
  updateLiveUntil(chain: KeyChain): void {
    const liveUntil = chain.latest?.version === 0 ? chain.latest.modRevision : stillLive;
    if (liveUntil > chain.liveUntil) this.ordered.revive(chain.key);
    chain.liveUntil = liveUntil;
  }

  append(chain: KeyChain, revision: Revision, sub: number, content: VersionContent): OverlayVersion {
    const version = new OverlayVersion(chain, revision, sub, content, this.#retain(content.value));
    chain.latest = version;
    this.updateLiveUntil(chain);
    if (content.version === 0) this.tombstoneBytes += chain.key.length + versionOverheadBytes;
    this.versions.push(version);
    this.bytes += chain.key.length + content.value.length + versionOverheadBytes;
    if (content.lease !== noLease) this.#recordLease(content.lease, chain.key);
    return version;
  }

  /**
   * Returns the bytes to keep for a value. A transaction or a read from a peer holds many large values, so
   * the memtable keeps that buffer instead of copies, and accounts for all of it.
   */
  #retain(value: Uint8Array): Uint8Array {
    if (value.length < sharedValueBytesMin) return ownBytes(value);
    const { buffer } = value;
    const unusedBefore = this.#sharedBuffers.get(buffer);
    if (unusedBefore === undefined) {
      this.#unsharedBytes += value.length;
      if (buffer.byteLength > sharedBufferRatioMax * this.#unsharedBytes) return value.slice();
      this.#unsharedBytes = 0;
    }
    const unused = Math.max(0, (unusedBefore ?? buffer.byteLength) - value.length);
    this.#sharedBuffers.set(buffer, unused);
    this.bytes += unused - (unusedBefore ?? 0);
    return value;
  }

  /**
   * Undoes the last `append`. The key's chain stays, possibly empty, because readers may hold cursors on it.
   */
  removeLast(): OverlayVersion {
    const version = this.versions.pop()!;
    const chain = this.chains.get(version.key)!;
    chain.latest = version.older;
    this.updateLiveUntil(chain);
    if (version.older === undefined) this.hotKeys.delete(version.key);
    this.bytes -= version.key.length + version.value.length + versionOverheadBytes;
    return version;
  }

  addRangeTombstone(range: RangeTombstone): void {
    this.rangeTombstones ??= new RangeTombstones();
    this.rangeTombstones.add(range);
  }

  removeRangeTombstonesAfter(revision: Revision): void {
    const ranges = this.rangeTombstones?.all ?? [];
    this.rangeTombstones = undefined;
    for (const range of ranges) {
      if (range.modRevision <= revision) this.addRangeTombstone(range);
      else this.bytes -= range.keyBytes + range.count * versionOverheadBytes;
    }
  }

  setMeta(change: MetaChange): void {
    let bucket = this.meta.get(change.bucket);
    if (bucket === undefined) {
      bucket = new Map();
      this.meta.set(change.bucket, bucket);
    }
    const before = bucket.get(change.key);
    this.bytes += metaBytesOf(change) - (before === undefined ? 0 : metaBytesOf(before));
    bucket.set(change.key, change);
  }

  /** Returns the index in `versions` of the first version after `revision`. */
  firstAfter(revision: Revision): number {
    const { versions } = this;
    return binarySearch(versions.length, (at) => versions[at]!.modRevision > revision);
  }

  /** Returns this memtable in the form that `Backend.write` accepts. */
  toSealed(at: {
    readonly appliedIndex: RaftIndex;
    readonly appliedTerm: Term;
    readonly revision: Revision;
    readonly compactRevision: Revision;
  }): SealedMemtable {
    const meta: MetaChange[] = [];
    for (const rows of this.meta.values()) {
      for (const { bucket, key, value } of rows.values()) meta.push({ bucket, key, value });
    }
    return { versions: this.versions, rangeTombstones: this.rangeTombstones?.all ?? [], meta, ...at };
  }

  #recordLease(lease: LeaseId, key: BinaryKey): void {
    const keys = this.leaseKeys.get(lease);
    if (keys === undefined) this.leaseKeys.set(lease, new Set([key]));
    else keys.add(key);
  }
}

/** Copies a version so that it retains neither older versions nor the buffer that its value arrived in. */
export function detached(version: Version): Version {
  const { key, modRevision, sub, createRevision, lease } = version;
  const value = version.value.slice();
  return { key, modRevision, sub, createRevision, version: version.version, lease, value };
}

/** Converts a live version to the KeyValue that clients see. */
export function toKeyValue(version: Version, keyBytes: Uint8Array): KeyValue {
  return {
    key: keyBytes,
    createRevision: version.createRevision,
    modRevision: version.modRevision,
    version: version.version,
    value: version.value,
    lease: version.lease,
  };
}

/** Returns a row's key as bytes. Overlay rows already have them; the keys of backend rows are converted. */
export function keyBytesOf(row: Version): Uint8Array {
  return row instanceof OverlayVersion ? row.keyBytes : fromBinaryKey(row.key);
}

function metaBytesOf(change: MetaChange): number {
  return metaOverheadBytes + change.key.length + (change.valueBytes ?? change.value?.length ?? 0);
}
