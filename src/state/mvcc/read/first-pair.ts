/** Samples the size of a range's pairs. */

import type { RangeRequest } from "../../../codec/kv.ts";
import { toBinaryKey } from "../../../lib/binary-key.ts";
import type { Version } from "../../../storage/backend/backend.ts";
import { MergedScan } from "./merged-scan.ts";
import { isEmpty, type ReadView, spanOf } from "./read-view.ts";

/** The size of the first key and value in key order, or 0 if one step of a scan finds none. */
export function firstPairBytes(
  view: ReadView,
  { key, rangeEnd }: Pick<RangeRequest, "key" | "rangeEnd">,
): number {
  const span = spanOf(toBinaryKey(key), toBinaryKey(rangeEnd));
  if (isEmpty(span)) return 0;

  const rows: Version[] = [];
  new MergedScan(view, span, { expectedRows: 1 }).fill(rows, 1, 1);
  const [first] = rows;
  return first === undefined ? 0 : first.key.length + first.value.length;
}
