import { errors } from "../../../codec/errors/table.ts";
import type { PutRequest, PutResponse } from "../../../codec/kv.ts";
import { decodePutRequest } from "../../../codec/put.ts";
import { noLease } from "../../../lib/ids.ts";
import { checkPut } from "../../auth/permission.ts";
import { withoutPrevKv } from "../../mvcc/write/apply-put.ts";
import { authorizeLeaseKeys } from "../authorize.ts";
import { fieldsText } from "../describe.ts";
import type { OperationCounts } from "../operation-counts.ts";
import type { RequestKind } from "../request-kind.ts";

export const put: RequestKind<PutRequest, PutResponse> = {
  field: 4,
  name: "put",
  decode: decodePutRequest,
  touchesData: true,
  audit: { listChanges: (changes, { key }) => changes.put(key) },
  addedBytes: putBytes,
  authorize(state, request, caller) {
    checkPut(state.auth.state, caller, request);
    return request.lease === noLease ? undefined : authorizeLeaseKeys(state, caller, [request.lease]);
  },
  keysRead: keysReadByPut,
  apply(state, request, { index, term }, isAwaited) {
    // A member that is over its quota applies the entry like its peers, but returns ErrNoSpace to the client.
    const hasSpace = state.hasSpaceFor(putBytes(request));
    const response = state.store.applyPut(isAwaited ? request : withoutPrevKv(request), index, term);
    return hasSpace ? { result: response } : { error: errors.noSpace(), result: response };
  },
  count(counts, request) {
    if (countPut(counts, request) > 1) counts.txns.inc();
  },
  describe: putText,
  trace: ({ key }, requestBytes) => ({ operation: "put", fields: { key, req_size: requestBytes } }),
  span: ({ key }) => ({ name: "put", attributes: { key } }),
};

/** etcd's estimate of the storage overhead per version, excluding key and value. */
const versionOverheadBytes = 256;

export function putBytes({ key, value }: PutRequest): number {
  return versionOverheadBytes + key.length + value.length;
}

/** Whether etcd reads the current version of the key for this put, which it counts as a range. */
export const readsPrevious = ({ prevKv, ignoreValue, ignoreLease }: PutRequest): boolean =>
  prevKv || ignoreValue || ignoreLease;

/** A put that keeps a part of the current version also reads its key. */
export function keysReadByPut(request: PutRequest): Uint8Array[] {
  return request.ignoreValue || request.ignoreLease ? [request.key] : [];
}

/** Counts a put, and returns the number of MVCC operations that etcd performs for it. */
export function countPut({ puts, putBytes, ranges }: OperationCounts, request: PutRequest): number {
  puts.inc();
  putBytes.inc(request.key.length + request.value.length);
  if (!readsPrevious(request)) return 1;
  ranges.inc();
  return 2;
}

export function putText(request: PutRequest): string {
  return fieldsText({
    key: request.key,
    value_size: request.value.length,
    lease: request.lease,
    prev_kv: request.prevKv,
    ignore_value: request.ignoreValue,
    ignore_lease: request.ignoreLease,
  });
}
