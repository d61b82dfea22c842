/**
 * Recovers from a shared log that has lost acknowledged entries. Clients may have seen revisions that no
 * longer exist, so the revision jumps far above them and is compacted there: watchers fail with ErrCompacted,
 * and caches reload.
 */
import type { Revision } from "../../../lib/ids.ts";
import { jumpRevisions } from "../../../lib/ids.ts";
import type { ApplyState } from "../apply-state.ts";
import { preauthorized } from "../authorize.ts";
import { fieldsText } from "../describe.ts";
import { messageKind } from "../message-kind.ts";
import { addsNothing, untraced } from "../request-kind.ts";

/** `target` returns the new revision, or undefined for no change. */
const jumpKind = (
  field: number,
  name: string,
  target: (store: ApplyState["store"], requested: number) => number | undefined,
) =>
  messageKind({
    field,
    name,
    schema: "CompactionRequest",
    touchesData: false,
    audit: undefined,
    addedBytes: addsNothing,
    authorize: preauthorized,
    apply({ store, logger, onCompaction, onRevisionJump }, request, { index, term }) {
      const revision = target(store, Number(request.revision)) as Revision | undefined;
      const previous = store.compactRevision;
      if (revision === undefined) {
        store.applyNothing(index, term);
        return { result: undefined };
      }
      logger.warn(
        "raised and compacted the revision, because the shared log was restored or has lost writes",
        {
          "previous-revision": store.revision,
          revision,
        },
      );
      store.applyRevisionJump(revision, index, term);
      onCompaction(revision, previous);
      onRevisionJump();
      return { result: undefined };
    },
    describe: ({ revision }) => fieldsText({ revision: Number(revision) }),
    ...untraced,
  });

/**
 * The request's `revision` is the highest that the proposer had before the loss. Several members may report
 * the same loss.
 */
export const revisionJump = jumpKind(10_000, "revisionJump", (store, lost) =>
  store.compactRevision > lost + jumpRevisions / 2
    ? undefined
    : Math.max(lost, store.revision) + jumpRevisions,
);

/**
 * Part of a restore mark. The request's `revision` is derived from the time, and is the new revision if that
 * is an increase.
 */
export const restoreJump = jumpKind(10_001, "restoreJump", (store, target) =>
  target > store.revision ? target : store.revision + jumpRevisions,
);

export const jumpKinds = [revisionJump, restoreJump];
