/** Reads the history of a memtable, with a tombstone for each key that a range tombstone has deleted. */

import { noLease, type Revision } from "../../../lib/ids.ts";
import {
  type BinaryKey,
  type KeyMetadata,
  type KeySpan,
  type RangeTombstone,
  spanAfter,
  type Version,
} from "../../../storage/backend/backend.ts";
import { precedes, spanOfTombstone, tombstoneOf } from "../../../storage/backend/range-tombstone.ts";
import type { Layers } from "../overlay/layers.ts";
import type { Memtable } from "../overlay/memtable.ts";
import type { VersionPages } from "../types.ts";
import { leaseKeys } from "./lease-keys.ts";
import { MergedScan } from "./merged-scan.ts";
import { ReadView } from "./read-view.ts";

const pageRows = 128;
const pageBytes = 512 * 1024;

/**
 * The `backend` of a view fails if a compaction has passed the view. With any other, compacted tombstones may
 * be omitted.
 */
type Source = Pick<ReadView, "layers" | "backend">;

/**
 * Yields the versions after revision `after`, up to the committed revision `upTo`. The memtable may be
 * dropped meanwhile.
 */
export function* memtableHistory(
  source: Source,
  memtable: Memtable,
  after: Revision,
  upTo: Revision,
): VersionPages {
  let next = memtable.firstAfter(after);
  function* versionsBefore(end: Pick<Version, "modRevision" | "sub">): VersionPages {
    const { versions } = memtable;
    const hasMore = () => next < versions.length && precedes(versions[next]!, end);
    while (hasMore()) {
      const page: Version[] = [];
      for (let bytes = 0; hasMore() && page.length < pageRows && bytes < pageBytes; next++) {
        page.push(versions[next]!);
        bytes += versions[next]!.value.length;
      }
      yield page;
    }
  }

  for (const range of memtable.rangeTombstones?.all ?? []) {
    if (range.modRevision <= after || range.modRevision > upTo) continue;
    yield* versionsBefore(range);
    yield* expand(source, range);
  }
  yield* versionsBefore({ modRevision: upTo, sub: Number.POSITIVE_INFINITY });
}

/** Repeats the search for the deleted keys until the backend has their tombstones, and then reads those. */
function* expand(source: Source, range: RangeTombstone): VersionPages {
  const { modRevision } = range;
  const endSub = range.sub + range.count;
  const search = deletedKeys(source.layers, range);
  let { sub } = range;
  while (sub < endSub && source.backend.position.revision < modRevision) {
    const { done, value: keys } = search.next();
    if (done)
      throw new Error(`mvcc: ${endSub - sub} keys that revision ${modRevision} has deleted were not found`);
    yield keys.map((key, at) => tombstoneOf(key, modRevision, sub + at));
    sub += keys.length;
  }

  while (sub < endSub) {
    const position = { revision: modRevision, sub: sub - 1 };
    const page = source.backend.history(
      position,
      Math.min(pageRows, endSub - sub),
      pageBytes,
      false,
      modRevision,
    );
    if (page.length === 0) return;
    yield page.filter((version) => version.sub < endSub);
    sub = page.at(-1)!.sub + 1;
  }
}

function* deletedKeys(layers: Layers, range: RangeTombstone): Generator<BinaryKey[], void, undefined> {
  const { lease, firstKey, modRevision } = range;
  const view = ReadView.before(layers, range);
  let span: KeySpan = spanOfTombstone(range);
  if (lease !== noLease) {
    for (const keys of leaseKeys(view, lease)) {
      // The index of leases has no history, and a write becomes visible before the backend's position
      // advances.
      const isBeingWritten = (layers.backend.latestMetadata(firstKey)?.modRevision ?? 0) >= modRevision;
      if (isBeingWritten) break;
      if (keys !== undefined) span = spanAfter(span, keys.at(-1)!, false);
      yield keys ?? [];
    }
  }

  const filter = (row: KeyMetadata) => lease === noLease || row.lease === lease;
  const scan = new MergedScan(view, span, { keysOnly: true, filter });
  while (!scan.done) {
    const rows: Version[] = [];
    scan.fill(rows, pageRows, pageBytes);
    yield rows.map(({ key }) => key);
  }
}
