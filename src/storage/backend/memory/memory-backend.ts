/**
 * An in-memory backend for tests, simulation and ephemeral servers. Nothing survives a restart. `durable`
 * always equals `position`, so that the log is not retained for a store that cannot recover from it.
 */
import { assert } from "../../../lib/assert.ts";
import { binarySearch } from "../../../lib/binary-search.ts";
import { noBytes } from "../../../lib/bytes.ts";
import { type LeaseId, noLease, type RaftIndex, type Revision, type Term } from "../../../lib/ids.ts";
import { SortedMap } from "../../../lib/sorted-map.ts";
import type {
  Backend,
  BackendPosition,
  BinaryKey,
  CompactionPace,
  CompactionProgress,
  HistoryPosition,
  KeyMetadata,
  KeySpan,
  RangeTombstone,
  ScanOptions,
  ScanPart,
  ScanPartOptions,
  SealedMemtable,
  SizesPart,
  Version,
  VersionReference,
  VersionSize,
} from "../backend.ts";
import { sizeOfVersion, spanAfter } from "../backend.ts";
import { BackendClosedError } from "../errors.ts";
import { expandedVersions } from "../range-tombstone.ts";
import { History } from "./history.ts";

export interface MemoryBackendOptions {
  /** Yields between batches. Default: one event-loop iteration. Simulations supply their own. */
  readonly pause?: () => Promise<void>;
}

/** Versions written or scanned between pauses (about 2 ms). */
const rowsPerBatch = 1000;
const visitsDefault = 5000;
/** Approximate memory per version, excluding key and value. */
const versionOverheadBytes = 120;

/** The size reported for an empty store. It must be nonzero because etcdctl divides by it. */
const emptyBytes = 4096;

export class MemoryBackend implements Backend {
  readonly name = "memory";
  readonly #pause: () => Promise<void>;
  /** All versions of each key, oldest first. Never empty. */
  readonly #keys = new SortedMap<Version[]>();
  readonly #history = new History();
  readonly #leases = new Map<LeaseId, SortedMap<true>>();
  readonly #meta = new Map<string, SortedMap<Uint8Array>>();
  #position: BackendPosition = {
    revision: 1 as Revision,
    appliedIndex: 0 as RaftIndex,
    appliedTerm: 0 as Term,
    compactRevision: 0 as Revision,
    compactedRevision: 0 as Revision,
  };
  /** Compaction has scanned all versions up to this one. */
  #compacted = { revision: 0, sub: 0 };
  /** The last version of an import that continues. */
  #lastImported: Pick<Version, "modRevision" | "sub"> | undefined;
  #bytesInUse = 0;
  #bytesTotal = 0;
  #closed = false;
  #writes: Promise<void> = Promise.resolve();
  #background: Promise<unknown> = Promise.resolve();

  constructor(options: MemoryBackendOptions = {}) {
    this.#pause = options.pause ?? (() => new Promise((resolve) => setImmediate(resolve)));
  }

  get position(): BackendPosition {
    return this.#position;
  }

  get durable(): BackendPosition {
    return this.#position;
  }

  versionAt(key: BinaryKey, atRevision: Revision): Version | undefined {
    this.#throwIfClosed();
    const versions = this.#keys.get(key);
    return versions && latestAt(versions, atRevision);
  }

  nextChange(key: BinaryKey, after: Revision): Revision | undefined {
    this.#throwIfClosed();
    const versions = this.#keys.get(key);
    return versions?.[countUntil(versions, after)]?.modRevision;
  }

  latestMetadata(key: BinaryKey): KeyMetadata | undefined {
    this.#throwIfClosed();
    return this.#keys.get(key)?.at(-1);
  }

  scan(span: KeySpan, options: ScanOptions): Version[] {
    return this.scanPart(span, { ...options, visits: Number.POSITIVE_INFINITY }).rows;
  }

  scanPart(span: KeySpan, options: ScanPartOptions): ScanPart {
    this.#throwIfClosed();
    const { atRevision, limit, descending = false, keysOnly = false } = options;
    const { bytes = Number.POSITIVE_INFINITY, visits = visitsDefault } = options;
    const rows: Version[] = [];
    if (limit <= 0) return { rows, rest: span };

    let size = 0;
    let visited = 0;
    const entries = descending
      ? this.#keys.entriesReversed(span.to, undefined, true)
      : this.#keys.entries(span.from);
    for (const [key, versions] of entries) {
      if (isBeyond(span, key, descending)) break;

      const version = liveAt(versions, atRevision);
      if (version !== undefined) {
        const row = keysOnly ? { ...version, value: noBytes } : version;
        rows.push(row);
        size += key.length + row.value.length;
      }

      visited++;
      const isFull = rows.length >= limit || size >= bytes || visited >= visits;
      if (isFull) return { rows, rest: spanAfter(span, key, descending) };
    }
    return { rows, rest: undefined };
  }

  count(span: KeySpan, atRevision: Revision, limit: number): { count: number; next: BinaryKey | undefined } {
    this.#throwIfClosed();
    let count = 0;
    let visited = 0;
    for (const [key, versions] of this.#keys.entries(span.from)) {
      if (isBeyond(span, key, false)) break;
      if (visited === limit) return { count, next: key };

      visited++;
      if (liveAt(versions, atRevision) !== undefined) count++;
    }
    return { count, next: undefined };
  }

  latestSizes(span: KeySpan): SizesPart {
    this.#throwIfClosed();
    const sizes: VersionSize[] = [];
    for (const [key, versions] of this.#keys.entries(span.from)) {
      if (isBeyond(span, key, false)) break;

      sizes.push(sizeOfVersion(versions.at(-1)!));
      if (sizes.length === rowsPerBatch) return { sizes, rest: spanAfter(span, key, false) };
    }
    return { sizes, rest: undefined };
  }

  olderSizes({ key, revision }: VersionReference): VersionSize[] {
    this.#throwIfClosed();
    const versions = this.#keys.get(key) ?? [];
    const end = countUntil(versions, revision);
    return versions
      .slice(Math.max(0, end - rowsPerBatch), end)
      .reverse()
      .map(sizeOfVersion);
  }

  history(after: HistoryPosition, limit: number, bytes: number, _?: boolean, upTo = Infinity): Version[] {
    this.#throwIfClosed();
    const last = Math.min(upTo, this.#position.revision);
    const found: Version[] = [];
    let { revision, sub } = after;
    let size = 0;
    for (;;) {
      const block = this.#history.after(revision, sub);
      for (const version of block) {
        if (found.length >= limit || size >= bytes || version.modRevision > last) return found;
        found.push(version);
        size += version.key.length + version.value.length;
        revision = version.modRevision;
        sub = version.sub;
      }
      if (block.length === 0) return found;
    }
  }

  keysOfLease(lease: LeaseId, after: BinaryKey | undefined, limit: number): BinaryKey[] {
    this.#throwIfClosed();
    return take(this.#leases.get(lease), after, limit, (key) => key);
  }

  meta(bucket: string, after: BinaryKey | undefined, limit: number): { key: BinaryKey; value: Uint8Array }[] {
    this.#throwIfClosed();
    return take(this.#meta.get(bucket), after, limit, (key, value) => ({ key, value }));
  }

  write(memtable: SealedMemtable): Promise<void> {
    if (this.#closed) return Promise.reject(new BackendClosedError());
    // After a failure, all later writes fail with the same error.
    const written = this.#writes.then(() => this.#write(memtable));
    this.#writes = written;
    return written;
  }

  async sync(): Promise<void> {
    this.#throwIfClosed();
    await this.#writes;
  }

  compact(
    revision: Revision,
    signal?: { readonly aborted: boolean },
    pace?: CompactionPace,
  ): Promise<CompactionProgress> {
    return this.#inBackground(() => this.#compact(revision, signal, pace));
  }

  defragment(): Promise<void> {
    return this.#inBackground(async () => {
      this.#bytesTotal = this.#bytesInUse;
    });
  }

  sizes(): { totalBytes: number; inUseBytes: number } {
    return { totalBytes: emptyBytes + this.#bytesTotal, inUseBytes: this.#bytesInUse };
  }

  async close(): Promise<void> {
    this.#closed = true;
    await Promise.allSettled([this.#writes, this.#background]);
  }

  /** Makes a closed backend usable again, with its data. */
  reopen(): void {
    this.#closed = false;
  }

  async #write(memtable: SealedMemtable): Promise<void> {
    // Always yield first, so that callers cannot depend on small writes being synchronous.
    await this.#pause();
    const { meta, revision, appliedIndex, appliedTerm, compactRevision } = memtable;
    let last = this.#lastImported ?? { modRevision: this.#position.revision, sub: Number.POSITIVE_INFINITY };
    let rows = 0;
    for (const version of expandedVersions(memtable, (range) => this.#liveKeys(range))) {
      if (rows > 0 && rows % rowsPerBatch === 0) await this.#pause();
      rows++;

      const { modRevision, sub } = version;
      const isNewer = modRevision > last.modRevision || (modRevision === last.modRevision && sub > last.sub);
      assert(isNewer, `version ${modRevision}.${sub} is not newer`);
      this.#append(version);
      last = version;
    }

    assert(revision >= last.modRevision, `revision ${revision} is older than its versions`);
    assert(appliedIndex >= this.#position.appliedIndex, "applied index decreased");
    assert(compactRevision >= this.#position.compactRevision, "compact revision decreased");
    this.#lastImported = memtable.importContinues ? last : undefined;

    for (const { bucket, key, value } of meta) {
      let rows = this.#meta.get(bucket);
      if (!rows) {
        rows = new SortedMap();
        this.#meta.set(bucket, rows);
      }
      if (value === undefined) rows.delete(key);
      else rows.set(key, value);
    }

    this.#bytesTotal = Math.max(this.#bytesTotal, this.#bytesInUse);
    this.#position = { ...this.#position, revision, appliedIndex, appliedTerm, compactRevision };
  }

  /** Searches for each key separately, because the maps change between two of them. */
  *#liveKeys({ firstKey, lastKey, lease }: RangeTombstone): Generator<BinaryKey, void, undefined> {
    const index = lease === noLease ? this.#keys : this.#leases.get(lease);
    let key: BinaryKey | undefined = firstKey;
    for (; key !== undefined && key <= lastKey; key = index?.nextHigherKey(key)) {
      if (this.#keys.get(key)!.at(-1)!.version !== 0) yield key;
    }
  }

  #append(input: Version): void {
    const { key } = input;
    const version = detachValue(input);
    const versions = this.#keys.get(key);
    this.#moveLease(key, versions?.at(-1)?.lease ?? noLease, version.lease);
    if (versions) versions.push(version);
    else this.#keys.set(key, [version]);
    this.#history.append(version);
    this.#bytesInUse += bytesOf(version);
  }

  #moveLease(key: BinaryKey, from: LeaseId, to: LeaseId): void {
    if (from === to) return;
    const left = this.#leases.get(from);
    left?.delete(key);
    if (left?.size === 0) this.#leases.delete(from);

    if (to === noLease) return;
    const keys = this.#leases.get(to) ?? new SortedMap<true>();
    keys.set(key, true);
    this.#leases.set(to, keys);
  }

  /**
   * Uses the same algorithm as sqlite/write/compactor.ts: each version at or before `revision` makes its
   * predecessor obsolete.
   */
  async #compact(
    revision: Revision,
    signal?: { readonly aborted: boolean },
    pace?: CompactionPace,
  ): Promise<CompactionProgress> {
    let removed = 0;
    let scanned = 0;
    let at = this.#compacted;
    while (!this.#closed && !signal?.aborted) {
      await this.#pause();
      const block = this.#history.after(at.revision, at.sub);
      const batch = block.filter((version) => version.modRevision <= revision);
      removed += this.#compactBatch(batch, revision);

      const isComplete = block.length === 0 || batch.length < block.length;
      if (isComplete) {
        const compactedRevision = Math.max(revision, this.#position.compactedRevision) as Revision;
        this.#position = { ...this.#position, compactedRevision };
        break;
      }

      const last = batch.at(-1)!;
      at = { revision: last.modRevision, sub: last.sub };
      scanned += batch.length;
      if (pace !== undefined && scanned >= pace.batchRows) {
        scanned = 0;
        await pace.pause();
      }
    }
    return { removed };
  }

  /** Removes the obsolete versions of the batch's keys, and returns their number. */
  #compactBatch(batch: readonly Version[], revision: Revision): number {
    const obsolete = new Set<Version>();
    for (const { key } of batch) this.#trim(key, revision, obsolete);
    this.#history.remove(obsolete);

    // Tombstones at `revision` are kept, so the next compaction must revisit them.
    const last = batch.findLast((version) => version.modRevision < revision);
    if (last) this.#compacted = { revision: last.modRevision, sub: last.sub };
    return obsolete.size;
  }

  #trim(key: BinaryKey, revision: Revision, obsolete: Set<Version>): void {
    const versions = this.#keys.get(key);
    if (!versions) return;

    const upToRevision = countUntil(versions, revision);
    const latest = versions[upToRevision - 1];
    const isDeletedEarlier = latest?.version === 0 && latest.modRevision < revision;
    const obsoleteCount = isDeletedEarlier ? upToRevision : upToRevision - 1;
    if (obsoleteCount <= 0) return;

    for (const version of versions.splice(0, obsoleteCount)) {
      obsolete.add(version);
      this.#bytesInUse -= bytesOf(version);
    }
    if (versions.length === 0) this.#keys.delete(key);
  }

  #inBackground<T>(work: () => Promise<T>): Promise<T> {
    if (this.#closed) return Promise.reject(new BackendClosedError());
    const result = this.#background.then(work, work);
    this.#background = result;
    return result;
  }

  #throwIfClosed(): void {
    if (this.#closed) throw new BackendClosedError();
  }
}

/** Counts the versions at or before `revision`. */
function countUntil(versions: readonly Version[], revision: number): number {
  // Fast path: most reads are for the latest version.
  if (versions[versions.length - 1]!.modRevision <= revision) return versions.length;
  return binarySearch(versions.length, (at) => versions[at]!.modRevision > revision);
}

function latestAt(versions: readonly Version[], revision: number): Version | undefined {
  return versions[countUntil(versions, revision) - 1];
}

function liveAt(versions: readonly Version[], revision: number): Version | undefined {
  const version = latestAt(versions, revision);
  return version?.version === 0 ? undefined : version;
}

/** Whether a scan that reaches `key` has left its span. */
function isBeyond({ from, to }: KeySpan, key: BinaryKey, descending: boolean): boolean {
  if (descending) return key < from;
  return to !== undefined && key >= to;
}

function take<V, T>(
  map: SortedMap<V> | undefined,
  after: BinaryKey | undefined,
  limit: number,
  pick: (key: BinaryKey, value: V) => T,
): T[] {
  const taken: T[] = [];
  for (const [key, value] of map?.entries(after === undefined ? "" : `${after}\0`) ?? []) {
    if (taken.length >= limit) break;
    taken.push(pick(key, value));
  }
  return taken;
}

/**
 * Copies a value that is a small view of a large buffer (such as a socket chunk), so that the buffer can be
 * freed.
 */
function detachValue(version: Version): Version {
  const { value } = version;
  return value.byteLength * 2 >= value.buffer.byteLength ? version : { ...version, value: value.slice() };
}

function bytesOf(version: Version): number {
  return version.key.length + version.value.length + versionOverheadBytes;
}
