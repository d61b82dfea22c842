/**
 * The simplest possible backend: all versions in one array, searched linearly. For unit tests of the store,
 * in which the backend's behavior should be obvious.
 */

import { type LeaseId, noLease, type RaftIndex, type Revision, type Term } from "../../../lib/ids.ts";
import type {
  Backend,
  BackendPosition,
  BinaryKey,
  CompactionProgress,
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
} from "../../../storage/backend/backend.ts";
import { sizeOfVersion, spanAfter } from "../../../storage/backend/backend.ts";
import { expandedVersions, spanOfTombstone } from "../../../storage/backend/range-tombstone.ts";

const noBytes = new Uint8Array(0);

export class PlainBackend implements Backend {
  readonly name = "plain";
  position: BackendPosition = {
    revision: 1 as Revision,
    appliedIndex: 0 as RaftIndex,
    appliedTerm: 0 as Term,
    compactRevision: -1 as Revision,
    compactedRevision: -1 as Revision,
  };
  #versions: Version[] = [];
  /**
   * The live rows of the last scan, until `#versions` changes. A long scan would otherwise sort them for each
   * part.
   */
  #sorted: { readonly atRevision: Revision; readonly rows: readonly Version[] } | undefined;
  readonly #meta = new Map<string, Map<BinaryKey, Uint8Array>>();
  /** The number of reads of each kind. */
  readonly reads = { versionAt: 0, latestMetadata: 0, scan: 0, count: 0 };

  versionAt(key: BinaryKey, atRevision: Revision): Version | undefined {
    this.reads.versionAt++;
    return this.#versions.findLast((v) => v.key === key && v.modRevision <= atRevision);
  }

  nextChange(key: BinaryKey, after: Revision): Revision | undefined {
    return this.#versions.find((v) => v.key === key && v.modRevision > after)?.modRevision;
  }

  latestMetadata(key: BinaryKey): KeyMetadata | undefined {
    this.reads.latestMetadata++;
    return this.#versions.findLast((v) => v.key === key);
  }

  scan(span: KeySpan, options: ScanOptions): Version[] {
    this.reads.scan++;
    const rows = this.#live(span, options.atRevision);
    if (options.descending) rows.reverse();
    const found = rows.slice(0, options.limit);
    return options.keysOnly ? found.map((row) => ({ ...row, value: noBytes })) : found;
  }

  /** Returns at most three rows, because the contract allows stopping early. */
  scanPart(span: KeySpan, options: ScanPartOptions): ScanPart {
    const limit = Math.min(options.limit, 3);
    const rows = this.scan(span, { ...options, limit });
    if (rows.length < limit) return { rows, rest: undefined };
    const last = rows[rows.length - 1]!.key;
    const rest = options.descending ? { from: span.from, to: last } : { from: `${last}\0`, to: span.to };
    return { rows, rest };
  }

  count(span: KeySpan, atRevision: Revision, limit: number) {
    this.reads.count++;
    const rows = this.#live(span, atRevision);
    return { count: Math.min(rows.length, limit), next: rows[limit]?.key };
  }

  /** Returns one key at a time. */
  latestSizes(span: KeySpan): SizesPart {
    const keys = this.#versions.map(({ key }) => key).sort();
    const first = keys.find((key) => key >= span.from && (span.to === undefined || key < span.to));
    const latest = this.#versions.findLast(({ key }) => key === first);
    if (latest === undefined) return { sizes: [], rest: undefined };
    return { sizes: [sizeOfVersion(latest)], rest: spanAfter(span, latest.key, false) };
  }

  /** Returns one version at a time. */
  olderSizes({ key, revision }: VersionReference): VersionSize[] {
    const version = this.versionAt(key, revision);
    return version ? [sizeOfVersion(version)] : [];
  }

  history(
    after: { revision: Revision; sub: number },
    limit: number,
    bytes: number,
    _?: boolean,
    upTo = Infinity,
  ): Version[] {
    const found: Version[] = [];
    let sum = 0;
    for (let at = this.#firstAfter(after); at < this.#versions.length; at++) {
      const version = this.#versions[at]!;
      if (found.length >= limit || sum >= bytes || version.modRevision > upTo) break;
      found.push(version);
      sum += version.value.length;
    }
    return found;
  }

  #firstAfter(after: { revision: Revision; sub: number }): number {
    let low = 0;
    let high = this.#versions.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const { modRevision, sub } = this.#versions[middle]!;
      if (modRevision < after.revision || (modRevision === after.revision && sub <= after.sub))
        low = middle + 1;
      else high = middle;
    }
    return low;
  }

  keysOfLease(lease: LeaseId, after: BinaryKey | undefined, limit: number): BinaryKey[] {
    const rows = this.#live({ from: "", to: undefined }, this.position.revision);
    return rows
      .filter((row) => row.lease === lease && (after === undefined || row.key > after))
      .slice(0, limit)
      .map((row) => row.key);
  }

  meta(bucket: string, after: BinaryKey | undefined, limit: number) {
    return [...(this.#meta.get(bucket) ?? [])]
      .map(([key, value]) => ({ key, value }))
      .filter((row) => after === undefined || row.key > after)
      .sort((a, b) => (a.key < b.key ? -1 : 1))
      .slice(0, limit);
  }

  write(memtable: SealedMemtable): Promise<void> {
    this.writeNow(memtable);
    return Promise.resolve();
  }

  sync(): Promise<void> {
    return Promise.resolve();
  }

  get durable(): BackendPosition {
    return this.position;
  }

  writeNow(memtable: SealedMemtable): void {
    const liveKeys = (range: RangeTombstone) =>
      this.#live(spanOfTombstone(range), range.modRevision)
        .filter(({ lease }) => range.lease === noLease || lease === range.lease)
        .map(({ key }) => key);
    for (const v of expandedVersions(memtable, liveKeys)) {
      const { key, modRevision, sub, createRevision, version, lease, value } = v;
      this.#versions.push({ key, modRevision, sub, createRevision, version, lease, value });
      this.#sorted = undefined;
    }
    for (const { bucket, key, value } of memtable.meta) {
      const rows = this.#meta.get(bucket) ?? new Map<BinaryKey, Uint8Array>();
      this.#meta.set(bucket, rows);
      if (value === undefined) rows.delete(key);
      else rows.set(key, value);
    }
    const { appliedIndex, appliedTerm, revision, compactRevision } = memtable;
    this.position = { ...this.position, appliedIndex, appliedTerm, revision, compactRevision };
  }

  compact(revision: Revision): Promise<CompactionProgress> {
    const before = this.#versions.length;
    const latest = new Map<BinaryKey, Version>();
    for (const v of this.#versions) if (v.modRevision <= revision) latest.set(v.key, v);
    this.#versions = this.#versions.filter(
      (v) =>
        v.modRevision > revision ||
        (latest.get(v.key) === v && (v.version !== 0 || v.modRevision === revision)),
    );
    this.#sorted = undefined;
    this.position = { ...this.position, compactedRevision: revision };
    return Promise.resolve({ removed: before - this.#versions.length });
  }

  defragment(): Promise<void> {
    return Promise.resolve();
  }

  sizes() {
    return { totalBytes: 0, inUseBytes: 0 };
  }

  close(): Promise<void> {
    return Promise.resolve();
  }

  #live(span: KeySpan, atRevision: Revision): Version[] {
    if (this.#sorted?.atRevision !== atRevision)
      this.#sorted = { atRevision, rows: this.#allLive(atRevision) };
    return this.#sorted.rows.filter(
      ({ key }) => key >= span.from && (span.to === undefined || key < span.to),
    );
  }

  #allLive(atRevision: Revision): Version[] {
    const latest = new Map<BinaryKey, Version>();
    for (const v of this.#versions) if (v.modRevision <= atRevision) latest.set(v.key, v);
    return [...latest.values()].filter((v) => v.version !== 0).sort((a, b) => (a.key < b.key ? -1 : 1));
  }
}
