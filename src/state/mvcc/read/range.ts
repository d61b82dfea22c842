/**
 * Evaluates a Range with all its options against one view. The stages run in etcd's order: read the span at
 * the revision, filter, sort, limit. `count` is the number of keys in the span, regardless of filters and
 * limit.
 */

import { errors } from "../../../codec/errors/table.ts";
import { type KeyValue, type RangeRequest, SortOrder, SortTarget } from "../../../codec/kv.ts";
import { toBinaryKey } from "../../../lib/binary-key.ts";
import { compareBytes, noBytes } from "../../../lib/bytes.ts";
import { type LeaseId, noLease, type Revision } from "../../../lib/ids.ts";
import { type Compare, itemsPerStepMax, sortInSteps } from "../../../lib/sort-in-steps.ts";
import type { Steps } from "../../../lib/steps.ts";
import type { KeySpan, Version } from "../../../storage/backend/backend.ts";
import { keyBytesOf } from "../overlay/memtable.ts";
import { countLive } from "./count.ts";
import { MergedScan } from "./merged-scan.ts";
import { isEmpty, type ReadView, spanOf } from "./read-view.ts";

/** Receives the size in bytes of rows as they are read and retained. A negative size releases rows. */
export type Meter = (bytes: number) => void;

/** Approximate memory used by a row in addition to its key and value. */
const rowOverheadBytes = 32;

export interface RangeRows {
  readonly rows: readonly Version[];
  readonly count: number;
  readonly more: boolean;
}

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

export function isSingleKey(request: RangeRequest): boolean {
  return request.rangeEnd.length === 0;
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

export function passesFilters(request: RangeRequest, row: Version): boolean {
  if (request.maxModRevision !== 0 && row.modRevision > request.maxModRevision) return false;
  if (request.minModRevision !== 0 && row.modRevision < request.minModRevision) return false;
  if (request.maxCreateRevision !== 0 && row.createRevision > request.maxCreateRevision) return false;
  return request.minCreateRevision === 0 || row.createRevision >= request.minCreateRevision;
}

/**
 * Converts a row to the KeyValue that the client receives. etcd 3.7 serves keys_only from its index, which
 * has no leases, so the lease is omitted. The exception is a sort by value, for which etcd reads the rows.
 */
export function toRangeKeyValue(request: RangeRequest, row: Version): KeyValue {
  const key = keyBytesOf(row);
  const { keysOnly } = request;
  const lease: LeaseId = keysOnly && request.sortTarget !== SortTarget.value ? noLease : row.lease;
  return {
    key,
    createRevision: row.createRevision,
    modRevision: row.modRevision,
    version: row.version,
    value: keysOnly ? noBytes : row.value,
    lease,
  };
}

/** Converts all rows, in steps. */
export function* toKeyValues(request: RangeRequest, rows: readonly Version[]): Steps<KeyValue[]> {
  const kvs: KeyValue[] = [];
  for (const row of rows) {
    kvs.push(toRangeKeyValue(request, row));
    if (kvs.length % 1024 === 0) yield;
  }
  return kvs;
}

export function spanOfRequest(request: RangeRequest): KeySpan {
  return spanOf(toBinaryKey(request.key), toBinaryKey(request.rangeEnd));
}

/** The memory that a row takes in a response that is held as objects: its key, its value, and 256 bytes of overhead. */
export function heldBytesOf(request: RangeRequest, { key, value }: Pick<Version, "key" | "value">): number {
  return key.length + (request.keysOnly ? 0 : value.length) + 256;
}

/**
 * Returns the rows and totals of a request at `view`, whose revision was chosen with `readRevision`. A read
 * in key order stops early once its rows, as measured by `heldBytesOf`, exceed `bytesMax`; the caller must
 * check for that.
 */
export function* rangeRows(
  view: ReadView,
  request: RangeRequest,
  meter?: Meter,
  bytesMax = Number.POSITIVE_INFINITY,
): Steps<RangeRows> {
  if (isSingleKey(request)) return oneKey(view, request);
  const span = spanOfRequest(request);
  if (request.countOnly) return { rows: [], count: yield* countLive(view, span), more: false };
  if (isEmpty(span)) return { rows: [], count: 0, more: false };
  if (isKeyOrdered(request)) return yield* inKeyOrder(view, request, span, meter, bytesMax);
  return yield* inOtherOrder(view, request, span, meter);
}

/** Like `rangeRows` for a single key, which needs no steps. */
export function oneKey(view: ReadView, request: RangeRequest): RangeRows {
  const key = toBinaryKey(request.key);
  const version = request.keysOnly || request.countOnly ? view.keyAt(key) : view.versionAt(key);
  if (version === undefined || version.version === 0) return { rows: [], count: 0, more: false };
  const wanted = !request.countOnly && passesFilters(request, version);
  return { rows: wanted ? [version] : [], count: 1, more: false };
}

/** Reads up to one row beyond the limit to determine `more`. */
function* inKeyOrder(
  view: ReadView,
  request: RangeRequest,
  span: KeySpan,
  meter: Meter | undefined,
  bytesMax: number,
): Steps<RangeRows> {
  const wanted = request.limit > 0 ? request.limit + 1 : Number.POSITIVE_INFINITY;
  const collector = new Collector(view, span, request, {
    descending: request.sortOrder === SortOrder.descend,
    keysOnly: request.keysOnly,
    meter,
    ...expectedRows(request),
  });
  yield* collector.collect(wanted, bytesMax);
  const count = yield* collector.countAll();
  return applyLimit(request, collector.rows, count);
}

/**
 * Handles sort targets other than the key. With a limit but no sort order, the rows are truncated before they
 * are sorted: etcd reads them as if the order were the default, and then sorts them anyway.
 */
function* inOtherOrder(
  view: ReadView,
  request: RangeRequest,
  span: KeySpan,
  meter: Meter | undefined,
): Steps<RangeRows> {
  const limitBeforeSort =
    request.sortOrder === SortOrder.none && request.limit > 0 && !hasRevisionFilters(request);
  const byValue = request.sortTarget === SortTarget.value;
  // With a limit, most rows are dropped after the sort, so values are read only for the rows that remain.
  const defersValues = request.limit > 0 && !request.keysOnly && !byValue && !limitBeforeSort;
  const collector = new Collector(view, span, request, {
    descending: false,
    keysOnly: defersValues || (request.keysOnly && !byValue),
    meter,
    ...(limitBeforeSort ? expectedRows(request) : {}),
  });
  yield* collector.collect(limitBeforeSort ? request.limit + 1 : Number.POSITIVE_INFINITY);
  const count = yield* collector.countAll();
  const order = rowOrder(request.sortTarget, request.sortOrder === SortOrder.descend);
  const rowsPerStep = byValue ? rowsPerValueSortStep(collector.rows) : itemsPerStepMax;
  const result = applyLimit(request, yield* sortInSteps(collector.rows, order, rowsPerStep), count);
  if (!defersValues) return result;
  const rows: Version[] = [];
  for (const row of result.rows) {
    const withValue = view.versionAt(row.key) ?? row;
    meter?.(withValue.value.length);
    rows.push(withValue);
    if (rows.length % 64 === 0) yield;
  }
  return { ...result, rows };
}

/** A comparison may read both values to their ends, so a step sorts about 4 MiB of them. */
function rowsPerValueSortStep(rows: readonly Version[]): number {
  const longest = rows.reduce((bytes, { value }) => Math.max(bytes, value.length), 1);
  return Math.min(itemsPerStepMax, Math.ceil((4 * 1024 * 1024) / longest));
}

function applyLimit(request: RangeRequest, rows: Version[], count: number): RangeRows {
  const more = request.limit > 0 && rows.length > request.limit;
  if (more) rows.length = request.limit;
  return { rows, count, more };
}

/** Returns the number of rows that a read in key order will need, if known. */
export function expectedRows(request: RangeRequest): { readonly expectedRows?: number } {
  return request.limit > 0 && !hasRevisionFilters(request) ? { expectedRows: request.limit + 1 } : {};
}

/** Returns the approximate memory used by `rows`, in bytes. */
export function sizeOfRows(rows: readonly Version[]): number {
  let bytes = 0;
  for (const { key, value } of rows) bytes += key.length + value.length + rowOverheadBytes;
  return bytes;
}

/** Scans a span and keeps the rows that pass the filters. */
export class Collector {
  rows: Version[] = [];
  readonly #view: ReadView;
  readonly #span: KeySpan;
  readonly #request: RangeRequest;
  readonly #filters: boolean;
  readonly #scan: MergedScan;
  readonly #meter: Meter | undefined;
  /** The number of rows scanned, including those that were filtered out. */
  #scanned = 0;

  constructor(
    view: ReadView,
    span: KeySpan,
    request: RangeRequest,
    options: {
      readonly descending: boolean;
      readonly keysOnly: boolean;
      readonly expectedRows?: number;
      readonly meter?: Meter | undefined;
    },
  ) {
    this.#meter = options.meter;
    this.#view = view;
    this.#span = span;
    this.#request = request;
    this.#filters = hasRevisionFilters(request);
    this.#scan = new MergedScan(view, span, options);
  }

  get done(): boolean {
    return this.#scan.done;
  }

  /** Adds rows until there are `wanted` or one step's worth of work is done. */
  step(wanted: number): void {
    const found: Version[] = [];
    this.#scan.fill(found, wanted - this.rows.length);
    const request = this.#request;
    for (const row of found) {
      if (!this.#filters || passesFilters(request, row)) this.rows.push(row);
    }
    if (this.#meter) this.#meter(sizeOfRows(found));
    this.#scanned += found.length;
  }

  *collect(wanted: number, bytesMax = Number.POSITIVE_INFINITY): Steps<void> {
    let bytes = 0;
    for (let counted = 0; ; ) {
      this.step(wanted);
      if (this.#scan.done || this.rows.length >= wanted) return;
      while (counted < this.rows.length) bytes += heldBytesOf(this.#request, this.rows[counted++]!);
      if (bytes > bytesMax) return;
      yield;
    }
  }

  /** Counts all keys of the span. Unlike the point where the scan stopped, its bounds recur, so the count is cached. */
  *countAll(): Steps<number> {
    return this.#scan.done ? this.#scanned : yield* countLive(this.#view, this.#span);
  }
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
