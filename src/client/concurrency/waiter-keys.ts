/**
 * The key layout that clientv3 uses for locks and elections: `NAME/LEASE`, with the lease ID in hexadecimal.
 * The key with the lowest create revision under a name is the lock holder or leader.
 */

import type { Compare, RangeRequest } from "../../codec/gen/plain.ts";
import {
  Compare_CompareResult,
  Compare_CompareTarget,
  RangeRequest_SortOrder,
  RangeRequest_SortTarget,
} from "../../codec/gen/services.ts";
import type { PlainInit } from "../../codec/services.ts";
import { concatBytes, prefixEnd } from "../../lib/bytes.ts";
import { toBytes } from "../text.ts";

/** The common prefix of all waiter keys under `name`. */
export const prefixOf = (name: Uint8Array): Uint8Array => concatBytes([name, toBytes("/")]);
export const keyOf = (prefix: Uint8Array, lease: bigint): Uint8Array =>
  concatBytes([prefix, toBytes(lease.toString(16))]);

/** A range request for the oldest waiter key. */
export const oldest = (prefix: Uint8Array): PlainInit<RangeRequest> =>
  byCreation(prefix, RangeRequest_SortOrder.ASCEND, 0n);

/** A range request for the last waiter key created before `createRevision`. */
export const before = (prefix: Uint8Array, createRevision: bigint): PlainInit<RangeRequest> =>
  byCreation(prefix, RangeRequest_SortOrder.DESCEND, createRevision - 1n);

function byCreation(
  prefix: Uint8Array,
  order: RangeRequest_SortOrder,
  maxCreateRevision: bigint,
): PlainInit<RangeRequest> {
  return {
    key: prefix,
    range_end: prefixEnd(prefix),
    limit: 1n,
    sort_order: order,
    sort_target: RangeRequest_SortTarget.CREATE,
    max_create_revision: maxCreateRevision,
  };
}

/** A comparison that holds if `key` was created at `revision`, or, for revision 0, if it does not exist. */
export const createdAt = (key: Uint8Array, revision: bigint): PlainInit<Compare> => ({
  key,
  result: Compare_CompareResult.EQUAL,
  target: Compare_CompareTarget.CREATE,
  create_revision: revision,
});
