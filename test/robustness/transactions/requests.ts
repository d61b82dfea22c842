/** Maps list-append transactions to etcd requests. A key stores its list as space-separated numbers. */
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import * as rpc from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import type { KeyValue } from "../../../src/codec/gen/mvccpb/kv_pb.ts";
import { bytesOf, textOf } from "../../framework/test-client.ts";
import type { MicroOp } from "./history.ts";

/** The state of a key at the time of a read. */
export interface KeyState {
  readonly list: readonly number[];
  /** 0 if the key did not exist. */
  readonly modRevision: bigint;
}

const nameOf = (key: number): Uint8Array => bytesOf(`list/${key}`);

function stateOf(kvs: readonly KeyValue[]): KeyState {
  const kv = kvs[0];
  if (kv === undefined) return { list: [], modRevision: 0n };
  return { list: textOf(kv.value).split(" ").map(Number), modRevision: kv.modRevision };
}

/** `isSerializable` lets the member respond from its local state, which may be stale. */
export function readRequest(key: number, isSerializable: boolean): Uint8Array {
  const message = { key: nameOf(key), serializable: isSerializable };
  return toBinary(rpc.RangeRequestSchema, create(rpc.RangeRequestSchema, message));
}

export function decodeRead(bytes: Uint8Array): KeyState {
  return stateOf(fromBinary(rpc.RangeResponseSchema, bytes).kvs);
}

/**
 * Builds a Txn that performs `ops` if the keys to append to still match `states`. Otherwise the Txn changes
 * nothing and returns their current states.
 */
export function txnRequest(ops: readonly MicroOp[], states: ReadonlyMap<number, KeyState>): Uint8Array {
  const range = (key: number) => ({ case: "requestRange", value: { key: nameOf(key) } }) as const;
  const put = (key: number, value: number) => {
    const list = [...states.get(key)!.list, value].join(" ");
    return { case: "requestPut", value: { key: nameOf(key), value: bytesOf(list) } } as const;
  };
  const message = create(rpc.TxnRequestSchema, {
    compare: [...states].map(([key, { modRevision }]) => ({
      key: nameOf(key),
      result: rpc.Compare_CompareResult.EQUAL,
      target: rpc.Compare_CompareTarget.MOD,
      targetUnion: { case: "modRevision" as const, value: modRevision },
    })),
    success: ops.map((op) => ({ request: op[0] === "append" ? put(op[1], op[2]) : range(op[1]) })),
    failure: [...states.keys()].map((key) => ({ request: range(key) })),
  });
  return toBinary(rpc.TxnRequestSchema, message);
}

/** The results of a committed transaction, or the keys' current states if its compares failed. */
export type TxnResult =
  | { readonly isCommitted: true; readonly value: readonly MicroOp[] }
  | { readonly isCommitted: false; readonly states: ReadonlyMap<number, KeyState> };

export function decodeTxn(
  ops: readonly MicroOp[],
  states: ReadonlyMap<number, KeyState>,
  bytes: Uint8Array,
): TxnResult {
  const { succeeded, responses } = fromBinary(rpc.TxnResponseSchema, bytes);
  const stateAt = (at: number): KeyState => {
    const response = responses[at]?.response;
    if (response?.case !== "responseRange")
      throw new Error(`response ${at} of the transaction is not a range response`);
    return stateOf(response.value.kvs);
  };
  if (!succeeded)
    return { isCommitted: false, states: new Map([...states.keys()].map((key, at) => [key, stateAt(at)])) };
  const value = ops.map((op, at): MicroOp => (op[0] === "append" ? op : ["r", op[1], stateAt(at).list]));
  return { isCommitted: true, value };
}
