/**
 * Reads a range in RangeResponse wire format. A range in key order uses the row cache: cached rows are
 * returned without copying, and missing rows are read, returned and cached.
 */

import type { KeyValue, RangeRequest } from "../../../codec/kv.ts";
import { SortOrder } from "../../../codec/kv.ts";
import { encodeRangeRows } from "../../../codec/range.ts";
import type { Revision } from "../../../lib/ids.ts";
import type { BinaryKey, KeySpan, Version } from "../../../storage/backend/backend.ts";
import { keyBytesOf, toKeyValue as versionToKeyValue } from "../overlay/memtable.ts";
import { RowBlock } from "../overlay/row-block.ts";
import { countLive } from "./count.ts";
import { MergedScan } from "./merged-scan.ts";
import {
  hasRevisionFilters,
  isKeyOrdered,
  isSingleKey,
  type Meter,
  sizeOfRows,
  spanOfRequest,
} from "./range.ts";
import { type BatchLimits, type RangeTotals, rangeInBatches } from "./range-batches.ts";
import type { ReadView } from "./read-view.ts";
import { isEmpty } from "./read-view.ts";

/** Rows encoded as `kvs` fields of a RangeResponse. */
export interface EncodedRows {
  readonly rows: number;
  /** Must not be modified. */
  readonly bytes: Uint8Array;
}

/** Yields a batch, or undefined for a pause. Returns the totals. */
type EncodedBatches = Generator<EncodedRows | undefined, RangeTotals, undefined>;
export type EncodedRangeBatches = Generator<
  EncodedRows | undefined,
  RangeTotals & { revision: Revision },
  undefined
>;

/** Fewer rows than this are not worth a cache block. */
const cachedRowsMin = 32;

export function encodedRange(
  view: ReadView,
  request: RangeRequest,
  limits: BatchLimits,
  meter?: Meter,
  isStreamed = false,
): EncodedBatches {
  const isPlain =
    isKeyOrdered(request) &&
    request.sortOrder !== SortOrder.descend &&
    !isSingleKey(request) &&
    !request.keysOnly &&
    !request.countOnly &&
    !hasRevisionFilters(request);
  if (!isPlain) return encodedBatches(view, request, limits, meter);
  // The rows that a stream holds while its client does not read must not block the other reads of its connection.
  return plainRange(view, request, limits, isStreamed ? undefined : meter);
}

function* encodedBatches(
  view: ReadView,
  request: RangeRequest,
  limits: BatchLimits,
  meter: Meter | undefined,
): EncodedBatches {
  const batches = rangeInBatches(view, request, limits, meter);
  for (;;) {
    const batch = batches.next();
    if (batch.done) return batch.value;
    // Yield before encoding, so that a caller that stops here does not pay for it.
    yield undefined;
    if (batch.value) yield { rows: batch.value.length, bytes: encodeRangeRows(batch.value) };
  }
}

function* plainRange(
  view: ReadView,
  request: RangeRequest,
  limits: BatchLimits,
  meter: Meter | undefined,
): EncodedBatches {
  const { rows: cache, writeRevision } = view.layers;
  const span = spanOfRequest(request);
  const limit = request.limit > 0 ? request.limit : Number.POSITIVE_INFINITY;
  let rows = 0;
  let rest: KeySpan | undefined = span;
  cache.startTracking(writeRevision);
  while (rest !== undefined && !isEmpty(rest) && rows < limit) {
    const { from, to } = rest as KeySpan;
    const found = cache.find(from, view.revision);
    const isLast: boolean = found.to === undefined || (to !== undefined && to <= found.to);
    const end: BinaryKey | undefined = isLast ? to : found.to;
    if (found.block === undefined) {
      const options = { rowsMax: limit - rows, isGap: !isLast, limits, meter };
      rows += yield* readRows(view, { from, to: end }, options);
    } else {
      const { block } = found;
      const first = block.rowAt(from);
      const endRow = Math.min(
        isLast && to !== undefined ? block.rowAt(to) : block.rows,
        first + limit - rows,
      );
      if (endRow > first) yield { rows: endRow - first, bytes: block.slice(first, endRow) };
      rows += endRow - first;
    }
    rest = isLast ? undefined : { from: end!, to };
  }
  if (rows < limit) return { count: rows, more: false };
  const count = yield* countLive(view, span);
  return { count, more: count > rows };
}

interface ReadRowsOptions {
  readonly rowsMax: number;
  readonly isGap: boolean;
  readonly limits: BatchLimits;
  /** Counts the rows from the time they are read until they are encoded. */
  readonly meter: Meter | undefined;
}

/** Reads rows that are not cached and adds them to the cache. Returns the number of rows. */
function* readRows(
  view: ReadView,
  { from, to }: KeySpan,
  { rowsMax, isGap, limits, meter }: ReadRowsOptions,
): Generator<EncodedRows | undefined, number, undefined> {
  const scan = new MergedScan(view, { from, to }, { expectedRows: rowsMax, batchBytes: limits.bytes });
  const cachedMin = Math.min(cachedRowsMin, limits.rows);
  let rows = 0;
  while (!scan.done && rows < rowsMax) {
    const found: Version[] = [];
    const wanted = Math.min(rowsMax - rows, limits.rows);
    for (let meteredBytes = 0; ; ) {
      scan.fill(found, wanted);
      const foundBytes = sizeOfRows(found);
      meter?.(foundBytes - meteredBytes);
      meteredBytes = foundBytes;
      if (scan.done || found.length === wanted || foundBytes >= limits.bytes) break;
      yield undefined;
    }
    // Yield before encoding, so that a caller that stops here does not pay for it.
    yield undefined;
    let first = 0;
    do {
      const endRow = first + rowsWithin(found, first, limits.bytes);
      const isEnd = scan.done && endRow === found.length;
      const end: BinaryKey | undefined = isEnd ? to : `${found[endRow - 1]!.key}\0`;
      const encoded = found.slice(first, endRow);
      const block = RowBlock.of(encoded.map(toKeyValue));
      meter?.(-sizeOfRows(encoded));
      rows += block.rows;
      // Also cache a short block if it fills a gap before cached rows, or if it completes a long range.
      if (block.rows >= cachedMin || (isEnd && (isGap || rows >= cachedMin))) {
        view.layers.rows.add({ from, to: end }, block, view.revision);
      }
      if (block.rows > 0) yield { rows: block.rows, bytes: block.bytes };
      first = endRow;
      from = end!;
    } while (first < found.length);
    yield undefined;
  }
  return rows;
}

/**
 * Returns how many rows, starting at `first`, make up about `bytes` bytes. Includes at least one row, if
 * there is one.
 */
function rowsWithin(rows: readonly Version[], first: number, bytes: number): number {
  let size = 0;
  let at = first;
  for (; at < rows.length && size < bytes; at++) size += rows[at]!.key.length + rows[at]!.value.length;
  return at - first;
}

function toKeyValue(version: Version): KeyValue {
  return versionToKeyValue(version, keyBytesOf(version));
}
