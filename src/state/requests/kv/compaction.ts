import { decodeCompactionRequest } from "../../../codec/compaction.ts";
import type { CompactionRequest } from "../../../codec/kv.ts";
import type { Revision } from "../../../lib/ids.ts";
import { preauthorized } from "../authorize.ts";
import { fieldsText } from "../describe.ts";
import { addsNothing, auditsRequest, type RequestKind } from "../request-kind.ts";

export const compaction: RequestKind<CompactionRequest, void> = {
  field: 7,
  name: "compaction",
  decode: decodeCompactionRequest,
  touchesData: true,
  audit: { ...auditsRequest, cause: "automatic compaction" },
  addedBytes: addsNothing,
  authorize: preauthorized,
  apply({ store, onCompaction }, request, { index, term }) {
    const revision = request.revision as Revision;
    const previous = store.compactRevision;
    store.applyCompaction(revision, index, term);
    onCompaction(revision, previous);
    return { result: undefined };
  },
  // Counted as a range, because etcd uses one to read the current revision for the response header.
  count: ({ ranges }) => ranges.inc(),
  describe: ({ revision, physical }) => fieldsText({ revision, physical }),
  trace: () => undefined,
  span: ({ revision, physical }) => ({
    name: "compact",
    attributes: { is_physical: physical, rev: revision },
  }),
};
