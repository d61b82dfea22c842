/** The range tombstones of one memtable. See "Large deletions" in ../DESIGN.md. */

import { type LeaseId, noLease, type Revision } from "../../../lib/ids.ts";
import type { KeyMetadata, RangeTombstone } from "../../../storage/backend/backend.ts";
import { precedes, spanOfTombstone } from "../../../storage/backend/range-tombstone.ts";
import { IntervalTree } from "../interval-tree.ts";

/** The fields of a version that decide whether a range tombstone deletes it. */
export type Deletable = Pick<KeyMetadata, "key" | "lease" | "modRevision" | "sub">;

/** A range tombstone that is still being extended. */
export type OpenRangeTombstone = { -readonly [Field in keyof RangeTombstone]: RangeTombstone[Field] };

export class RangeTombstones {
  /** In the order of the history. The last one may still grow, so it is in neither index. */
  readonly all: RangeTombstone[] = [];
  readonly #bySpan = new IntervalTree<RangeTombstone[]>();
  readonly #byLease = new Map<LeaseId, RangeTombstone[]>();

  add(range: RangeTombstone): void {
    const complete = this.all.at(-1);
    this.all.push(range);
    if (complete === undefined) return;

    const { lease } = complete;
    const { from, to } = spanOfTombstone(complete);
    const others = lease === noLease ? this.#bySpan.get(from, to) : this.#byLease.get(lease);
    if (others !== undefined) others.push(complete);
    else if (lease === noLease) this.#bySpan.set(from, to, [complete]);
    else this.#byLease.set(lease, [complete]);
  }

  /**
   * Whether `version` is deleted before change `sub` of `modRevision`, if no later version of its key
   * precedes that change.
   */
  deletes(version: Deletable, modRevision: Revision, sub = Number.POSITIVE_INFINITY): boolean {
    const end = { modRevision, sub };
    const applies = (range: RangeTombstone) => precedes(range, end) && covers(range, version);
    if (applies(this.all.at(-1)!)) return true;
    if (this.#byLease.get(version.lease)?.some(applies)) return true;

    let isDeleted = false;
    this.#bySpan.stab(version.key, (ranges) => {
      isDeleted ||= ranges.some(applies);
    });
    return isDeleted;
  }
}

function covers(range: RangeTombstone, version: Deletable): boolean {
  const hasLease = range.lease === noLease || range.lease === version.lease;
  const isInSpan = version.key >= range.firstKey && version.key <= range.lastKey;
  return hasLease && isInSpan && precedes(version, range);
}
