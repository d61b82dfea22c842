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

/** Returns the keys attached to `lease` in `view`, in key order. */
export function* leaseKeys(view: ReadView, lease: LeaseId): Steps<BinaryKey[]> {
  const fromOverlay: BinaryKey[] = [];
  if (view.touchesOverlay) {
    const seen = new Set<BinaryKey>();
    yield* attachedIn(view, view.active, lease, seen, fromOverlay);
    if (view.sealed !== undefined) yield* attachedIn(view, view.sealed, lease, seen, fromOverlay);
  }
  const sorted = yield* sortInSteps(fromOverlay);
  return yield* mergeWithBackend(view, lease, sorted);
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
    if (view.overlayVersionAt(key)?.lease === lease) into.push(key);
  }
}

function* mergeWithBackend(
  view: ReadView,
  lease: LeaseId,
  overlay: readonly BinaryKey[],
): Steps<BinaryKey[]> {
  const merged: BinaryKey[] = [];
  let next = 0;
  let after: BinaryKey | undefined;
  for (;;) {
    // The index has no history, so compaction does not affect it and the view needs no pin.
    const page = view.layers.backend.keysOfLease(lease, after, keysPerStep);
    for (const key of page) {
      while (next < overlay.length && overlay[next]! < key) merged.push(overlay[next++]!);
      // Keys that are in the overlay were handled by `attachedIn`.
      if (view.overlayVersionAt(key) === undefined) merged.push(key);
    }
    if (page.length < keysPerStep) break;
    after = page[page.length - 1];
    yield;
  }
  while (next < overlay.length) merged.push(overlay[next++]!);
  return merged;
}
