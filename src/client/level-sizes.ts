/** Collects the pages of Explore.ListSizes into the table that the console and `ctl ls --size` show. */
import type { EntrySize, ListSizesRequest, ListSizesResponse } from "../codec/gen/plain.ts";
import type { PlainInit } from "../codec/services.ts";
import { fromBinaryKey, toBinaryKey } from "../lib/binary-key.ts";
import {
  addSize,
  emptySize,
  LargestEntries,
  type LevelSizes,
  largestEntriesMax,
  largestFirst,
  type Size,
  type SizedEntry,
} from "../lib/level-sizes.ts";

/** All strings are binary strings. */
export interface SizesQuery {
  readonly prefix: string;
  readonly separator: string;
  /**
   * The parts of the prefix to measure, as in a RangeRequest. They must be in order, and must not overlap.
   */
  readonly ranges: readonly { readonly key: string; readonly rangeEnd: string }[];
}

export interface SizeTable {
  /** Largest first. */
  readonly entries: readonly SizedEntry[];
  /** The sum of the smaller entries. Undefined if there are none. */
  readonly others: Size | undefined;
  readonly total: Size;
}

/**
 * Calls `send` for each page, and resolves to the complete table. `onPage` receives the table so far. Errors
 * are those of `send`.
 */
export async function measureSizes(
  { prefix, separator, ranges }: SizesQuery,
  send: (request: PlainInit<ListSizesRequest>) => Promise<ListSizesResponse>,
  onPage?: (table: SizeTable) => void,
): Promise<SizeTable> {
  const largest = new LargestEntries();
  const level = {
    // Where all keys start with the separator, the top level would otherwise be a single entry.
    prefix_length: BigInt(prefix.length || 1),
    separator: fromBinaryKey(separator),
  };

  for (const range of ranges) {
    const range_end = fromBinaryKey(range.rangeEnd);
    let start = { key: fromBinaryKey(range.key || "\0") as Uint8Array, resume_revision: 0n };
    while (start.key.length > 0) {
      const page = await send({ ...level, ...start, range_end });
      for (const entry of page.entries) {
        largest.add({ key: toBinaryKey(entry.key), isBranch: entry.is_branch, size: sizeOf(entry) });
      }
      if (page.others) largest.addOthers(sizeOf(page.others));

      onPage?.(tableOf(largest.result()));
      start = { key: page.next, resume_revision: page.resume_revision };
    }
  }
  return tableOf(largest.result());
}

const sizeOf = ({ keys, bytes, versions, history_bytes }: EntrySize): Size => ({
  keys: Number(keys),
  bytes: Number(bytes),
  versions: Number(versions),
  historyBytes: Number(history_bytes),
});

function tableOf(level: LevelSizes): SizeTable {
  const entries = level.entries.toSorted(largestFirst);
  const others = { ...level.others };
  for (const { size } of entries.splice(largestEntriesMax)) addSize(others, size);

  const total = emptySize();
  for (const { size } of entries) addSize(total, size);
  addSize(total, others);
  return { entries, others: others.versions > 0 ? others : undefined, total };
}
