/**
 * Transactions that add a waiter to a queue and remove it. The key layout is that of etcd's `concurrency`
 * package, whose users may share the queue.
 */
import { createdAt, keyOf, oldest, prefixOf } from "../../../client/concurrency/waiter-keys.ts";
import type { KeyValue, RequestOp, ResponseHeader, ResponseOp } from "../../../codec/gen/plain.ts";
import { Compare_CompareResult, Compare_CompareTarget } from "../../../codec/gen/services.ts";
import type { PlainInit } from "../../../codec/services.ts";
import type { InternalClient } from "./internal-client.ts";

export interface Waiter {
  readonly prefix: Uint8Array;
  readonly key: Uint8Array;
  readonly lease: bigint;
  /** Determines the queue position, and distinguishes the key from a recreated one. */
  readonly createRevision: bigint;
  /**
   * Every call that enqueues rewrites the key, so that an earlier call cannot remove the waiter of a later
   * one.
   */
  readonly modRevision: bigint;
  /** Whether this call created the key. */
  readonly isNew: boolean;
  /** Whether the waiter is at the head of the queue. */
  readonly isFirst: boolean;
  /** Header of the enqueuing transaction. */
  readonly header: ResponseHeader;
}

export const read = (key: Uint8Array): PlainInit<RequestOp> => ({ request_range: { key } });

/** Returns the first key of a range response, or undefined if it is empty. */
export const firstOf = (response: ResponseOp | undefined): KeyValue | undefined =>
  response?.response_range?.kvs[0];

/** Creates or rewrites the waiter's key. Without `value`, an existing key keeps its value. */
export async function enqueueWaiter(
  client: InternalClient,
  request: { readonly name: Uint8Array; readonly lease: bigint; readonly value: Uint8Array | undefined },
): Promise<Waiter> {
  const { name, lease, value } = request;
  const prefix = prefixOf(name);
  const key = keyOf(prefix, lease);
  const head = { request_range: oldest(prefix) };
  const success = [{ request_put: { key, lease, value } }, read(key), head];
  const keepValue = [{ request_put: { key, lease, ignore_value: true } }, read(key), head];
  // The value appears only once in the request, so that it can be as large as in etcd.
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

/** Deletes the waiter's key, unless it is already gone or a later call has rewritten it. */
export async function removeWaiter(client: InternalClient, { key, modRevision }: Waiter): Promise<void> {
  const { EQUAL: result } = Compare_CompareResult;
  await client.txn({
    compare: [{ key, result, target: Compare_CompareTarget.MOD, mod_revision: modRevision }],
    success: [{ request_delete_range: { key } }],
  });
}
