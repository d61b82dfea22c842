/** A replicated Range. etclite never proposes one, but other members may. */

import type { EncodedRange, RangeRequest } from "../../../codec/kv.ts";
import { decodeRangeRequest } from "../../../codec/range.ts";
import type { Steps } from "../../../lib/steps.ts";
import { checkRange } from "../../auth/permission.ts";
import type { ApplyState } from "../apply-state.ts";
import { enumName, fieldsText } from "../describe.ts";
import { addsNothing, type EntryPosition, type RequestKind } from "../request-kind.ts";

export const range: RequestKind<RangeRequest, EncodedRange> = {
  field: 3,
  name: "range",
  decode: decodeRangeRequest,
  touchesData: true,
  audit: undefined,
  addedBytes: addsNothing,
  authorize({ auth }, { key, rangeEnd }, caller) {
    checkRange(auth.state, caller, key, rangeEnd);
    return undefined;
  },
  apply: (state, request, entry) => ({ steps: applyRange(state, request, entry) }),
  count: ({ ranges }) => ranges.inc(),
  describe: rangeText,
  trace: () => undefined,
  span: (request) => ({ name: "range", attributes: rangeAttributes(request), isRead: true }),
};

function* applyRange(
  { store }: ApplyState,
  request: RangeRequest,
  { index, term }: EntryPosition,
): Steps<EncodedRange> {
  const response = yield* store.range(request);
  store.applyNothing(index, term);
  return response;
}

const sortOrders = ["NONE", "ASCEND", "DESCEND"];
const sortTargets = ["KEY", "VERSION", "CREATE", "MOD", "VALUE"];

export function rangeText(request: RangeRequest): string {
  return fieldsText({
    key: request.key,
    range_end: request.rangeEnd,
    limit: request.limit,
    revision: request.revision,
    sort_order: enumName(sortOrders, request.sortOrder),
    sort_target: enumName(sortTargets, request.sortTarget),
    serializable: request.serializable,
    keys_only: request.keysOnly,
    count_only: request.countOnly,
    min_mod_revision: request.minModRevision,
    max_mod_revision: request.maxModRevision,
    min_create_revision: request.minCreateRevision,
    max_create_revision: request.maxCreateRevision,
  });
}

const rangeAttributes = ({ key, rangeEnd, revision, limit, countOnly, keysOnly }: RangeRequest) => ({
  range_begin: key,
  range_end: rangeEnd,
  rev: revision,
  limit,
  count_only: countOnly,
  keys_only: keysOnly,
});
