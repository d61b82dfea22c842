/** Functions on `RangeTombstone` that the overlay and the backends share. */

import { noBytes } from "../../lib/bytes.ts";
import { noLease, type Revision } from "../../lib/ids.ts";
import type { BinaryKey, KeyMetadata, KeySpan, RangeTombstone, SealedMemtable, Version } from "./backend.ts";

type Change = Pick<KeyMetadata, "modRevision" | "sub">;

/** Whether `a` comes before `b` in the history. */
export function precedes(a: Change, b: Change): boolean {
  return a.modRevision < b.modRevision || (a.modRevision === b.modRevision && a.sub < b.sub);
}

export function spanOfTombstone({ firstKey, lastKey }: RangeTombstone): KeySpan & { readonly to: BinaryKey } {
  return { from: firstKey, to: `${lastKey}\0` };
}

export function tombstoneOf(key: BinaryKey, modRevision: Revision, sub: number): Version {
  return { key, modRevision, sub, createRevision: 0 as Revision, version: 0, lease: noLease, value: noBytes };
}

/** A low estimate of the disk space for the tombstones that `ranges` stand for, in bytes. */
export function expandedBytesOf(ranges: readonly RangeTombstone[]): number {
  return ranges.reduce((bytes, { count, storedKeyBytes }) => bytes + 2 * (storedKeyBytes + 32 * count), 0);
}

/**
 * Yields all versions of a memtable in order, for a backend that stores each one before it takes the next.
 * `liveKeys` lists the stored keys that a range tombstone matches, in key order.
 */
export function* expandedVersions(
  { versions, rangeTombstones = [] }: SealedMemtable,
  liveKeys: (range: RangeTombstone) => Iterable<BinaryKey>,
): Generator<Version, void, undefined> {
  let next = 0;
  for (const range of rangeTombstones) {
    while (next < versions.length && precedes(versions[next]!, range)) yield versions[next++]!;

    let { sub } = range;
    for (const key of liveKeys(range)) yield tombstoneOf(key, range.modRevision, sub++);
    if (sub !== range.sub + range.count) throw new Error("a range tombstone does not match the stored keys");
  }
  while (next < versions.length) yield versions[next++]!;
}
