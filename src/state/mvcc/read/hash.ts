/**
 * HashKV: a CRC-32C over the content of etcd's "key" bucket, so that etcd and etclite members can compare
 * hashes. A row's key in that bucket is its revision: main and sub in big-endian, separated by "_", with a
 * "t" suffix for a tombstone. Its value is a KeyValue message, which for a tombstone has only the key.
 *
 * The set of hashed versions must not depend on the progress of a member's physical compaction; see
 * `#isIncluded`.
 */

import { errors } from "../../../codec/errors/table.ts";
import { versionSize, writeVersion } from "../../../codec/key-value.ts";
import { writeBigField, writeLength } from "../../../codec/protowire-write.ts";
import { fromBinaryKey } from "../../../lib/binary-key.ts";
import { noBytes } from "../../../lib/bytes.ts";
import { combineCrc32c, crc32c, crc32cOfView } from "../../../lib/crc32c.ts";
import type { LeaseId, Revision } from "../../../lib/ids.ts";
import { noLease } from "../../../lib/ids.ts";
import { MiB } from "../../../lib/scales.ts";
import type { DiskSteps, Steps } from "../../../lib/steps.ts";
import {
  type BinaryKey,
  type DigestedVersion,
  historyToEncode,
  type ValueDigest,
  type Version,
} from "../../../storage/backend/backend.ts";
import type { Layers } from "../overlay/layers.ts";
import type { RevisionHash, VersionPages } from "../types.ts";
import type { HashSpans, SpanSource } from "./hash-spans.ts";
import { memtableHistory } from "./memtable-history.ts";
import { MergedScan } from "./merged-scan.ts";
import { visitMeta } from "./meta.ts";
import type { ReadPins } from "./read-pins.ts";
import type { ReadView } from "./read-view.ts";

const bytesPerStep = 1024 * 1024;
const pageLimits = { rows: 512, bytes: bytesPerStep };
const batchBytes = 128 * 1024;

/**
 * Limits the changed keys that a hash keeps in memory. With more, it queries the backend for each version,
 * which is several times slower.
 */
const changedKeysMax = { count: 65_536, bytes: 8 * MiB };

/**
 * Computes HashKV at revision `requested`. If `compacted` is given, computes the hash of a compaction at
 * `requested`, with `compacted` as the previous compact revision. The versions between `compacted` and the
 * actual compact revision must still exist. With `spans`, it reuses the work of the previous compaction.
 */
export function* hashByRevision(
  layers: Layers,
  pins: ReadPins,
  requested: number,
  compacted?: Revision,
  spans?: HashSpans,
): DiskSteps<RevisionHash> {
  const { revision } = layers;
  const compactRevision = compacted ?? layers.compactRevision;
  if (requested > 0 && requested < compactRevision) throw errors.compacted();
  if (requested > revision) throw errors.futureRev();

  const hashRevision = (requested > 0 ? requested : revision) as Revision;
  // Any later compaction would remove versions that this hash includes. No client can delay a hash, so a
  // compaction that retains its revision waits for it.
  const oldest = Math.max(compactRevision, 0) as Revision;
  const hash = yield* pins.read({ revision: hashRevision, oldest, expiresAfter: hashRevision }, (view) =>
    new Hasher(view, compactRevision, compacted !== undefined).run(spans),
  );
  return { hash, hashRevision, compactRevision, revision };
}

/** Hashes the entire store: the versions as in HashKV, then the rows of `buckets` in order. */
export function* hashAll(
  layers: Layers,
  versions: DiskSteps<RevisionHash>,
  buckets: readonly string[],
): DiskSteps<number> {
  let { hash } = yield* versions;
  for (const bucket of buckets) {
    hash = crc32c(fromBinaryKey(bucket), hash);
    yield* visitMeta(layers, bucket, ({ key, value }) => {
      hash = crc32c(value, crc32c(fromBinaryKey(key), hash));
    });
  }
  return hash;
}

class Hasher {
  #crc = crc32c(fromBinaryKey("key"));
  /** The number of rows' bytes in `#crc`. */
  #bytes = 0;
  readonly #view: ReadView;
  readonly #compactRevision: Revision;
  /**
   * Encoded rows that are not in `#crc` yet, up to `#batchEnd`. The CRC is several times faster on long
   * inputs.
   */
  #batch = new Uint8Array(batchBytes);
  #batchView = new DataView(this.#batch.buffer);
  #batchEnd = 0;
  /** A view at the compact revision. Set only if no key is live at the revision being hashed. */
  #atCompaction: ReadView | undefined;
  /**
   * Keys with versions after the compact revision. If this is undefined, the backend is queried for each
   * version.
   */
  #changed: Set<BinaryKey> | undefined;

  readonly #isCompactionHash: boolean;

  constructor(view: ReadView, compactRevision: Revision, isCompactionHash: boolean) {
    this.#view = view;
    this.#compactRevision = compactRevision;
    this.#isCompactionHash = isCompactionHash;
  }

  /** Returns the hash of all rows added so far. */
  #sum(): number {
    this.#crc = crc32cOfView(this.#batchView, 0, this.#batchEnd, this.#crc);
    this.#bytes += this.#batchEnd;
    this.#batchEnd = 0;
    return this.#crc;
  }

  *run(spans: HashSpans | undefined): DiskSteps<number> {
    const view = this.#view;
    yield* this.#checkForLiveKeys();
    yield* this.#collectChangedKeys();

    const isInBackend = view.backend.encodedHistory !== undefined && !view.touchesOverlay;
    const mayUseSpans = spans !== undefined && isInBackend && this.#atCompaction === undefined;
    if (mayUseSpans) return yield* this.#runOnSpans(spans);

    // HashKV verifies every value. A compaction's hash would read the entire store every few minutes.
    const content = this.#isCompactionHash ? "digests" : "verified digests";
    const prefetcher = view.backend.prefetchHistory?.(content);
    let position = { revision: 0 as Revision, sub: 0 };
    for (;;) {
      yield prefetcher?.before(position);
      const page = historyToEncode(view.backend, position, pageLimits, content);
      yield* this.#addPage(page);
      const last = page[page.length - 1];
      if (last === undefined || last.modRevision > view.baseRevision) break;
      position = { revision: last.modRevision, sub: last.sub };
    }

    for (const page of overlayHistory(view)) {
      for (const version of page) this.#add(version);
      yield;
    }
    return this.#sum();
  }

  #runOnSpans(spans: HashSpans): DiskSteps<number> {
    const view = this.#view;
    const readsAll = !spans.follows(this.#compactRevision);
    const prefetcher = readsAll ? view.backend.prefetchHistory?.("digests") : undefined;
    const source: SpanSource = {
      *read(position, limit) {
        yield prefetcher?.before(position);
        return view.backend.encodedHistory!(position, limit, bytesPerStep, "digests");
      },
      hash: (versions) => this.#hashPage(versions),
    };
    return spans.hash(source, this.#crc, this.#compactRevision, view.revision);
  }

  *#hashPage(page: readonly DigestedVersion[]): ReturnType<SpanSource["hash"]> {
    this.#crc = 0;
    this.#bytes = 0;
    yield* this.#addPage(page);
    return { crc: this.#sum(), bytes: this.#bytes };
  }

  /** Adds rows of the backend. Each may need a lookup. */
  *#addPage(page: readonly DigestedVersion[]): Steps<void> {
    const { layers, baseRevision } = this.#view;
    const needsLookups = this.#changed === undefined && this.#compactRevision > 0;
    const { slowReads } = layers;
    for (const version of page) {
      if (version.modRevision <= baseRevision) this.#add(version);
      if (needsLookups && layers.slowReads !== slowReads) yield;
    }
  }

  /**
   * Reproduces a special case in etcd: if no key is live at all, changes after the compact revision do not
   * supersede older versions.
   */
  *#checkForLiveKeys(): Steps<void> {
    if (this.#compactRevision <= 0) return;

    const scan = new MergedScan(this.#view, { from: "", to: undefined }, { keysOnly: true, expectedRows: 1 });
    const rows: Version[] = [];
    while (!scan.done && rows.length === 0) {
      scan.fill(rows, 1);
      yield;
    }

    const hasLiveKey = rows.length > 0;
    if (hasLiveKey) return;
    if (this.#isCompactionHash && this.#endsWithTombstone()) return;
    this.#atCompaction = this.#view.at(this.#compactRevision);
  }

  /**
   * Whether the view's revision has a tombstone. etcd's compaction keeps the tombstones of its own revision,
   * so the special case in `#checkForLiveKeys` does not apply even though no key is live.
   */
  #endsWithTombstone(): boolean {
    const { backend, revision, sealed, active } = this.#view;
    const ranges = [sealed, active].flatMap((memtable) => memtable?.rangeTombstones?.all ?? []);
    if (ranges.some(({ modRevision }) => modRevision === revision)) return true;

    const position = { revision: (revision - 1) as Revision, sub: Number.MAX_SAFE_INTEGER };
    // The first row is enough: a key that the revision wrote and did not delete would be live.
    const rows: readonly (Version | undefined)[] = [
      backend.history(position, 1, bytesPerStep)[0],
      ...[sealed, active].map((memtable) => memtable?.versions[memtable.firstAfter(position.revision)]),
    ];
    return rows.some((row) => row?.modRevision === revision && row.version === 0 && row.key !== "");
  }

  /**
   * After a completed compaction, each key has at most one live version at or before the compact revision,
   * and that version is superseded exactly if the key has changed since. Collecting the changed keys
   * therefore saves a lookup for each older version.
   */
  *#collectChangedKeys(): Steps<void> {
    const view = this.#view;
    const after = this.#compactRevision;
    if (after <= 0 || view.backend.position.compactedRevision < after) return;
    // A compaction that has completed since the view was created removed nothing from its memtables.
    if (view.baseRevision < after) return;

    if (this.#atCompaction !== undefined) {
      this.#changed = new Set();
      return;
    }

    this.#changed = yield* keysOf(changesAfter(view, after));
  }

  #add(version: DigestedVersion): void {
    if (!this.#isIncluded(version)) return;

    const kv = keyValueInBucket(version);
    const size = revisionBytesMax + versionSize(kv, true) + valuePrefixBytesMax;
    if (this.#batchEnd + size > this.#batch.length) this.#sum();
    if (size > this.#batch.length) {
      this.#batch = new Uint8Array(size * 2);
      this.#batchView = new DataView(this.#batch.buffer);
    }

    const valueAt = writeRevision(this.#batchView, this.#batchEnd, version);
    const digest = kv === version ? version.digest : undefined;
    this.#batchEnd = writeVersion(this.#batch, valueAt, kv, true, digest === undefined);
    if (digest !== undefined) this.#addValueAndLease(digest, version.lease);
  }

  /** Adds the last two fields of a KeyValue. */
  #addValueAndLease({ valueBytes, crc32c }: ValueDigest, lease: LeaseId): void {
    this.#batchEnd = writeLength(this.#batch, this.#batchEnd, valueTag, valueBytes);
    this.#crc = combineCrc32c(this.#sum(), crc32c, valueBytes);
    this.#bytes += valueBytes;
    this.#batchEnd = writeBigField(this.#batch, 0, leaseTag, lease);
  }

  /**
   * The hash includes all versions after the compact revision. It includes an older version only if that is
   * live and still the latest of its key at the view's revision, because superseded versions have been or
   * will be removed.
   */
  #isIncluded(version: Version): boolean {
    if (version.modRevision > this.#compactRevision) return true;
    if (version.version === 0) return false;
    if (this.#changed !== undefined) return !this.#changed.has(version.key);
    return isLatest(this.#atCompaction ?? this.#view, version);
  }
}

/** Returns the distinct keys in `pages`, or undefined as soon as they exceed `changedKeysMax`. */
function* keysOf(pages: Iterable<readonly Version[]>): Steps<Set<BinaryKey> | undefined> {
  const keys = new Set<BinaryKey>();
  let bytes = 0;
  for (const page of pages) {
    for (const { key } of page) {
      if (!keys.has(key)) bytes += key.length;
      keys.add(key);
    }

    if (keys.size > changedKeysMax.count || bytes > changedKeysMax.bytes) return undefined;
    yield;
  }
  return keys;
}

/** Yields the versions after a revision that is not above the view's base. */
function* changesAfter(view: ReadView, after: Revision): Iterable<readonly Version[]> {
  let position = { revision: after, sub: Number.MAX_SAFE_INTEGER };
  for (;;) {
    const page = historyToEncode(view.backend, position, pageLimits, "digests");
    yield page.filter(({ modRevision }) => modRevision <= view.baseRevision);

    const last = page[page.length - 1];
    if (last === undefined || last.modRevision > view.baseRevision) break;
    position = { revision: last.modRevision, sub: last.sub };
  }
  yield* overlayHistory(view);
}

function* overlayHistory(view: ReadView): VersionPages {
  for (const memtable of [view.sealed, view.active]) {
    if (memtable !== undefined) yield* memtableHistory(view, memtable, view.baseRevision, view.revision);
  }
}

function isLatest(view: ReadView, version: Version): boolean {
  if (view.isRangeDeleted(version)) return false;

  let latest: Pick<Version, "modRevision" | "sub"> | undefined = view.overlayVersionAt(version.key);
  if (latest === undefined) {
    latest = view.backend.latestMetadata(version.key);
    if (latest !== undefined && latest.modRevision > view.backendRevision) {
      latest = view.backend.versionAt(version.key, view.backendRevision);
    }
  }
  return latest?.modRevision === version.modRevision && latest.sub === version.sub;
}

/**
 * Returns the KeyValue that etcd's "key" bucket holds for a version. A tombstone has only the key. No client
 * can write the empty key: it marks a bumped revision, which has no fields.
 */
export function keyValueInBucket(version: Version): Parameters<typeof versionSize>[0] {
  if (version.writeKeyValue !== undefined) return version;

  const { key } = version;
  if (version.version !== 0 && key !== "") return version;
  return { key, createRevision: 0, modRevision: 0, version: 0, value: noBytes, lease: noLease };
}

/** The tags of `value` and `lease` in a KeyValue. */
const valueTag = 0x2a;
const leaseTag = 0x30;
/** Maximum size of the tag and length of a value. */
const valuePrefixBytesMax = 6;

/** Maximum length of a revision key in etcd's bucket, including the tombstone marker. */
const revisionBytesMax = 18;
/** The characters "_" and "t". */
const revisionSeparator = 0x5f;
const tombstoneMarker = 0x74;

/** Writes the row's key in etcd's bucket at `at` and returns the offset after it. */
function writeRevision(row: DataView, at: number, version: Version): number {
  writeUint64(row, at, version.modRevision);
  row.setUint8(at + 8, revisionSeparator);
  writeUint64(row, at + 9, version.sub);
  if (version.version !== 0) return at + 17;

  row.setUint8(at + 17, tombstoneMarker);
  return at + 18;
}

function writeUint64(row: DataView, at: number, value: number): void {
  row.setUint32(at, Math.floor(value / 0x1_0000_0000));
  row.setUint32(at + 4, value >>> 0);
}
