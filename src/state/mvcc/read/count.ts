/** Counts the live keys of a span at a view's revision. */

import type { Revision } from "../../../lib/ids.ts";
import type { Steps } from "../../../lib/steps.ts";
import type { BinaryKey, KeySpan, RangeTombstone } from "../../../storage/backend/backend.ts";
import type { Layers } from "../overlay/layers.ts";
import type { KeyChain, Memtable } from "../overlay/memtable.ts";
import { keysPerStep, MergedScan } from "./merged-scan.ts";
import { isEmpty, ReadView } from "./read-view.ts";

/** Backend rows counted per step. */
const rowsPerStep = 2048;
/** Backend rows counted per segment of LiveCounts. Smaller segments make later counts cheaper. */
const rowsPerSegment = 1024;
/** Segments with an unknown count that are counted per step. */
const segmentsPerStep = 8;
/** Overlay keys examined per step. */
const overlayKeysPerStep = 1024;
/**
 * Maximum number of changes since the view's revision that are examined to derive its count from the current
 * one.
 */
const changesMax = 1024;

/**
 * Returns the number of live keys in `span`. Nearly all counts are at or just before the latest revision;
 * they use LiveCounts, adjusted for the changes since. Other counts use `countPast`.
 */
export function* countLive(view: ReadView, span: KeySpan): Steps<number> {
  if (isEmpty(span)) return 0;

  const { layers } = view;
  const sizing = { rowsMax: rowsPerSegment, endsInOverlay: false };
  for (let segments = 1; ; segments++) {
    const since = netKeysAddedSince(view, span);
    if (since === undefined) return yield* countPast(view, span);

    const sum = layers.liveCounts.sum(span);
    if (typeof sum === "number") return sum - since;

    const { slowReads } = layers;
    const isComplete = countAndRecord(layers, sum, sizing);
    // Avoid yielding in a short count, because its next step could be delayed until a client has read its
    // large responses.
    const wasSlow = layers.slowReads !== slowReads;
    if (!isComplete || wasSlow || segments % segmentsPerStep === 0) yield;
  }
}

/**
 * Returns keys created minus keys deleted after the view's revision, or undefined if there are too many
 * changes to examine.
 */
function netKeysAddedSince({ revision, layers }: ReadView, span: KeySpan): number | undefined {
  if (revision < layers.baseRevision) return undefined;
  const ranges = rangeTombstonesIn(layers, span);
  if (ranges.some((range) => range.modRevision > revision)) return undefined;

  const { active, sealed } = layers;
  const changes = changesAfter(active, revision) + changesAfter(sealed, revision);
  if (changes > changesMax) return undefined;
  return netKeysAddedIn(active, revision, span) + netKeysAddedIn(sealed, revision, span);
}

/** Returns the number of a memtable's versions after `revision`. */
function changesAfter(memtable: Memtable | undefined, revision: Revision): number {
  if (memtable === undefined) return 0;

  // Most counts are at the latest revision, and need no search.
  const latest = memtable.versions.at(-1);
  if (latest === undefined || latest.modRevision <= revision) return 0;
  return memtable.versions.length - memtable.firstAfter(revision);
}

function netKeysAddedIn(memtable: Memtable | undefined, revision: Revision, { from, to }: KeySpan): number {
  if (memtable === undefined) return 0;

  const { versions } = memtable;
  let sum = 0;
  for (let at = versions.length - 1; at >= 0 && versions[at]!.modRevision > revision; at--) {
    const { key, version } = versions[at]!;
    const isInSpan = key >= from && (to === undefined || key < to);
    if (!isInSpan) continue;

    if (version === 1) sum++;
    if (version === 0) sum--;
  }
  return sum;
}

/**
 * Counts as much of `part` as fits into one step and records the result. Returns whether all of it was
 * counted.
 */
function countAndRecord(layers: Layers, part: KeySpan, sizing: PartSizing): boolean {
  const view = new ReadView(layers, layers.writeRevision);
  if (!view.prepareIndexes()) return false;
  const { live, end } = countPart(view, part, sizing);
  layers.liveCounts.record({ from: part.from, to: end }, live);
  return end === part.to;
}

/**
 * Counts at a past revision. The first page of a list visits all keys of the span, each later page only the
 * previous page's.
 */
function* countPast(view: ReadView, span: KeySpan): Steps<number> {
  const { pastCounts } = view.layers;
  const known = pastCounts.enclosing(view.revision, span);

  let live: number;
  if (known === undefined) live = yield* countRows(view, span);
  else if (isEmpty(known.excess)) live = known.live;
  else live = known.live - (yield* countRows(view, known.excess));

  pastCounts.add(view.revision, span, live);
  return live;
}

function* countRows(view: ReadView, { from, to }: KeySpan): Steps<number> {
  const sizing = { rowsMax: rowsPerStep, endsInOverlay: false };
  let total = 0;
  for (;;) {
    const current = view.at(view.revision);
    const isPrepared = current.prepareIndexes();
    if (isPrepared) {
      const { live, end } = countPart(current, { from, to }, sizing);
      total += live;
      if (end === to) return total;
      from = end!;
    }
    yield;
  }
}

/** The number of live keys from the start of a span up to `end`. */
interface PartialCount {
  readonly live: number;
  readonly end: BinaryKey | undefined;
}

/** What limits the parts of one count. */
interface PartSizing {
  /** Backend rows per part. */
  readonly rowsMax: number;
  /** Whether the overlay's limit has ended the previous part, and so probably ends the next. */
  endsInOverlay: boolean;
}

function rangeTombstonesIn({ active, sealed }: Layers, { from, to }: KeySpan): RangeTombstone[] {
  const ranges = (sealed?.rangeTombstones?.all ?? []).concat(active.rangeTombstones?.all ?? []);
  return ranges.filter(({ firstKey, lastKey }) => lastKey >= from && (to === undefined || firstKey < to));
}

/** Counts the start of a span. The view must have been created in this step. */
function countPart(view: ReadView, span: KeySpan, sizing: PartSizing): PartialCount {
  let { to } = span;
  for (const { firstKey, modRevision } of rangeTombstonesIn(view.layers, span)) {
    if (modRevision > view.revision) break;
    // No chain records the keys that a range tombstone has deleted.
    if (firstKey <= span.from) return countByScan(view, span);
    if (to === undefined || firstKey < to) to = firstKey;
  }
  return countByChains(view, { from: span.from, to }, sizing);
}

function countByScan(view: ReadView, span: KeySpan): PartialCount {
  let { to } = span;
  let scan = new MergedScan(view, span, { keysOnly: true });
  scan.fill([], keysPerStep);

  const hasProgress = () => scan.done || scan.lastKey !== undefined;
  if (!hasProgress()) {
    // The backend has only skipped rows, and any number of such rows may follow.
    to = view.backend.count(span, view.backendRevision, rowsPerStep).next ?? to;
    scan = new MergedScan(view, { from: span.from, to }, { keysOnly: true });
    while (!hasProgress()) scan.fill([], keysPerStep);
  }
  return { live: scan.liveKeys, end: scan.done ? to : `${scan.lastKey}\0` };
}

/**
 * Counts the backend's rows and adjusts the result for keys that changed in the overlay. Each chain records
 * whether its key was live before the memtable, so no key needs a backend lookup. The adjustment applies to
 * the backend at `baseRevision`, so the view must have been created in this step.
 */
function countByChains(view: ReadView, { from, to }: KeySpan, sizing: PartSizing): PartialCount {
  // Work beyond the end of the part is discarded, so the layer that probably ends it goes first.
  const { rowsMax } = sizing;
  const firstEnd = sizing.endsInOverlay ? chainsOfStep(view, { from, to }).end : to;
  let stored = countStored(view, { from, to: firstEnd }, rowsMax);
  sizing.endsInOverlay = stored.end === firstEnd;

  for (;;) {
    const inOverlay = correction(view, { from, to: stored.end });
    const { end } = inOverlay;
    if (end !== stored.end) {
      sizing.endsInOverlay = true;
      stored = countStored(view, { from, to: end }, rowsMax);
    }
    // A time limit can end the backend's second count even earlier.
    if (end === stored.end) return { live: stored.live + inOverlay.live, end };
  }
}

function countStored(view: ReadView, span: KeySpan, rowsMax: number): PartialCount {
  const { count, next } = view.backend.count(span, view.backendRevision, rowsMax);
  return { live: count, end: next ?? span.to };
}

/** Returns the overlay's adjustment to the backend's count, for as much of the span as fits into one step. */
function correction(view: ReadView, span: KeySpan): PartialCount {
  const { inSealed, inActive, end } = chainsOfStep(view, span);

  let live = 0;
  for (const chain of inSealed) {
    const isCovered = end === undefined || chain.key < end;
    if (isCovered) live += correctionBy(view, chain);
  }
  for (const chain of inActive) {
    // Of a key's two chains, only the sealed one records whether the key is live in the backend.
    if (view.sealed?.chains.has(chain.key) !== true) live += correctionBy(view, chain);
  }
  return { live, end };
}

/** Returns the overlay's chains up to `end`, as many as fit into one step. Sealed ones may exceed it. */
function chainsOfStep(view: ReadView, { from, to }: KeySpan) {
  if (!view.touchesOverlay) return { inSealed: [], inActive: [], end: to };

  const sealed = firstChains(view.sealed, { from, to });
  const active = firstChains(view.active, { from, to: sealed.end });
  return { inSealed: sealed.chains, inActive: active.chains, end: active.end };
}

/** Returns a memtable's chains from the start of the span up to `end`, as many as fit into one step. */
function firstChains(
  memtable: Memtable | undefined,
  span: KeySpan,
): { readonly chains: readonly KeyChain[]; readonly end: BinaryKey | undefined } {
  // A search at revision 0 includes the deleted keys.
  const chains = memtable?.ordered.search(span, 0, false, overlayKeysPerStep + 1) ?? [];
  const excess = chains.length > overlayKeysPerStep ? chains.pop() : undefined;
  return { chains, end: excess?.key ?? span.to };
}

/** Returns 1 if the overlay has created a key, -1 if it has deleted it, and otherwise 0. */
function correctionBy(view: ReadView, { key, wasLive }: KeyChain): number {
  const version = view.overlayVersionAt(key);
  if (version === undefined) return 0;

  const isLive = version.version !== 0;
  return Number(isLive) - Number(wasLive);
}
