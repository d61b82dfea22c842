/**
 * Finds the keys attached to a lease by merging the overlay's and the backend's indexes. The newer layer
 * wins.
 */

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
    if (++scanned % keysPerStep === 0) yield;
    if (seen.has(key)) continue;
    seen.add(key);
    const version = view.overlayVersionAt(key);
    if (version?.lease === lease && !view.isRangeDeleted(version)) into.push(key);
  }
}

function* mergeWithBackend(view: ReadView, lease: LeaseId, overlay: readonly BinaryKey[]): KeyPages {
  // Keys that are in the overlay were handled by `attachedIn`. All others are older than every range tombstone.
  const isUnchanged = (key: BinaryKey) =>
    view.overlayVersionAt(key) === undefined &&
    !view.isRangeDeleted({ key, lease, modRevision: view.baseRevision, sub: 0 });
  let next = 0;
  for (let after: BinaryKey | undefined; ; yield) {
    const { slowReads } = view.layers;
    // The index has no history, so compaction does not affect it and the view needs no pin.
    const page = view.layers.backend.keysOfLease(lease, after, keysPerStep, bytesPerStep);
    const pageBytes = page.reduce((bytes, key) => bytes + key.length, 0);
    const wasSlow = page.length > 0 && view.layers.slowReads !== slowReads;
    const isLast = page.length < keysPerStep && pageBytes < bytesPerStep && !wasSlow;
    after = page.at(-1);

    const merged: BinaryKey[] = [];
    for (const key of page) {
      while (next < overlay.length && overlay[next]! < key) merged.push(overlay[next++]!);
      if (isUnchanged(key)) merged.push(key);
    }
    while (isLast && next < overlay.length) merged.push(overlay[next++]!);

    for (let at = 0; at < merged.length; at += keysPerStep) {
      if (at > 0) yield;
      yield merged.slice(at, at + keysPerStep);
    }
    if (isLast) return;
  }
}
