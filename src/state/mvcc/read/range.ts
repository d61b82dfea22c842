/**
 * The reader of Range, RangeStream and the ranges in a Txn. It evaluates a request against one view, and
 * yields the rows in wire format. The stages run in etcd's order: read the span at the revision, filter,
 * sort, limit. `count` is the number of keys in the span, regardless of filters and limit.
 */

import { EtcdError, GrpcCode } from "../../../codec/errors/etcd-error.ts";
import { errors } from "../../../codec/errors/table.ts";
import { type EncodedRange, type RangeRequest, SortOrder, SortTarget } from "../../../codec/kv.ts";
import { toBinaryKey } from "../../../lib/binary-key.ts";
import { compareBytes } from "../../../lib/bytes.ts";
import type { Revision } from "../../../lib/ids.ts";
import { type Compare, itemsPerStepMax, sortInSteps } from "../../../lib/sort-in-steps.ts";
import type { Steps } from "../../../lib/steps.ts";
import type { BinaryKey, KeyMetadata, KeySpan, Version } from "../../../storage/backend/backend.ts";
import { type EncodedRows, RowBlock } from "../overlay/row-block.ts";
import type { CacheHit } from "../overlay/row-cache.ts";
import { countLive } from "./count.ts";
import { largeRowBytes, MergedScan, rowOverheadBytes } from "./merged-scan.ts";
import { isRanked, RankedRows } from "./ranked-rows.ts";
import { isEmpty, type ReadView, spanOf } from "./read-view.ts";

/** Receives the size in bytes of rows as they are read and retained. A negative size releases rows. */
type Meter = (bytes: number) => void;

export interface BatchOptions {
  /** A batch ends with the row that reaches one of these limits. */
  readonly rows: number;
  readonly bytes: number;
  /** Counts rows from the time they are read until they are encoded. */
  readonly meter?: Meter | undefined;
  /** A sort that needs more memory than this throws `ResponseTooLargeError`. Default: no limit. */
  readonly heldBytesMax?: number | undefined;
}

/**
 * Has the code of etcd's `requestTooLarge`. Clients retry ResourceExhausted, and npm's etcd3 then fails all
 * calls for 5 s.
 */
export class ResponseTooLargeError extends EtcdError {
  constructor(message: string) {
    super(GrpcCode.invalidArgument, message);
  }
}

export function rangeTooLarge(bytesMax: number): ResponseTooLargeError {
  return new ResponseTooLargeError(
    `etclite: the range needs more than ${bytesMax} bytes of memory. Set a limit, read it in ascending key order without revision filters, or give the member more memory`,
  );
}

export const defaultBatches: BatchOptions = { rows: 256, bytes: 128 * 1024 };

export type RangeTotals = Pick<EncodedRange, "count" | "more">;

/** Yields a batch that is not empty, or undefined for a pause. */
export type Batches<T> = Generator<EncodedRows | undefined, T, undefined>;

/** A block is worth caching from either of these sizes. */
const cachedRowsMin = 32;
const cachedBytesMin = 32 * 1024;
/**
 * Cached rows take no time, so a read pauses after this many bytes of them only to let the send budget stop
 * it.
 */
const bytesPerPause = defaultBatches.bytes;
/** Each sorted row may need a lookup of its value. */
const sortedRowsPerStep = 64;
/** A paused scan holds its last key as a row, as its position and as the start of the next cached block. */
const keyCopiesPerScan = 4;

/**
 * Resolves the requested revision; 0 or less means `current`.
 * @throws EtcdError ErrFutureRev or ErrCompacted.
 */
export function readRevision(requested: number, current: Revision, compacted: Revision): Revision {
  if (requested > current) throw errors.futureRev();
  const revision = (requested <= 0 ? current : requested) as Revision;
  if (revision < compacted) throw errors.compacted();
  return revision;
}

export function hasRevisionFilters(request: RangeRequest): boolean {
  return (
    request.minModRevision !== 0 ||
    request.maxModRevision !== 0 ||
    request.minCreateRevision !== 0 ||
    request.maxCreateRevision !== 0
  );
}

/** Whether rows are returned in scan order, so that they can be streamed as they are read. */
export function isKeyOrdered(request: RangeRequest): boolean {
  return request.sortTarget === SortTarget.key;
}

function passesFilters(request: RangeRequest, row: KeyMetadata): boolean {
  if (request.maxModRevision !== 0 && row.modRevision > request.maxModRevision) return false;
  if (request.minModRevision !== 0 && row.modRevision < request.minModRevision) return false;
  if (request.maxCreateRevision !== 0 && row.createRevision > request.maxCreateRevision) return false;
  return request.minCreateRevision === 0 || row.createRevision >= request.minCreateRevision;
}

const filterOf = (request: RangeRequest) =>
  hasRevisionFilters(request) ? (row: KeyMetadata) => passesFilters(request, row) : undefined;

const limitOf = ({ limit }: RangeRequest): number => (limit > 0 ? limit : Number.POSITIVE_INFINITY);

export function spanOfRequest(request: RangeRequest): KeySpan {
  return spanOf(toBinaryKey(request.key), toBinaryKey(request.rangeEnd));
}

/**
 * `keys_only` omits only the values, as in etcd 3.6. etcd 3.7.5 also omits the lease, by which Vitess
 * recognizes a held lock.
 */
function encode({ keysOnly }: RangeRequest, rows: readonly Version[]): RowBlock {
  return RowBlock.of(rows, !keysOnly);
}

/** Reads a range at `view`, whose revision was chosen with `readRevision`. */
export function readRange(
  view: ReadView,
  request: RangeRequest,
  options: BatchOptions,
): Batches<RangeTotals> {
  if (request.rangeEnd.length === 0) return oneKey(view, request);
  const span = spanOfRequest(request);
  if (request.countOnly || isEmpty(span)) return countOnly(view, span);
  if (isKeyOrdered(request)) return inKeyOrder(view, request, span, options);
  if (request.limit <= 0 && isRanked(request.sortTarget)) return inRankOrder(view, request, span, options);
  return inOtherOrder(view, request, span, options);
}

/**
 * If `isTruncated` is set, `batches` lacks the batch that exceeded the size limit and all later ones, and
 * `count` is 0.
 */
export type CollectedRange = EncodedRange & { readonly isTruncated?: true };

/** Reads a range up to `bytesMax` bytes. The meter also counts the returned rows. */
export function* collectRange(
  view: ReadView,
  request: RangeRequest,
  options: BatchOptions,
  bytesMax = Number.POSITIVE_INFINITY,
): Steps<CollectedRange> {
  const read = readRange(view, request, options);
  const batches: Uint8Array[] = [];
  let rows = 0;
  let bytes = 0;
  let pauseAtBytes = bytesPerPause;

  for (;;) {
    const { done, value } = read.next();
    if (done) return { batches, rows, bytes, count: value.count, more: value.more };

    if (value !== undefined) {
      const exceedsLimit = bytes + value.bytes.length > bytesMax;
      if (exceedsLimit) return { batches, rows, bytes, count: 0, more: true, isTruncated: true };

      batches.push(value.bytes);
      rows += value.rows;
      bytes += value.bytes.length;
      options.meter?.(value.bytes.length);
      if (bytes < pauseAtBytes) continue;
    }

    pauseAtBytes = bytes + bytesPerPause;
    yield;
  }
}

/**
 * Returns the totals and the size of a range in ascending key order without filters. It does not read large
 * values.
 */
export function* measureRange(view: ReadView, request: RangeRequest): Steps<Omit<EncodedRange, "batches">> {
  const { keysOnly } = request;
  const span = spanOfRequest(request);
  const limit = limitOf(request);
  const scan = new MergedScan(view, span, {
    keysOnly,
    reusesValues: true,
    lengthsOnly: true,
    bytes: defaultBatches.bytes,
  });

  let rows = 0;
  let bytes = 0;
  while (!scan.done && rows < limit) {
    const found: Version[] = [];
    scan.fill(found, limit - rows, defaultBatches.bytes);
    rows += found.length;
    bytes += RowBlock.sizeOf(found, !keysOnly);
    yield;
  }

  const count = rows < limit ? rows : yield* countLive(view, span);
  return { rows, bytes, count, more: count > rows };
}

function* oneKey(view: ReadView, request: RangeRequest): Batches<RangeTotals> {
  const key = toBinaryKey(request.key);
  const version = request.keysOnly || request.countOnly ? view.keyAt(key) : view.versionAt(key);
  if (version === undefined || version.version === 0) return { count: 0, more: false };
  if (!request.countOnly && passesFilters(request, version)) yield encode(request, [version]);
  if (version.value.length > defaultBatches.bytes) yield;
  return { count: 1, more: false };
}

function* countOnly(view: ReadView, span: KeySpan): Batches<RangeTotals> {
  return { count: yield* countLive(view, span), more: false };
}

function* inKeyOrder(
  view: ReadView,
  request: RangeRequest,
  span: KeySpan,
  options: BatchOptions,
): Batches<RangeTotals> {
  const limit = limitOf(request);
  const filter = filterOf(request);
  const descending = request.sortOrder === SortOrder.descend;
  const { keysOnly } = request;
  const isCacheable = filter === undefined && !descending && !keysOnly;

  let rows: number;
  if (isCacheable) {
    rows = yield* throughCache(view, request, span, options);
  } else {
    const expectedRows = filter === undefined ? limit : undefined;
    const scan = new MergedScan(view, span, {
      descending,
      keysOnly,
      filter,
      expectedRows,
      bytes: options.bytes,
      reusesValues: true,
    });
    rows = yield* scanRows(scan, limit, options, (found) => encode(request, found));
    if (filter !== undefined) {
      const beyondLimit = yield* gather(scan, 1);
      const count = scan.done ? scan.liveKeys : yield* countLive(view, span);
      return { count, more: beyondLimit.length > 0 };
    }
  }

  // Unlike the point where the scan stopped, the bounds of the span recur, so this count is cached.
  const count = rows < limit ? rows : yield* countLive(view, span);
  return { count, more: count > rows };
}

/** Returns cached rows without copying them, and reads and caches the others. Returns the number of rows. */
function* throughCache(
  view: ReadView,
  request: RangeRequest,
  span: KeySpan,
  options: BatchOptions,
): Batches<number> {
  const { rows: cache, writeRevision } = view.layers;
  const limit = limitOf(request);
  cache.startTracking(writeRevision);

  let rows = 0;
  let { from } = span;
  while (rows < limit) {
    const found = cache.find(from, view);
    const isLast = endsBy(span, found.to);
    const part = { from, to: isLast ? span.to : found.to };

    if (found.block === undefined) {
      rows += yield* scanIntoCache(view, part, limit - rows, options, isLast);
    } else {
      const batch = cachedBatch(found, part, limit - rows);
      if (batch !== undefined) {
        yield batch;
        rows += batch.rows;
      }
      // The cache may have had to undo later changes.
      if (view.revision < view.layers.revision) yield;
    }

    if (isLast) break;
    from = part.to!;
  }
  return rows;
}

/** Whether a span ends at or before `end`. Undefined is the end of the key space. */
function endsBy({ to }: KeySpan, end: BinaryKey | undefined): boolean {
  if (end === undefined) return true;
  return to !== undefined && to <= end;
}

/** Returns up to `rowsMax` rows of a part of a cached block, or undefined if there are none. */
function cachedBatch(cached: CacheHit, { from, to }: KeySpan, rowsMax: number): EncodedRows | undefined {
  const { block } = cached;
  const first = from === cached.from ? 0 : block.rowAt(from);
  const partEnd = to === cached.to ? block.rows : block.rowAt(to!);
  const end = Math.min(partEnd, first + rowsMax);
  return end > first ? { rows: end - first, bytes: block.part(first, end) } : undefined;
}

/**
 * Yields up to `rowsMax` rows of a gap in the cache, and returns their number. Unless the gap `endsRange`,
 * cached rows follow it.
 */
function scanIntoCache(
  view: ReadView,
  gap: KeySpan,
  rowsMax: number,
  options: BatchOptions,
  endsRange: boolean,
): Batches<number> {
  const scan = new MergedScan(view, gap, { expectedRows: rowsMax, bytes: options.bytes, reusesValues: true });
  let { from } = gap;
  let earlierRows = 0;

  return scanRows(scan, rowsMax, options, (versions) => {
    const block = RowBlock.of(versions, true);
    const to = scan.done ? gap.to : `${versions.at(-1)!.key}\0`;

    const hasManyRows = block.rows >= Math.min(cachedRowsMin, options.rows);
    const isLarge = hasManyRows || block.bytes.length >= cachedBytesMin;
    const closesGap = scan.done && !endsRange;
    const completesLongRange = scan.done && earlierRows > 0;
    // The cache would make the scan hold another copy of each bound.
    const hasShortBounds = Math.max(from.length, to?.length ?? 0) <= largeRowBytes;
    const isWorthCaching = hasShortBounds && (isLarge || closesGap || completesLongRange);
    if (isWorthCaching) view.layers.rows.add({ from, to }, block, view.revision);

    earlierRows += block.rows;
    from = to!;
    return block;
  });
}

/**
 * Yields up to `rowsMax` rows of a scan, and returns their number. The last batch that `encodeBatch` gets may
 * be empty.
 */
function* scanRows(
  scan: MergedScan,
  rowsMax: number,
  { rows: batchRows, bytes: batchBytes, meter }: BatchOptions,
  encodeBatch: (found: readonly Version[]) => EncodedRows,
): Batches<number> {
  let rows = 0;
  let keyBytesMax = 0;
  while (!scan.done && rows < rowsMax) {
    const found: Version[] = [];
    const wanted = Math.min(rowsMax - rows, batchRows);
    let bytes = 0;
    do {
      const added = scan.fill(found, wanted, batchBytes - bytes);
      meter?.(added);
      bytes += added;

      // The scan's position is not released with a batch, and a key can be as large as a request.
      const keyBytes = scan.lastKey?.length ?? 0;
      if (keyBytes > Math.max(keyBytesMax, batchBytes)) {
        meter?.(keyCopiesPerScan * (keyBytes - keyBytesMax));
        keyBytesMax = keyBytes;
      }

      // Also before encoding, so that a caller that stops here does not pay for it. Without a meter, a large
      // row counts against no budget until it is sent.
      if (meter !== undefined || added <= largeRowBytes) yield;
    } while (!scan.done && found.length < wanted && bytes < batchBytes);

    const batch = encodeBatch(found);
    meter?.(-bytes);
    rows += batch.rows;
    if (batch.rows > 0) yield batch;
  }
  return rows;
}

/** Returns up to `rowsMax` rows of a scan. */
function* gather(scan: MergedScan, rowsMax: number): Steps<Version[]> {
  const rows: Version[] = [];
  for (;;) {
    scan.fill(rows, rowsMax);
    if (scan.done || rows.length === rowsMax) return rows;
    yield;
  }
}

/** Returns all rows by a revision or by their version. They are read in key order, and may be cached. */
function* inRankOrder(
  view: ReadView,
  request: RangeRequest,
  span: KeySpan,
  options: BatchOptions,
): Batches<RangeTotals> {
  const { meter, heldBytesMax = Number.POSITIVE_INFINITY } = options;
  const read = inKeyOrder(view, { ...request, sortOrder: SortOrder.none }, span, {
    ...defaultBatches,
    meter,
  });
  const ranked = new RankedRows(request.sortTarget);
  let heldBytes = 0;

  for (;;) {
    const { done, value } = read.next();
    if (done) {
      yield* ranked.sorted(request.sortOrder === SortOrder.descend, options);
      return value;
    }

    if (value !== undefined) {
      const addedBytes = value.bytes.length + value.rows * rowOverheadBytes;
      meter?.(addedBytes);
      heldBytes += addedBytes;
      if (heldBytes > heldBytesMax) throw rangeTooLarge(heldBytesMax);
      ranked.add(value);
    }
    yield;
  }
}

/**
 * Handles a sort by value, and the other sort targets with a limit. With a limit but no sort order, the rows
 * are truncated before they are sorted: etcd reads them as if the order were the default, and then sorts them
 * anyway.
 */
function* inOtherOrder(
  view: ReadView,
  request: RangeRequest,
  span: KeySpan,
  options: BatchOptions,
): Batches<RangeTotals> {
  const limit = limitOf(request);
  const filter = filterOf(request);
  const isLimitFirst = request.sortOrder === SortOrder.none && filter === undefined;
  const expectedRows = isLimitFirst ? limit + 1 : Number.POSITIVE_INFINITY;

  const byValue = request.sortTarget === SortTarget.value;
  // With a limit, most rows are dropped after the sort, so values are read only for the rows that remain.
  const defersValues = request.limit > 0 && !request.keysOnly && !byValue && !isLimitFirst;
  const keysOnly = defersValues || (request.keysOnly && !byValue);

  const scan = new MergedScan(view, span, { keysOnly, filter, expectedRows });
  const { rows, more } = yield* firstInOrder(scan, request, expectedRows, options);
  const count = scan.done ? scan.liveKeys : yield* countLive(view, span);

  yield* inBatches(view, request, rows, options, defersValues);
  return { count, more };
}

/**
 * Reads up to `rowsMax` rows of a scan, and returns the first `request.limit` in the order of the request.
 * Whenever it holds twice as many, it sorts them and drops the rest. Ties stay in key order, because the sort
 * is stable and later rows have higher keys.
 */
function* firstInOrder(
  scan: MergedScan,
  request: RangeRequest,
  rowsMax: number,
  { meter, heldBytesMax = Number.POSITIVE_INFINITY }: BatchOptions,
): Steps<{ readonly rows: Version[]; readonly more: boolean }> {
  const limit = limitOf(request);
  const byValue = request.sortTarget === SortTarget.value;
  const order = rowOrder(request.sortTarget, request.sortOrder === SortOrder.descend);
  let rows: Version[] = [];
  let heldBytes = 0;
  let droppedRows = 0;

  for (;;) {
    const addedBytes = scan.fill(rows, rowsMax - droppedRows, defaultBatches.bytes);
    meter?.(addedBytes);
    heldBytes += addedBytes;
    if (heldBytes > heldBytesMax) throw rangeTooLarge(heldBytesMax);

    const isLast = scan.done || rows.length + droppedRows === rowsMax;
    if (isLast || rows.length >= 2 * limit) {
      rows = yield* sortInSteps(rows, order, byValue ? rowsPerValueSortStep(rows) : itemsPerStepMax);

      // The mean size is close enough for the meter, and saves measuring each row.
      const excessRows = Math.max(0, rows.length - limit);
      const excessBytes = excessRows === 0 ? 0 : Math.floor((heldBytes * excessRows) / rows.length);
      meter?.(-excessBytes);
      heldBytes -= excessBytes;
      rows.length -= excessRows;
      droppedRows += excessRows;
    }

    if (isLast) return { rows, more: droppedRows > 0 };
    yield;
  }
}

/**
 * Encodes sorted rows, and empties `rows` meanwhile so that no value is held twice. If they are
 * `withoutValues`, it reads each of them again.
 */
function* inBatches(
  view: ReadView,
  request: RangeRequest,
  rows: Version[],
  options: BatchOptions,
  withoutValues: boolean,
): Batches<void> {
  let batch: Version[] = [];
  let bytes = 0;
  rows.reverse();
  while (rows.length > 0) {
    const { slowReads } = view.layers;
    const sorted = rows.pop()!;
    const row = withoutValues ? view.versionAt(sorted.key)! : sorted;
    const valueBytes = request.keysOnly ? 0 : row.value.length;
    bytes += row.key.length + valueBytes + rowOverheadBytes;
    batch.push(row);

    const wasSlow = view.layers.slowReads !== slowReads;
    if (wasSlow || batch.length % sortedRowsPerStep === 0) yield;

    const isLast = rows.length === 0;
    const isFull = batch.length >= options.rows || bytes >= options.bytes;
    if (!isLast && !isFull) continue;

    yield encode(request, batch);
    if (!isLast) yield;
    batch = [];
    bytes = 0;
  }
}

/** A comparison may read both values to their ends, so a step sorts about 4 MiB of them. */
function rowsPerValueSortStep(rows: readonly Version[]): number {
  const longest = rows.reduce((bytes, { value }) => Math.max(bytes, value.length), 1);
  return Math.min(itemsPerStepMax, Math.ceil((4 * 1024 * 1024) / longest));
}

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
function rowOrder(target: number, descending: boolean): Compare<Version> {
  const compare = ascending[target];
  if (compare === undefined) throw new Error(`mvcc: unknown sort target ${target}`);
  return descending ? (a, b) => compare(b, a) : compare;
}
