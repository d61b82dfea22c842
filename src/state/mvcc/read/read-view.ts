/**
 * The key space at one revision. A view retains the memtables that existed when it was created, so later writes,
 * seals and drops do not affect it. It rejects every backend read at a compacted revision that is not pinned. A read
 * that compactions can overlap gets its view from `ReadPins.read`.
 */

import { errors } from "../../../codec/errors/table.ts";
import type { Revision } from "../../../lib/ids.ts";
import type { BinaryKey, KeyMetadata, KeySpan, Version } from "../../../storage/backend/backend.ts";
import { BackendCorruptError } from "../../../storage/backend/errors.ts";
import type { Layers, ReadableBackend } from "../overlay/layers.ts";
import type { Memtable } from "../overlay/memtable.ts";

/** Held by one read from its first step to its last. */
export interface ReadPin {
  /** The highest revision at which the backend may be physically compacted. Infinity once the pin is released. */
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
  readonly #pin: ReadPin | undefined;

  constructor(layers: Layers, revision: Revision, pin?: ReadPin) {
    this.layers = layers;
    this.revision = revision;
    this.active = layers.active;
    this.sealed = layers.sealed;
    this.baseRevision = this.backendRevision;
    this.#pin = pin;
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
    const isPinned = this.#pin !== undefined && this.#pin.revision <= revision;
    if (revision < layers.compactRevision && !isPinned) throw errors.compacted();
    return layers.backend;
  }

  /**
   * The revision at which to read the backend. It rises from `baseRevision` to `revision` as memtables are dropped,
   * so the view never needs history that a compaction at or before `revision` removes. The backend then repeats
   * versions of the view's memtables, which take precedence.
   */
  get backendRevision(): Revision {
    return Math.min(this.revision, this.layers.baseRevision) as Revision;
  }

  /** Whether any overlay version may be visible. */
  get touchesOverlay(): boolean {
    return this.revision > this.baseRevision;
  }

  /** Does one step of the work that precedes a search of the memtables' indexes. Returns true when none is left. */
  prepareIndexes(): boolean {
    return (
      !this.touchesOverlay || (this.active.ordered.prepare() && (this.sealed?.ordered.prepare() ?? true))
    );
  }

  /** Returns the latest visible version of a key, which may be a tombstone. See `Backend.versionAt` for `link`. */
  versionAt(key: BinaryKey, link?: number): Version | undefined {
    // Reads at the current revision, or at that of the transaction in progress, can use the hot cache.
    if (this.layers.revision === this.revision) return this.layers.latest(key);
    if (this.layers.writeRevision === this.revision) return this.layers.latestWritten(key);
    if (this.touchesOverlay) {
      const version = this.overlayVersionAt(key);
      if (version !== undefined) return version;
    }
    return this.backend.versionAt(key, this.backendRevision, link);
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
      return { ...metadata, key, value: new Uint8Array(0) };
    }
  }

  /** Like `keyAt`, but skips the value of a key that is unlikely to be read again. */
  metadataAt(key: BinaryKey): KeyMetadata | undefined {
    const { layers } = this;
    return layers.revision === this.revision && layers.isCold(key)
      ? layers.readMetadata(key)
      : this.keyAt(key);
  }

  overlayVersionAt(key: BinaryKey): Version | undefined {
    return this.active.chains.get(key)?.at(this.revision) ?? this.sealed?.chains.get(key)?.at(this.revision);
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
