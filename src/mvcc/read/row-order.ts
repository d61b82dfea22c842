/** The sort orders of a Range. */
import type { Version } from "../../backend/backend.ts";
import { SortTarget } from "../../codec/kv.ts";
import { compareBytes } from "../../lib/compare-bytes.ts";
import type { Compare } from "../../lib/sort-in-steps.ts";

const ascending: Readonly<Record<number, Compare<Version>>> = {
  [SortTarget.version]: (a, b) => a.version - b.version,
  [SortTarget.create]: (a, b) => a.createRevision - b.createRevision,
  [SortTarget.mod]: (a, b) => a.modRevision - b.modRevision,
  [SortTarget.value]: (a, b) => compareBytes(a.value, b.value),
};

/**
 * Returns the comparator for a sort target other than the key. Equal rows stay in key order, even when
 * descending.
 */
export function rowOrder(target: number, descending: boolean): Compare<Version> {
  const compare = ascending[target];
  if (compare === undefined) throw new Error(`mvcc: unknown sort target ${target}`);
  return descending ? (a, b) => compare(b, a) : compare;
}
