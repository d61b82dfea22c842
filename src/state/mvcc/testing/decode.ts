/** Turns the store's encoded ranges into objects, with the protobuf library. */
import assert from "node:assert/strict";
import { fromBinary } from "@bufbuild/protobuf";
import { RangeResponseSchema, TxnResponseSchema } from "../../../codec/gen/etcdserverpb/rpc_pb.ts";
import type { EncodedRange, RangeRequest, RangeResponse, TxnResponse } from "../../../codec/kv.ts";
import { plainKeyValue, plainTxnResponse } from "../../../codec/testing/plain.ts";
import { encodeTxnResponse } from "../../../codec/txn-response.ts";
import { noBytes } from "../../../lib/bytes.ts";
import type { Revision } from "../../../lib/ids.ts";
import type { Steps } from "../../../lib/steps.ts";
import type { MvccStore } from "../store.ts";

function decodeRange({ batches, rows, bytes, count, more }: EncodedRange): RangeResponse {
  const joined = new Uint8Array(Buffer.concat(batches));
  const { kvs } = fromBinary(RangeResponseSchema, joined);
  assert.deepEqual([rows, bytes], [kvs.length, joined.length]);
  return { kvs: kvs.map(plainKeyValue), count, more };
}

export function* decodedRange(
  store: Pick<MvccStore, "range">,
  request: RangeRequest,
): Steps<RangeResponse & { revision: Revision }> {
  const range = yield* store.range(request);
  return { ...decodeRange(range), revision: range.revision };
}

export function decodeTxn(response: TxnResponse): TxnResponse<RangeResponse> {
  if (response.encoded !== undefined) {
    const message = encodeTxnResponse(
      { prefix: noBytes, revision: response.revision, raftTerm: 0 },
      response,
    );
    return decodeTxn(plainTxnResponse(fromBinary(TxnResponseSchema, message)));
  }

  const responses = response.responses.map((op) => {
    if (op.kind === "txn") return { ...op, txn: decodeTxn(op.txn) };
    return op.kind === "range" ? { ...op, range: decodeRange(op.range) } : op;
  });
  return { ...response, responses };
}

export function* decodedTxn(steps: Steps<TxnResponse>): Steps<TxnResponse<RangeResponse>> {
  return decodeTxn(yield* steps);
}
