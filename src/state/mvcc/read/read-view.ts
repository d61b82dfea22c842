/**
 * The key space at one revision. A view retains the memtables that existed when it was created, so later
 * writes, seals and drops do not affect it. It rejects every backend read at a compacted revision that is not
 * pinned. A read that compactions can overlap gets its view from `ReadPins.read`.
 */

import { errors } from "../../../codec/errors/table.ts";
import type { KeyValue } from "../../../codec/kv.ts";
import type { Revision } from "../../../lib/ids.ts";
import type {
  BinaryKey,
  KeyMetadata,
  KeySpan,
  RangeTombstone,
  Version,
} from "../../../storage/backend/backend.ts";
import { BackendCorruptError } from "../../../storage/backend/errors.ts";
import type { HiddenSpans } from "../overlay/hidden-spans.ts";
import type { Layers, ReadableBackend } from "../overlay/layers.ts";
import { type KeyChain, keyBytesOf, type Memtable, toKeyValue } from "../overlay/memtable.ts";
import type { Deletable } from "../overlay/range-tombstones.ts";

/** Held by one read from its first step to its last. */
export interface ReadPin {
  /**
   * The highest revision at which the backend may be physically compacted. Infinity once the pin is released.
   */
  revision: Revision;
  /** Only a compaction beyond this revision may release the pin before the read ends. */
  readonly expiresAfter: number;
  /** The client sets the pace of the read, as in RangeStream. */
  readonly isStreamed: boolean;
  /** The read has taken a step since the last `ReadPins.expireSlow`. */
  hasAdvanced: boolean;
}

export class ReadView {
  readonly revision: Revision;
  /** The view's memtables hold its versions after this revision. */
  readonly baseRevision: Revision;
  readonly active: Memtable;
  readonly sealed: Memtable | undefined;
  /** The current layers, which may have changed since the view was created. */
  readonly layers: Layers;
  readonly hidden: HiddenSpans;
  readonly #pin: ReadPin | undefined;
  /** If set, the changes of `revision` from this one on are not visible. */
  #endSub: number | undefined = undefined;

  constructor(layers: Layers, revision: Revision, pin?: ReadPin) {
    this.layers = layers;
    this.revision = revision;
    this.active = layers.active;
    this.sealed = layers.sealed;
    this.hidden = layers.hidden;
    this.baseRevision = this.backendRevision;
    this.#pin = pin;
  }

  /**
   * Returns the state just before a range tombstone, for `MergedScan` and `leaseKeys` only. It is valid until
   * the backend has the tombstone, and needs no pin, because no compaction removes the state directly below
   * the overlay.
   */
  static before(layers: Layers, { modRevision, sub }: RangeTombstone): ReadView {
    const view = new ReadView(layers, modRevision);
    view.#endSub = sub;
    return view;
  }

  /** The latest revision of which every change is visible. */
  get completeRevision(): Revision {
    return (this.#endSub === undefined ? this.revision : this.revision - 1) as Revision;
  }

  /** Returns a view of the current memtables, with the same pin. `revision` must not exceed this view's. */
  at(revision: Revision): ReadView {
    if (revision > this.revision) throw new Error("mvcc: cannot derive a view at a later revision");
    return new ReadView(this.layers, revision, this.#pin);
  }

  /**
   * The backend, for use within one step.
   * @throws EtcdError ErrCompacted if versions of this revision may have been removed.
   */
  get backend(): ReadableBackend {
    const { revision, layers } = this;
    if (this.#endSub !== undefined) return layers.backend;

    const isPinned = this.#pin !== undefined && this.#pin.revision <= revision;
    if (revision < layers.compactRevision && !isPinned) throw errors.compacted();
    return layers.backend;
  }

  /**
   * The revision at which to read the backend. It rises from `baseRevision` to `revision` as memtables are
   * dropped, so the view never needs history that a compaction at or before `revision` removes. The backend
   * then repeats versions of the view's memtables, which take precedence.
   */
  get backendRevision(): Revision {
    return Math.min(this.revision, this.layers.baseRevision) as Revision;
  }

  /** Whether any overlay version may be visible. */
  get touchesOverlay(): boolean {
    return this.revision > this.baseRevision;
  }

  /**
   * Does one step of the work that precedes a search of the memtables' indexes. Returns true when none is
   * left.
   */
  prepareIndexes(): boolean {
    if (!this.touchesOverlay) return true;

    const isActivePrepared = this.active.ordered.prepare();
    if (!isActivePrepared) return false;
    return this.sealed?.ordered.prepare() ?? true;
  }

  /**
   * Returns the latest visible version of a key, which may be a tombstone. See `Backend.versionAt` for
   * `link`.
   */
  versionAt(key: BinaryKey, link?: number): Version | undefined {
    // Reads at the current revision, or at that of the transaction in progress, can use the hot cache.
    if (this.layers.revision === this.revision) return this.layers.latest(key);
    if (this.layers.writeRevision === this.revision) return this.layers.latestWritten(key);

    const inOverlay = this.touchesOverlay ? this.overlayVersionAt(key) : undefined;
    const version = inOverlay ?? this.backend.versionAt(key, this.backendRevision, link);
    return version === undefined || this.isRangeDeleted(version) ? undefined : version;
  }

  /** Like `MvccStore.keyValueAt`, for a revision up to the view's. A pinned view can read a compacted one. */
  keyValueAt(key: BinaryKey, revision: Revision, next?: Version): KeyValue | undefined {
    const version = this.at(revision).versionAt(key, next?.link);
    if (version === undefined || version.version === 0) return undefined;
    return toKeyValue(version, keyBytesOf(version));
  }

  /**
   * Like `versionAt`, but for callers that do not need the value: if only the latest value is corrupt, it
   * returns the version with an empty value.
   */
  keyAt(key: BinaryKey): Version | undefined {
    try {
      // Reading the value too fills the cache for the operations that usually follow.
      return this.versionAt(key);
    } catch (error) {
      if (!(error instanceof BackendCorruptError)) throw error;

      const metadata = this.backend.latestMetadata(key);
      if (metadata === undefined || metadata.modRevision > this.backendRevision) throw error;
      if (this.isRangeDeleted(metadata)) return undefined;
      return { ...metadata, key, value: new Uint8Array(0) };
    }
  }

  /** Like `keyAt`, but skips the value of a key that is unlikely to be read again. */
  metadataAt(key: BinaryKey): KeyMetadata | undefined {
    const { layers } = this;
    const skipsValue = layers.revision === this.revision && layers.isCold(key);
    return skipsValue ? layers.readMetadata(key) : this.keyAt(key);
  }

  /** Ignores range tombstones. */
  overlayVersionAt(key: BinaryKey): Version | undefined {
    return this.versionIn(this.active.chainOf(key)) ?? this.versionIn(this.sealed?.chainOf(key));
  }

  /** Returns the latest visible version of a chain. Ignores range tombstones. */
  versionIn(chain: KeyChain | undefined): Version | undefined {
    let version = chain?.at(this.revision);
    if (this.#endSub === undefined) return version;

    while (version?.modRevision === this.revision && version.sub >= this.#endSub) version = version.older;
    return version;
  }

  /** Whether a visible range tombstone deletes a version that is otherwise the latest of its key. */
  isRangeDeleted(version: Deletable): boolean {
    const { active, sealed, revision } = this;
    if (active.rangeTombstones?.deletes(version, revision, this.#endSub)) return true;
    return sealed?.rangeTombstones?.deletes(version, revision, this.#endSub) === true;
  }
}

const emptySpan: KeySpan = { from: "", to: "" };

/**
 * Converts a request's key and range_end to a span. A single key becomes the span up to its immediate
 * successor.
 */
export function spanOf(key: BinaryKey, rangeEnd: BinaryKey): KeySpan {
  if (rangeEnd.length === 0) return { from: key, to: `${key}\0` };
  if (rangeEnd === "\0") return { from: key, to: undefined };
  return rangeEnd <= key ? emptySpan : { from: key, to: rangeEnd };
}

export function isEmpty(span: KeySpan): boolean {
  return span.to !== undefined && span.to <= span.from;
}
