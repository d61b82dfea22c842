/**
 * Recovers from a shared log that has lost acknowledged entries. Clients may have seen revisions that no longer exist, so
 * the revision jumps far above them and is compacted there: watchers fail with ErrCompacted, and caches reload.
 */
import { CompactionRequestSchema } from "../../gen/tables/etcdserverpb/rpc.ts";
import type { Revision } from "../../lib/ids.ts";
import { jumpRevisions } from "../../mvcc/types.ts";
import { preauthorized } from "../authorize.ts";
import { fieldsText } from "../describe.ts";
import { messageKind } from "../message-kind.ts";
import { addsNothing, untraced } from "../request-kind.ts";

/** The request's `revision` is the highest revision that the proposer had before the loss. */
export const revisionJump = messageKind({
  field: 10_000,
  name: "revisionJump",
  schema: CompactionRequestSchema,
  touchesData: false,
  audit: undefined,
  addedBytes: addsNothing,
  authorize: preauthorized,
  apply({ store, logger, onCompaction, onRevisionJump }, request, { index, term }) {
    const lostRevision = Number(request.revision);
    const previous = store.compactRevision;
    // Several members may report the same loss.
    if (previous > lostRevision + jumpRevisions / 2) {
      store.applyNothing(index, term);
      return { result: undefined };
    }
    const revision = (Math.max(lostRevision, store.revision) + jumpRevisions) as Revision;
    logger.warn("raised and compacted the revision, because the shared log has lost acknowledged writes", {
      "previous-revision": store.revision,
      "lost-revision": lostRevision,
      revision,
    });
    store.applyRevisionJump(revision, index, term);
    onCompaction(revision, previous);
    onRevisionJump();
    return { result: undefined };
  },
  describe: ({ revision }) => fieldsText({ revision: Number(revision) }),
  ...untraced,
});
