/**
 * Returns a range in batches as it is read, for RangeStream and for responses that are too large for one
 * array.
 */
import type { KeyValue, RangeRequest } from "../../../codec/kv.ts";
import { SortOrder } from "../../../codec/kv.ts";
import {
  Collector,
  expectedRows,
  isKeyOrdered,
  isSingleKey,
  type Meter,
  rangeRows,
  spanOfRequest,
  toRangeKeyValue,
} from "./range.ts";
import type { ReadView } from "./read-view.ts";
import { isEmpty } from "./read-view.ts";

export interface BatchLimits {
  readonly rows: number;
  readonly bytes: number;
}

export interface RangeTotals {
  readonly count: number;
  readonly more: boolean;
}

/** Yields a batch, or undefined for a pause. Returns the totals. */
export type Batches = Generator<KeyValue[] | undefined, RangeTotals, undefined>;

/** Approximate size of a key-value pair in a message, excluding key and value. */
const kvOverheadBytes = 32;

/** Reads a range in batches. `meter` receives the size of rows that must be buffered for sorting. */
export function* rangeInBatches(
  view: ReadView,
  request: RangeRequest,
  limits: BatchLimits,
  meter?: Meter,
): Batches {
  const streams = isKeyOrdered(request) && !request.countOnly && !isSingleKey(request);
  if (streams && !isEmpty(spanOfRequest(request))) return yield* streamBatches(view, request, limits);
  const found = yield* rangeRows(view, request, meter);
  const batch = new Batch(limits);
  for (const row of found.rows) {
    if (batch.add(toRangeKeyValue(request, row))) yield batch.take();
  }
  if (batch.size > 0) yield batch.take();
  return { count: found.count, more: found.more };
}

function* streamBatches(view: ReadView, request: RangeRequest, limits: BatchLimits): Batches {
  const collector = new Collector(view, spanOfRequest(request), request, {
    descending: request.sortOrder === SortOrder.descend,
    keysOnly: request.keysOnly,
    ...expectedRows(request),
  });
  let remaining = request.limit > 0 ? request.limit : Number.POSITIVE_INFINITY;
  let more = false;
  const batch = new Batch(limits);
  while (!collector.done && !more) {
    // Read one row beyond the limit to determine `more`.
    collector.step(remaining + 1);
    for (const row of collector.rows) {
      if (remaining === 0) {
        more = true;
        break;
      }
      remaining--;
      if (batch.add(toRangeKeyValue(request, row))) yield batch.take();
    }
    collector.rows = [];
    yield undefined;
  }
  if (batch.size > 0) yield batch.take();
  return { count: yield* collector.countAll(), more };
}

/** Buffers key-value pairs until one of the limits is reached. */
class Batch {
  readonly #limits: BatchLimits;
  #kvs: KeyValue[] = [];
  #bytes = 0;

  constructor(limits: BatchLimits) {
    this.#limits = limits;
  }

  get size(): number {
    return this.#kvs.length;
  }

  /** Returns true if the batch is now full. */
  add(kv: KeyValue): boolean {
    this.#kvs.push(kv);
    this.#bytes += kv.key.length + kv.value.length + kvOverheadBytes;
    return this.#kvs.length >= this.#limits.rows || this.#bytes >= this.#limits.bytes;
  }

  take(): KeyValue[] {
    const kvs = this.#kvs;
    this.#kvs = [];
    this.#bytes = 0;
    return kvs;
  }
}
