/**
 * The key space at one revision. A view retains the layers that existed when it was created, so later writes,
 * seals and drops do not affect it. Compaction can, unless the revision is pinned (see read-pins.ts).
 */

import type { BinaryKey, KeySpan, Version, VersionHead } from "../../backend/backend.ts";
import { BackendCorruptError } from "../../backend/errors.ts";
import type { Revision } from "../../lib/ids.ts";
import type { OverlayGeneration } from "../overlay/generation.ts";
import type { Layers, ReadableBackend } from "../overlay/layers.ts";
import type { ShadowedSpans } from "../overlay/shadowed-spans.ts";

export class ReadView {
  readonly revision: Revision;
  /**
   * The revision at which to read the backend. It can be lower than `revision`, because the sealed generation
   * may appear in the backend at any time and a read must not mix the states before and after. A multi-step
   * read must pin this revision: a count relies on the backend's state at it, even for keys that have changed
   * in the overlay.
   */
  readonly backendRevision: Revision;
  readonly active: OverlayGeneration;
  readonly sealed: OverlayGeneration | undefined;
  readonly shadowed: ShadowedSpans;
  readonly backend: ReadableBackend;
  /** The current layers, which may have changed since the view was created. */
  readonly layers: Layers;

  /** If `parent` is given, the view uses its generations, and `revision` must not exceed its revision. */
  constructor(layers: Layers, revision: Revision, parent?: ReadView) {
    this.layers = layers;
    this.revision = revision;
    this.active = parent?.active ?? layers.active;
    this.sealed = parent === undefined ? layers.sealed : parent.sealed;
    this.shadowed = (parent ?? layers).shadowed;
    this.backend = layers.backend;
    this.backendRevision = Math.min(revision, (this.sealed ?? this.active).baseRevision) as Revision;
  }

  /** Returns a view of the same layers at an earlier revision. */
  at(revision: Revision): ReadView {
    if (revision > this.revision) throw new Error("mvcc: cannot derive a view at a later revision");
    return revision === this.revision ? this : new ReadView(this.layers, revision, this);
  }

  /** Whether any overlay version may be visible. */
  get touchesOverlay(): boolean {
    return this.revision > this.backendRevision;
  }

  /** Does one step of the work that precedes a search of the generations' indexes. Returns true when none is left. */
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
      const head = this.backend.latestHead(key);
      if (head === undefined || head.modRevision > this.backendRevision) throw error;
      return { ...head, key, value: new Uint8Array(0) };
    }
  }

  /** Like `keyAt`, but skips the value of a key that is unlikely to be read again. */
  headAt(key: BinaryKey): VersionHead | undefined {
    const { layers } = this;
    return layers.revision === this.revision && layers.isCold(key) ? layers.readHead(key) : this.keyAt(key);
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
