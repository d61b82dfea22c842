import { decodeDeleteRangeRequest } from "../../../codec/delete-range.ts";
import type { DeleteRangeRequest, DeleteRangeResponse } from "../../../codec/kv.ts";
import { checkDeleteRange } from "../../auth/permission.ts";
import { withoutPrevKv } from "../../mvcc/write/apply-put.ts";
import { fieldsText } from "../describe.ts";
import type { OperationCounts } from "../operation-counts.ts";
import { addsNothing, type RequestKind } from "../request-kind.ts";

export const deleteRange: RequestKind<DeleteRangeRequest, DeleteRangeResponse> = {
  field: 5,
  name: "deleteRange",
  decode: decodeDeleteRangeRequest,
  touchesData: true,
  audit: { listChanges: (changes, request, response) => changes.deleteRange(request, response) },
  addedBytes: addsNothing,
  deletes: (request) => [request],
  authorize({ auth }, request, caller) {
    checkDeleteRange(auth.state, caller, request);
    return undefined;
  },
  apply: ({ store }, request, { index, term }, isAwaited) => ({
    steps: store.applyDeleteRange(isAwaited ? request : withoutPrevKv(request), index, term),
  }),
  count(counts, request) {
    if (countDeleteRange(counts, request) > 1) counts.txns.inc();
  },
  describe: deleteRangeText,
  trace: () => undefined,
  span: ({ key, rangeEnd }) => ({
    name: "delete_range",
    attributes: { range_begin: key, range_end: rangeEnd },
  }),
};

/** Counts a delete, and returns the number of MVCC operations that etcd performs for it. */
export function countDeleteRange(
  { deletes, ranges }: OperationCounts,
  { prevKv }: DeleteRangeRequest,
): number {
  deletes.inc();
  if (!prevKv) return 1;
  ranges.inc();
  return 2;
}

export function deleteRangeText({ key, rangeEnd, prevKv }: DeleteRangeRequest): string {
  return fieldsText({ key, range_end: rangeEnd, prev_kv: prevKv });
}
