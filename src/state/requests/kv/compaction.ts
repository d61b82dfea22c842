import { decodeCompactionRequest } from "../../../codec/compaction.ts";
import type { CompactionRequest } from "../../../codec/kv.ts";
import type { Revision } from "../../../lib/ids.ts";
import type { Steps } from "../../../lib/steps.ts";
import type { ApplyState } from "../apply-state.ts";
import { preauthorized } from "../authorize.ts";
import { fieldsText } from "../describe.ts";
import { addsNothing, auditsRequest, type EntryPosition, type RequestKind } from "../request-kind.ts";

export const compaction: RequestKind<CompactionRequest, void> = {
  field: 7,
  name: "compaction",
  decode: decodeCompactionRequest,
  touchesData: true,
  audit: { ...auditsRequest, cause: "automatic compaction" },
  addedBytes: addsNothing,
  authorize: preauthorized,
  apply: (state, { revision }, entry) => ({ steps: compact(state, revision as Revision, entry) }),
  // Counted as a range, because etcd uses one to read the current revision for the response header.
  count: ({ ranges }) => ranges.inc(),
  describe: ({ revision, physical }) => fieldsText({ revision, physical }),
  trace: () => undefined,
  span: ({ revision, physical }) => ({
    name: "compact",
    attributes: { is_physical: physical, rev: revision },
  }),
};

function* compact(state: ApplyState, revision: Revision, { index, term }: EntryPosition): Steps<void> {
  yield* state.beforeCompaction();
  const previous = state.store.compactRevision;
  state.store.applyCompaction(revision, index, term);
  state.onCompaction(revision, previous);
}
