/** Applies a DeleteRange within the transaction in progress. */

import { PrevKvCollector } from "../../../codec/delete-range.ts";
import type { DeleteRangeRequest, DeleteRangeResponse } from "../../../codec/kv.ts";
import { toBinaryKey } from "../../../lib/binary-key.ts";
import { noLease } from "../../../lib/ids.ts";
import type { Steps } from "../../../lib/steps.ts";
import type { Version } from "../../../storage/backend/backend.ts";
import type { Layers } from "../overlay/layers.ts";
import { toKeyValue } from "../overlay/memtable.ts";
import { keysPerStep, MergedScan } from "../read/merged-scan.ts";
import { isEmpty, ReadView, spanOf } from "../read/read-view.ts";
import { KeyRemover } from "./key-remover.ts";
import type { PrevKvLimit } from "./prev-kv-limit.ts";

/** One step reads previous values of about this size. */
const stepBytes = 512 * 1024;

/** Deletes the live keys of the span in key order, including keys put earlier in the same transaction. */
export function* writeDeleteRange(
  layers: Layers,
  request: DeleteRangeRequest,
  limit: PrevKvLimit,
): Steps<DeleteRangeResponse> {
  const key = toBinaryKey(request.key);
  if (request.rangeEnd.length === 0) return deleteOne(layers, key, request);

  const span = spanOf(key, toBinaryKey(request.rangeEnd));
  if (isEmpty(span)) return { deleted: 0, prevKvs: [] };

  const view = new ReadView(layers, layers.writeRevision);
  const scan = new MergedScan(view, span, { keysOnly: !request.prevKv });
  const prevKvs = new PrevKvCollector();
  const remover = new KeyRemover(layers, noLease);

  for (;;) {
    const rows: Version[] = [];
    scan.fill(rows, keysPerStep, stepBytes);
    for (const row of rows) {
      layers.reportMove(row.key, row.lease, noLease);
      remover.remove(row.key);
    }
    if (request.prevKv) yield* limit.collect(request, prevKvs, rows);
    if (scan.done) break;
    yield;
  }

  remover.end();
  return prevKvs.toResponse(remover.count);
}

function deleteOne(layers: Layers, key: string, request: DeleteRangeRequest): DeleteRangeResponse {
  const previous = request.prevKv ? layers.latestWritten(key) : undefined;
  const latest = request.prevKv ? previous : layers.metadataWritten(key);
  if (latest === undefined || latest.version === 0) return { deleted: 0, prevKvs: [] };

  layers.reportMove(key, latest.lease, noLease);
  layers.remove(key, request.key);
  return { deleted: 1, prevKvs: previous ? [toKeyValue(previous, request.key)] : [] };
}
