/**
 * etcd 3.7.5 omits the lease from a keys-only range, which is a regression. The comparison with 3.7 therefore
 * leaves that field out, and a second comparison, with etcd 3.6, covers it.
 */
import { type DescMessage, fromBinary, type MessageShape, toBinary } from "@bufbuild/protobuf";
import * as rpc from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import type { KeyValue } from "../../../src/codec/gen/mvccpb/kv_pb.ts";
import type { Outcome } from "./compared-servers.ts";
import type { Call } from "./requests.ts";

/**
 * Returns `outcome` without the leases that etcd 3.7.5 omits. A response that has none of them keeps its
 * bytes.
 */
export function withoutKeysOnlyLeases({ path, messages: [message] }: Call, outcome: Outcome): Outcome {
  if (message === undefined || outcome.code !== 0) return outcome;

  if (path.endsWith("KV/Txn")) {
    const request = fromBinary(rpc.TxnRequestSchema, message);
    return clearLeases(outcome, rpc.TxnResponseSchema, (response) => affectedTxnRows(request, response));
  }
  if (path.endsWith("KV/Range")) {
    const request = fromBinary(rpc.RangeRequestSchema, message);
    return clearLeases(outcome, rpc.RangeResponseSchema, (response) => affectedRows(request, response));
  }
  if (path.endsWith("KV/RangeStream")) {
    const request = fromBinary(rpc.RangeRequestSchema, message);
    return clearLeases(outcome, rpc.RangeStreamResponseSchema, (chunk) =>
      affectedRows(request, chunk.rangeResponse),
    );
  }
  return outcome;
}

function clearLeases<Schema extends DescMessage>(
  outcome: Outcome,
  schema: Schema,
  rowsOf: (response: MessageShape<Schema>) => KeyValue[],
): Outcome {
  const responses = outcome.responses.map((bytes) => {
    const response = fromBinary(schema, bytes);
    const leased = rowsOf(response).filter(({ lease }) => lease !== 0n);
    for (const row of leased) row.lease = 0n;
    return leased.length === 0 ? bytes : toBinary(schema, response);
  });
  return { ...outcome, responses };
}

/**
 * etcd 3.7.5 serves these rows from its index, which has no leases. To sort by value, it reads the database
 * instead.
 */
function affectedRows(request: rpc.RangeRequest, response: rpc.RangeResponse | undefined): KeyValue[] {
  const usesIndex = request.keysOnly && request.sortTarget !== rpc.RangeRequest_SortTarget.VALUE;
  return usesIndex && response !== undefined ? response.kvs : [];
}

function affectedTxnRows(txn: rpc.TxnRequest, { succeeded, responses }: rpc.TxnResponse): KeyValue[] {
  const branch = succeeded ? txn.success : txn.failure;
  return branch.flatMap(({ request }, at) => {
    const response = responses[at]?.response;
    if (request.case === "requestRange" && response?.case === "responseRange")
      return affectedRows(request.value, response.value);
    if (request.case === "requestTxn" && response?.case === "responseTxn")
      return affectedTxnRows(request.value, response.value);
    return [];
  });
}
