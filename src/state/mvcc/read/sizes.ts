/**
 * Measures the entries of one level of the key hierarchy, with their history.
 *
 * The scan goes in key order and follows each key's versions backwards. A scan of the history would be
 * sequential, but it would need a counter for every entry until its end, and its cost and progress would
 * depend on keys outside the span.
 */

import type { Revision } from "../../../lib/ids.ts";
import {
  emptySize,
  LargestEntries,
  type LevelSizes,
  type Size,
  type SizedEntry,
} from "../../../lib/level-sizes.ts";
import { sortInSteps } from "../../../lib/sort-in-steps.ts";
import type { Steps } from "../../../lib/steps.ts";
import {
  type BinaryKey,
  type KeySpan,
  sizeOfVersion,
  type Version,
  type VersionSize,
} from "../../../storage/backend/backend.ts";
import { type LevelRequest, pageBytesMax } from "./level.ts";
import { isEmpty, type ReadView } from "./read-view.ts";

/** The search for a separator cannot pause, and its cost grows with the separator's length. */
export const separatorBytesMax = 8;

export interface SizesRequest extends Pick<LevelRequest, "span" | "prefixLength"> {
  /** From one to `separatorBytesMax` bytes. */
  readonly separator: BinaryKey;
  /** Unless it is 0, an earlier scan has counted the versions of `span.from` after this revision. */
  readonly resumeRevision: number;
  /** The scan ends after about the work of this many keys with one version, even within a key. */
  readonly scannedMax: number;
  /** Called after each step. True ends the scan as `scannedMax` does. */
  readonly isLate: () => boolean;
}

export interface MeasuredLevel extends LevelSizes {
  /** The key at which to resume, or undefined if all keys were measured. */
  readonly next: BinaryKey | undefined;
  /** For the request that resumes at `next`. */
  readonly resumeRevision: number;
}

const versionsPerStep = 512;
/** An older version is a random read, which takes about as long as this many keys. */
const olderVersionCost = 8;

/** The view's pin must retain the history from `compactRevision` on. */
export function* measureLevel(
  view: ReadView,
  compactRevision: Revision,
  request: SizesRequest,
): Steps<MeasuredLevel> {
  const meter = new KeyMeter(view, compactRevision, request);
  const keys = new KeyCursor(view, request.span, yield* overlayVersions(view, request.span));
  const page = new SizesPage(request);

  for (;;) {
    if (keys.needsRead) {
      yield;
      keys.read();
      continue;
    }

    const key = keys.advance();
    const size = key === undefined || meter.isExhausted ? undefined : page.sizeFor(key);
    if (size === undefined) return page.result(key, 0);

    // Most keys have one version, and a generator for each would cost more than reading it.
    const hasMore = meter.startKey(key!, size, keys);
    const resumeRevision = hasMore ? yield* meter.finishKey(keys) : 0;
    if (resumeRevision > 0) return page.result(key, resumeRevision);
    if (meter.endsStep()) yield;
  }
}

/** Assigns keys to their entries, up to the size of a response. */
class SizesPage {
  readonly #largest = new LargestEntries();
  readonly #request: SizesRequest;
  #entry: SizedEntry | undefined;
  #nameBytes = 0;

  constructor(request: SizesRequest) {
    this.#request = request;
  }

  /** Returns the size to which `key` counts, or undefined if the page is full. */
  sizeFor(key: BinaryKey): Size | undefined {
    const previous = this.#entry;
    const isFull = this.#nameBytes + key.length > pageBytesMax;
    if (isFull && previous !== undefined) return undefined;
    if (previous?.isBranch && key.startsWith(previous.key)) return previous.size;

    const { prefixLength, separator } = this.#request;
    const separatorAt = key.indexOf(separator, prefixLength);
    const isBranch = separatorAt >= 0;
    const name = isBranch ? key.slice(0, separatorAt + separator.length) : key;

    this.#entry = { key: name, isBranch, size: emptySize() };
    this.#nameBytes += name.length;
    this.#largest.add(this.#entry);
    return this.#entry.size;
  }

  result(next: BinaryKey | undefined, resumeRevision: number): MeasuredLevel {
    return { ...this.#largest.result(), next, resumeRevision };
  }
}

interface Overlay {
  /** In order. */
  readonly keys: readonly BinaryKey[];
  /** The versions of each key, oldest first. */
  readonly versions: ReadonlyMap<BinaryKey, readonly VersionSize[]>;
}

/** Collects the overlay's versions in a span. The memtables' indexes would omit deleted keys. */
function* overlayVersions(view: ReadView, span: KeySpan): Steps<Overlay> {
  const versions = new Map<BinaryKey, VersionSize[]>();
  const add = (version: Version) => {
    const { key, modRevision } = version;
    const isInSpan = key >= span.from && (span.to === undefined || key < span.to);
    if (!isInSpan || modRevision > view.revision) return;

    if (!versions.has(key)) versions.set(key, []);
    versions.get(key)!.push(sizeOfVersion(version));
  };

  for (const memtable of [view.sealed, view.active]) {
    const all = memtable?.versions ?? [];
    // Versions that are appended meanwhile are later than the view.
    const { length } = all;
    for (let at = 0; at < length; at += versionsPerStep) {
      for (const version of all.slice(at, at + versionsPerStep)) add(version);
      yield;
    }
  }
  return { keys: yield* sortInSteps([...versions.keys()]), versions };
}

/** Visits the live and the deleted keys of backend and overlay, in order. */
class KeyCursor {
  /** The current key's latest version in the backend, and its versions in the overlay. */
  stored: VersionSize | undefined;
  inOverlay: readonly VersionSize[] | undefined;
  readonly #view: ReadView;
  readonly #overlay: Overlay;
  #nextInOverlay = 0;
  #rows: readonly VersionSize[] = [];
  #nextRow = 0;
  #rest: KeySpan | undefined;

  constructor(view: ReadView, span: KeySpan, overlay: Overlay) {
    this.#view = view;
    this.#overlay = overlay;
    this.#rest = isEmpty(span) ? undefined : span;
  }

  /** Whether `read` must precede `advance`. */
  get needsRead(): boolean {
    return this.#nextRow === this.#rows.length && this.#rest !== undefined;
  }

  read(): void {
    const { sizes, rest } = this.#view.backend.latestSizes(this.#rest!);
    this.#rows = sizes;
    this.#nextRow = 0;
    this.#rest = rest;
  }

  /** Moves to the next key and returns it. Returns undefined at the end. */
  advance(): BinaryKey | undefined {
    const row = this.#rows[this.#nextRow];
    const overlayKey = this.#overlay.keys[this.#nextInOverlay];
    const isInOverlay = overlayKey !== undefined && (row === undefined || overlayKey <= row.key);
    const key = isInOverlay ? overlayKey : row?.key;

    this.inOverlay = isInOverlay ? this.#overlay.versions.get(overlayKey) : undefined;
    this.stored = !isInOverlay || row?.key === key ? row : undefined;
    if (isInOverlay) this.#nextInOverlay++;
    if (this.stored !== undefined) this.#nextRow++;
    return key;
  }
}

/** Adds the versions of one key after another to their entries, latest first. */
class KeyMeter {
  readonly #view: ReadView;
  readonly #atCompaction: ReadView;
  readonly #request: SizesRequest;
  /** The work so far, in the unit of `scannedMax`. */
  #scanned = 0;
  #stepEnd = versionsPerStep;
  #slowReads: number;
  #isLate = false;

  #size = emptySize();
  #isLatest = true;
  /** The key's versions up to this revision remain to be counted. 0 if none remains. */
  #upTo = 0;
  /** Leads to the latest of them in the backend, if that is known. */
  #link: number | undefined;

  constructor(view: ReadView, compactRevision: Revision, request: SizesRequest) {
    this.#view = view;
    this.#atCompaction = view.at(compactRevision);
    this.#request = request;
    this.#slowReads = view.layers.slowReads;
  }

  get isExhausted(): boolean {
    return this.#isLate || this.#scanned >= this.#request.scannedMax;
  }

  /** Counts the key if it has only one version. Otherwise returns true, and `finishKey` must follow. */
  startKey(key: BinaryKey, size: Size, { stored, inOverlay }: KeyCursor): boolean {
    const { resumeRevision, span } = this.#request;
    const isResumed = resumeRevision > 0 && key === span.from;
    this.#size = size;
    this.#isLatest = !isResumed;
    this.#upTo = this.#view.revision;
    if (isResumed) this.#continueUpTo(Math.min(resumeRevision, this.#upTo));
    if (inOverlay !== undefined) return true;

    this.#enterBackend(stored);
    return this.#upTo > 0;
  }

  /** Returns 0, or if the scan must end within this key, the revision at which to resume. */
  *finishKey({ stored, inOverlay }: KeyCursor): Steps<number> {
    if (inOverlay !== undefined) {
      yield* this.#addOverlay(inOverlay);
      this.#enterBackend(stored);
    }

    while (this.#upTo > 0) {
      const from = { key: stored!.key, revision: this.#upTo as Revision, link: this.#link };
      const versions = this.#view.backend.olderSizes(from, this.#atCompaction.revision);
      if (versions.length === 0) return 0;

      for (const version of versions) this.#add(version);
      this.#scanned += (olderVersionCost - 1) * versions.length;
      this.#link = versions.at(-1)!.link;
      if (this.isExhausted) break;
      if (this.endsStep()) yield;
    }
    return this.#upTo;
  }

  /** Returns true if the caller must yield, and then starts the next step. */
  endsStep(): boolean {
    const { slowReads } = this.#view.layers;
    if (this.#scanned < this.#stepEnd && slowReads === this.#slowReads) return false;

    this.#isLate = this.#request.isLate();
    this.#stepEnd = this.#scanned + versionsPerStep;
    this.#slowReads = slowReads;
    return true;
  }

  *#addOverlay(versions: readonly VersionSize[]): Steps<void> {
    for (let at = versions.length - 1; at >= 0; at--) {
      this.#add(versions[at]!);
      if (this.endsStep()) yield;
    }
  }

  /** The backend may already have the overlay's versions, and later ones. */
  #enterBackend(latest: VersionSize | undefined): void {
    this.#upTo = latest === undefined ? 0 : Math.min(this.#upTo, this.#view.baseRevision);
    if (latest === undefined) return;

    this.#link = latest.modRevision <= this.#upTo ? latest.link : undefined;
    this.#add(latest);
  }

  /** Earlier versions are compacted, even if the backend has not removed them yet. */
  #continueUpTo(revision: number): void {
    this.#upTo = revision >= this.#atCompaction.revision ? revision : 0;
  }

  #add(version: VersionSize): void {
    const { modRevision, link } = version;
    this.#scanned++;
    if (modRevision > this.#upTo) return;

    const isLatest = this.#isLatest;
    this.#isLatest = false;
    this.#continueUpTo(link === 0 ? 0 : modRevision - 1);

    const isCompacted =
      modRevision <= this.#atCompaction.revision && this.#atCompaction.isRangeDeleted(version);
    if (version.version === 0 || isCompacted) return;

    const size = this.#size;
    const bytes = version.key.length + version.valueBytes;
    size.versions++;
    size.historyBytes += bytes;
    if (!isLatest || this.#view.isRangeDeleted(version)) return;

    size.keys++;
    size.bytes += bytes;
  }
}
