/** Takes and leaves a place in a queue (client/concurrency/place.ts), whose holder may be a user of etcd's client library. */
import { createdAt, keyOf, oldest, prefixOf } from "../../client/concurrency/place.ts";
import type { PlainInit } from "../../codec/plain-init.ts";
import type { RequestOp, ResponseHeader, ResponseOp } from "../../gen/plain/etcdserverpb/rpc.ts";
import type { KeyValue } from "../../gen/plain/mvccpb/kv.ts";
import { Compare_CompareResult, Compare_CompareTarget } from "../../gen/tables/etcdserverpb/rpc.ts";
import type { OwnClient } from "./own-client.ts";

export interface Place {
  readonly prefix: Uint8Array;
  readonly key: Uint8Array;
  readonly lease: bigint;
  /** What says how old it is, and that it still is the same one. */
  readonly createRevision: bigint;
  /** Written anew by each call that takes the place, so that none gives up the place of a later one. */
  readonly modRevision: bigint;
  /** It was not there before. */
  readonly isNew: boolean;
  /** Nobody was there before. */
  readonly isFirst: boolean;
  /** Of the transaction that took it. */
  readonly header: ResponseHeader;
}

export const read = (key: Uint8Array): PlainInit<RequestOp> => ({ request_range: { key } });

/** The first key of the answer to a range; undefined if there is none. */
export const firstOf = (response: ResponseOp | undefined): KeyValue | undefined =>
  response?.response_range?.kvs[0];

/** Without `value` the place keeps the one that it has. */
export async function takePlace(
  client: OwnClient,
  asked: { readonly name: Uint8Array; readonly lease: bigint; readonly value: Uint8Array | undefined },
): Promise<Place> {
  const { name, lease, value } = asked;
  const prefix = prefixOf(name);
  const key = keyOf(prefix, lease);
  const head = { request_range: oldest(prefix) };
  const success = [{ request_put: { key, lease, value } }, read(key), head];
  const keepValue = [{ request_put: { key, lease, ignore_value: true } }, read(key), head];
  // A value occurs only once in the request, so that it can be as large as in etcd.
  const { responses, header } = await client.txn(
    value === undefined ? { compare: [createdAt(key, 0n)], success, failure: keepValue } : { success },
  );
  const { create_revision: createRevision, mod_revision: modRevision } = firstOf(responses[1])!;
  const isFirst = firstOf(responses[2])?.create_revision === createRevision;
  return {
    prefix,
    key,
    lease,
    createRevision,
    modRevision,
    isNew: createRevision === modRevision,
    isFirst,
    header: header!,
  };
}

/** Does nothing if the place is gone, or a later call has it. */
export async function leavePlace(client: OwnClient, { key, modRevision }: Place): Promise<void> {
  const { EQUAL: result } = Compare_CompareResult;
  await client.txn({
    compare: [{ key, result, target: Compare_CompareTarget.MOD, mod_revision: modRevision }],
    success: [{ request_delete_range: { key } }],
  });
}
