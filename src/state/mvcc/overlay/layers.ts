/**
 * The store's state: an active memtable that receives changes, at most one sealed memtable that is being
 * flushed, and the backend below them. The topmost layer that contains a key wins.
 *
 * One transaction is written at a time. Its versions go directly into the active memtable at the next
 * revision, so readers at `revision` do not see them. `commit` makes them visible by incrementing `revision`.
 */

import { EtcdError } from "../../../codec/errors/etcd-error.ts";
import { type ByteLimit, scaledLimit } from "../../../lib/byte-limit.ts";
import { type LeaseId, noLease, type RaftIndex, type Revision, type Term } from "../../../lib/ids.ts";
import type {
  Backend,
  BinaryKey,
  KeyMetadata,
  RangeTombstone,
  Version,
} from "../../../storage/backend/backend.ts";
import { storedKeyBytes } from "../../../storage/backend/backend.ts";
import { BackendCorruptError, unlessCorrupt } from "../../../storage/backend/errors.ts";
import { spanOfTombstone, tombstoneOf } from "../../../storage/backend/range-tombstone.ts";
import { HiddenSpans } from "./hidden-spans.ts";
import { HotCache, hotCacheBytesDefault } from "./hot-cache.ts";
import { LiveCounts } from "./live-counts.ts";
import { detached, Memtable, tombstone, versionOverheadBytes } from "./memtable.ts";
import { PastCounts } from "./past-counts.ts";
import type { OpenRangeTombstone } from "./range-tombstones.ts";
import { ReplacedVersions } from "./replaced-versions.ts";
import { RowCache } from "./row-cache.ts";

/** The part of a backend that the store reads. */
export type ReadableBackend = Pick<
  Backend,
  | "position"
  | "versionAt"
  | "nextChange"
  | "latestMetadata"
  | "scanPart"
  | "count"
  | "latestSizes"
  | "olderSizes"
  | "history"
  | "encodedHistory"
  | "prefetchHistory"
  | "slowReads"
  | "keysOfLease"
  | "meta"
>;

/** Size limits of the store's caches. */
export interface CacheLimits {
  /** Size of the cache of hot backend values. Default: 4 MiB. */
  readonly cacheBytes?: ByteLimit;
  /** Size of the row cache for large ranges. Default: 0 (disabled). */
  readonly rowCacheBytes?: ByteLimit;
  /** Maximum number of key ranges whose key count is cached. Default: 16,384. */
  readonly countSegmentsMax?: number;
  /**
   * Size of the tombstones in a memtable from which deletions of many keys use range tombstones. Default:
   * 1 MiB.
   */
  readonly tombstoneBytesMax?: number;
  /**
   * Size of the previous values of one request from which its deletions return `omittedPrevKvs`. Default: no
   * limit.
   */
  readonly prevKvBytesMax?: ByteLimit;
}

/** Follows the keys that a request attaches to leases or takes from them. A revocation reports nothing. */
export interface LeaseObserver {
  /** A transaction starts. */
  begin(): void;
  /** `from` is `noLease` for a new key, and `to` for a deleted one. The two differ. */
  keyMoved(key: BinaryKey, from: LeaseId, to: LeaseId): void;
}

export class Layers {
  readonly backend: ReadableBackend;
  readonly leaseObserver: LeaseObserver | undefined;
  readonly cache: HotCache;
  readonly replaced: ReplacedVersions;
  readonly rows: RowCache;
  /** Key counts of the latest state, including the changes of the transaction in progress. */
  readonly liveCounts: LiveCounts;
  readonly pastCounts = new PastCounts();
  readonly tombstoneBytesMax: number;
  readonly prevKvBytesMax: ByteLimit;
  /** Replaced whenever `baseRevision` changes. */
  hidden = new HiddenSpans();
  active: Memtable;
  sealed: Memtable | undefined = undefined;
  /** The latest committed revision, which is the one that reads see. */
  revision: Revision;
  /** -1 before the first compaction, as in etcd. */
  compactRevision: Revision;
  appliedIndex: RaftIndex;
  appliedTerm: Term;
  /**
   * The number of changes made by the transaction in progress, which is also the sub revision of its next
   * change.
   */
  pending = 0;
  /** True from `begin` to `commit` or `cancel`. */
  writing = false;
  /** Keys created minus keys deleted since the store was opened. */
  keysAdded = 0;
  /** Keys created minus keys deleted by the transaction in progress. */
  #pendingKeys = 0;
  /**
   * No key greater than this one is live in the backend; undefined if unknown. Keys written in ascending
   * order (a bulk load, or keys with timestamps) are thus known to be new without a backend lookup, which
   * would be most of the cost of the put.
   */
  #lastKey: BinaryKey | undefined;
  /**
   * The result of the last `readMetadata`, until its key enters the overlay. A put usually follows a
   * comparison.
   */
  #lastMetadata: { readonly key: BinaryKey; readonly metadata: KeyMetadata | undefined } | undefined;
  /** A transaction was aborted after making some of its changes, so the state is inconsistent. */
  #broken = false;

  constructor(backend: ReadableBackend, limits: CacheLimits = {}, leaseObserver?: LeaseObserver) {
    const { position } = backend;
    this.backend = backend;
    this.leaseObserver = leaseObserver;
    this.cache = new HotCache(limits.cacheBytes);
    this.replaced = new ReplacedVersions(scaledLimit(limits.cacheBytes ?? hotCacheBytesDefault, 1 / 2));
    this.rows = new RowCache(limits.rowCacheBytes ?? 0);
    this.liveCounts = new LiveCounts(limits.countSegmentsMax);
    this.tombstoneBytesMax = limits.tombstoneBytesMax ?? 1024 * 1024;
    this.prevKvBytesMax = limits.prevKvBytesMax ?? Number.POSITIVE_INFINITY;
    this.revision = position.revision;
    this.compactRevision = position.compactRevision > 0 ? position.compactRevision : (-1 as Revision);
    this.appliedIndex = position.appliedIndex;
    this.appliedTerm = position.appliedTerm;
    this.active = new Memtable(position.revision);
    this.#lastKey = unlessCorrupt(() => lastLiveKey(backend, position.revision));
  }

  /** @see Backend.slowReads */
  get slowReads(): number {
    return this.backend.slowReads ?? 0;
  }

  /** The latest revision that is read from the backend. Later revisions are in the memtables. */
  get baseRevision(): Revision {
    return (this.sealed ?? this.active).baseRevision;
  }

  /**
   * The revision that reads inside the transaction in progress see. It includes the transaction's own
   * changes, if any.
   */
  get writeRevision(): Revision {
    return (this.pending > 0 ? this.revision + 1 : this.revision) as Revision;
  }

  /** Returns the latest committed version of a key, which may be a tombstone. */
  latest(key: BinaryKey): Version | undefined {
    const chain = this.active.chains.get(key);
    const version = chain?.at(this.revision) ?? this.#latestBelowActive(key, chain === undefined);
    return this.#unlessDeleted(version, this.revision);
  }

  /** Like `latest`, but includes the changes of the transaction in progress. */
  latestWritten(key: BinaryKey): Version | undefined {
    const chain = this.active.chains.get(key);
    const version = chain?.latest ?? this.#latestBelowActive(key, chain === undefined);
    return this.#unlessDeleted(version, this.writeRevision);
  }

  /** Like `latestWritten`, but does not read the value. */
  metadataWritten(key: BinaryKey): KeyMetadata | undefined {
    const metadata = this.active.chains.get(key)?.latest ?? this.#metadataBelowActive(key);
    return this.#unlessDeleted(metadata, this.writeRevision);
  }

  /** Whether `latest` would read a value from the backend that neither the cache nor a watcher would use. */
  isCold(key: BinaryKey): boolean {
    if (this.replaced.isWanted || this.cache.admitsNext) return false;
    const isInOverlay = this.active.chains.has(key) || this.sealed?.chains.has(key);
    return !isInOverlay && this.cache.get(key) === undefined;
  }

  /** Like `latest`, but does not read the value. Requires `isCold(key)`. */
  readMetadata(key: BinaryKey): KeyMetadata | undefined {
    const metadata = this.#metadataBelowActive(key);
    this.cache.countMiss();
    this.#lastMetadata = { key, metadata };
    return this.#unlessDeleted(metadata, this.revision);
  }

  /**
   * Applies the range tombstones up to `revision`, which neither the chains nor the caches of versions
   * reflect.
   */
  #unlessDeleted<T extends KeyMetadata>(version: T | undefined, revision: Revision): T | undefined {
    if (version === undefined) return undefined;
    if (this.active.rangeTombstones?.deletes(version, revision)) return undefined;
    if (this.sealed?.rangeTombstones?.deletes(version, revision)) return undefined;
    return version;
  }

  #latestBelowActive(key: BinaryKey, cacheable: boolean): Version | undefined {
    const sealed = this.sealed?.chains.get(key)?.latest;
    if (sealed !== undefined) return sealed;
    const cached = this.cache.get(key);
    if (cached !== undefined) return cached.version;
    const version = this.backend.versionAt(key, this.baseRevision);
    if (cacheable) this.cache.offer(key, version);
    return version;
  }

  #metadataBelowActive(key: BinaryKey): KeyMetadata | undefined {
    const sealed = this.sealed?.chains.get(key)?.latest;
    if (sealed !== undefined) return sealed;
    if (this.#lastKey !== undefined && key > this.#lastKey) return undefined;
    if (this.#lastMetadata?.key === key) return this.#lastMetadata.metadata;
    const cached = this.cache.get(key);
    return cached === undefined ? this.backend.latestMetadata(key) : cached.version;
  }

  /** Starts a transaction. Only one may be in progress. */
  begin(index: RaftIndex): void {
    if (this.#broken)
      throw new Error("mvcc: the store is unusable: a transaction was aborted after a partial write");
    if (this.writing) throw new Error("mvcc: a transaction is already being applied");
    if (index < this.appliedIndex) {
      throw new Error(`mvcc: cannot apply entry ${index}: entry ${this.appliedIndex} is already applied`);
    }
    this.writing = true;
    this.leaseObserver?.begin();
  }

  /** Adds a put to the transaction in progress. */
  put(key: BinaryKey, keyBytes: Uint8Array, value: Uint8Array, lease: LeaseId): void {
    const { active } = this;
    let chain = active.chains.get(key);
    const stored = chain?.latest ?? this.#metadataBelowActive(key);
    const metadata = this.#unlessDeleted(stored, this.writeRevision);
    const isLive = metadata !== undefined && metadata.version !== 0;
    if (!isLive) {
      this.#pendingKeys++;
      this.liveCounts.add(key, 1);
    }
    this.reportMove(key, isLive ? metadata.lease : noLease, lease);

    if (chain === undefined) {
      const below = this.#unlessDeleted(stored, active.baseRevision);
      chain = active.addChain(key, keyBytes, below !== undefined && below.version !== 0);
      this.#removeFromCache(key);
    }

    const revision = (this.revision + 1) as Revision;
    const version = active.append(chain, revision, this.pending++, {
      createRevision: isLive ? metadata.createRevision : revision,
      version: isLive ? metadata.version + 1 : 1,
      lease,
      value,
    });
    this.rows.recordChange(version);
  }

  /** @see LeaseObserver.keyMoved */
  reportMove(key: BinaryKey, from: LeaseId, to: LeaseId): void {
    if (this.leaseObserver !== undefined && from !== to) this.leaseObserver.keyMoved(key, from, to);
  }

  /** Adds the deletion of a live key to the transaction in progress. */
  remove(key: BinaryKey, keyBytes: Uint8Array): void {
    const { active } = this;
    let chain = active.chains.get(key);
    if (chain === undefined) {
      chain = active.addChain(key, keyBytes, true);
      this.#removeFromCache(key);
    }

    this.#pendingKeys--;
    this.liveCounts.add(key, -1);
    const revision = (this.revision + 1) as Revision;
    const version = active.append(chain, revision, this.pending++, tombstone);
    this.rows.recordChange(version);

    const below = this.sealed?.chains.get(key);
    if (below !== undefined) below.liveUntil = Math.min(below.liveUntil, revision);
    this.hidden.extend(key, revision);
  }

  /**
   * Adds a range tombstone to the transaction in progress. The caller must extend it to `firstKey` at once.
   */
  openRangeTombstone(firstKey: BinaryKey, lease: LeaseId): OpenRangeTombstone {
    const modRevision = (this.revision + 1) as Revision;
    const range = {
      firstKey,
      lastKey: firstKey,
      lease,
      modRevision,
      sub: this.pending,
      count: 0,
      keyBytes: 0,
      storedKeyBytes: 0,
    };
    this.active.addRangeTombstone(range);
    return range;
  }

  /**
   * Like `remove`, but retains nothing. `key` must be the next live key that the latest range tombstone
   * matches.
   */
  extendRangeTombstone(range: OpenRangeTombstone, key: BinaryKey): void {
    range.lastKey = key;
    range.count++;
    range.keyBytes += key.length;
    range.storedKeyBytes += storedKeyBytes(key);
    this.active.bytes += key.length + versionOverheadBytes;

    this.#pendingKeys--;
    this.liveCounts.add(key, -1);
    this.rows.recordChange(tombstoneOf(key, range.modRevision, this.pending++));
  }

  /** Lets scans seek past a range tombstone, unless it deletes only the keys of a lease. */
  hide(range: RangeTombstone): void {
    if (range.lease === noLease) this.hidden.add(spanOfTombstone(range), range.modRevision);
  }

  /**
   * Removes a key from the hot cache when it enters the active memtable, and records whether it was hot.
   */
  #removeFromCache(key: BinaryKey): void {
    if (this.#lastMetadata?.key === key) this.#lastMetadata = undefined;

    const cached = this.replaced.isWanted ? this.cache.get(key)?.version : undefined;
    const replaced = this.#unlessDeleted(cached, this.revision);
    if (replaced !== undefined) this.replaced.add(replaced, this.revision);

    const wasCached = this.cache.delete(key);
    if (wasCached || this.sealed?.hotKeys.has(key)) this.active.hotKeys.add(key);
  }

  /** Commits the transaction. Its changes, if any, become visible as one revision. */
  commit(index: RaftIndex, term: Term): void {
    if (this.pending > 0) {
      this.revision = (this.revision + 1) as Revision;
      this.pending = 0;
      this.keysAdded += this.#pendingKeys;
      this.#pendingKeys = 0;
    }
    this.writing = false;
    this.appliedIndex = index;
    this.appliedTerm = term;
  }

  /**
   * Ends a transaction that failed with `error`. One that was rejected before its first change counts as
   * applied. One that encountered corruption is rolled back and does not count as applied. After any other
   * error the store is unusable, and `writing` stays true so that nothing more reaches the backend: the next
   * start applies the entry again.
   */
  cancel(index: RaftIndex, term: Term, error: unknown): void {
    if (error instanceof EtcdError && this.pending === 0) this.commit(index, term);
    else if (error instanceof BackendCorruptError) this.#rollBack();
    else this.#broken = true;
  }

  #rollBack(): void {
    const { active, revision } = this;
    active.removeRangeTombstonesAfter(revision);
    for (let left = active.versions.length - active.firstAfter(revision); left > 0; left--) {
      const { key } = active.removeLast();
      const below = this.sealed?.chains.get(key);
      if (below !== undefined) this.sealed!.updateLiveUntil(below);
    }

    this.rows.clear();
    this.liveCounts.clear();
    this.hidden = new HiddenSpans();
    this.pending = 0;
    this.#pendingKeys = 0;
    this.writing = false;
  }

  /** Makes later point reads consult the backend again. */
  dropCaches(): void {
    this.rows.trim();
    this.cache.clear();
    this.replaced.clear();
    this.#lastKey = undefined;
    this.#lastMetadata = undefined;
  }

  seal(): Memtable {
    if (this.sealed !== undefined || this.writing)
      throw new Error("mvcc: cannot seal during a transaction or while another memtable is sealed");
    const { active } = this;
    this.sealed = active;
    this.active = new Memtable(this.revision);
    return active;
  }

  dropSealed(): void {
    if (this.sealed === undefined) throw new Error("mvcc: no memtable is sealed");
    if (this.backend.position.revision < this.active.baseRevision) {
      throw new Error("mvcc: the sealed memtable has not been written to the backend");
    }

    const { hotKeys, chains, lastKey, rangeTombstones } = this.sealed;
    if (this.#lastKey !== undefined && lastKey > this.#lastKey) this.#lastKey = lastKey;
    this.sealed = undefined;
    this.hidden = new HiddenSpans();
    for (const range of this.active.rangeTombstones?.all ?? []) this.hide(range);

    if (rangeTombstones !== undefined) {
      // Nothing hides the cached versions of their keys any more.
      this.cache.clear();
      this.#lastMetadata = undefined;
      return;
    }
    for (const key of hotKeys) {
      if (!this.active.chains.has(key)) this.cache.set(key, detached(chains.get(key)!.latest!));
    }
  }
}

/**
 * Returns the last live key, "" if there is none, or undefined if too many deleted keys would have to be
 * skipped to find it.
 */
function lastLiveKey(backend: ReadableBackend, revision: Revision): BinaryKey | undefined {
  const everything = { from: "", to: undefined };
  const { rows, rest } = backend.scanPart(everything, {
    atRevision: revision,
    limit: 1,
    visits: 1000,
    descending: true,
    keysOnly: true,
  });
  return rows[0]?.key ?? (rest === undefined ? "" : undefined);
}
