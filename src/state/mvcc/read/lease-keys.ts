/**
 * Finds the keys attached to a lease by merging the overlay's and the backend's indexes. The newer layer
 * wins.
 */

import { lowerBound } from "../../../lib/binary-search.ts";
import type { LeaseId } from "../../../lib/ids.ts";
import { sortInSteps } from "../../../lib/sort-in-steps.ts";
import type { Steps } from "../../../lib/steps.ts";
import type { BinaryKey } from "../../../storage/backend/backend.ts";
import type { Memtable } from "../overlay/memtable.ts";
import type { ReadView } from "./read-view.ts";

const keysPerStep = 256;
const bytesPerStep = 512 * 1024;

/** Yields keys (at least one), or undefined for a pause. */
export type KeyPages = Generator<BinaryKey[] | undefined, void, undefined>;

/** Yields the keys attached to `lease` in `view`, in key order. */
export function* leaseKeys(view: ReadView, lease: LeaseId): KeyPages {
  const fromOverlay: BinaryKey[] = [];
  if (view.touchesOverlay) {
    const seen = new Set<BinaryKey>();
    yield* attachedIn(view, view.active, lease, seen, fromOverlay);
    if (view.sealed !== undefined) yield* attachedIn(view, view.sealed, lease, seen, fromOverlay);
  }
  const sorted = yield* sortInSteps(fromOverlay);
  yield* mergeWithBackend(view, lease, sorted);
}

function* attachedIn(
  view: ReadView,
  memtable: Memtable,
  lease: LeaseId,
  seen: Set<BinaryKey>,
  into: BinaryKey[],
): Steps<void> {
  let scanned = 0;
  for (const key of memtable.leaseKeys.get(lease) ?? []) {
    scanned++;
    if (scanned % keysPerStep === 0) yield;

    if (seen.has(key)) continue;
    seen.add(key);
    const version = view.overlayVersionAt(key);
    if (version?.lease === lease && !view.isRangeDeleted(version)) into.push(key);
  }
}

/** Yields the lease's keys in the backend and the sorted keys of `overlay`, in key order. */
function* mergeWithBackend(view: ReadView, lease: LeaseId, overlay: readonly BinaryKey[]): KeyPages {
  let after: BinaryKey | undefined;
  let overlayAt = 0;
  for (;;) {
    const { keys, isLast } = readBackendPage(view, lease, after);
    after = keys.at(-1);

    // The next page may have keys that precede the remaining keys of the overlay.
    const overlayEnd = isLast ? overlay.length : lowerBound(overlay, after!);
    const unchanged = keys.filter((key) => isUnchanged(view, key, lease));
    const merged = mergeSorted(unchanged, overlay.slice(overlayAt, overlayEnd));
    overlayAt = overlayEnd;

    for (let at = 0; at < merged.length; at += keysPerStep) {
      if (at > 0) yield;
      yield merged.slice(at, at + keysPerStep);
    }
    if (isLast) return;
    yield;
  }
}

function readBackendPage(
  { layers }: ReadView,
  lease: LeaseId,
  after: BinaryKey | undefined,
): { keys: BinaryKey[]; isLast: boolean } {
  const { slowReads } = layers;
  // The index has no history, so compaction does not affect it and the view needs no pin.
  const keys = layers.backend.keysOfLease(lease, after, keysPerStep, bytesPerStep);

  const bytes = keys.reduce((sum, key) => sum + key.length, 0);
  const isFull = keys.length >= keysPerStep || bytes >= bytesPerStep;
  // The backend ends a page early if it has waited for the disk.
  const wasSlow = keys.length > 0 && layers.slowReads !== slowReads;
  return { keys, isLast: !isFull && !wasSlow };
}

/** Whether the overlay leaves a key of the backend as it is. */
function isUnchanged(view: ReadView, key: BinaryKey, lease: LeaseId): boolean {
  // `attachedIn` has handled the keys that are in the overlay. All others are older than every range
  // tombstone.
  if (view.overlayVersionAt(key) !== undefined) return false;
  return !view.isRangeDeleted({ key, lease, modRevision: view.baseRevision, sub: 0 });
}

function mergeSorted(left: readonly BinaryKey[], right: readonly BinaryKey[]): BinaryKey[] {
  const merged: BinaryKey[] = [];
  let next = 0;
  for (const key of left) {
    while (next < right.length && right[next]! < key) merged.push(right[next++]!);
    merged.push(key);
  }
  while (next < right.length) merged.push(right[next++]!);
  return merged;
}
