import { errors } from "../../../codec/errors/table.ts";
import { decodeLeaseId } from "../../../codec/lease.ts";
import type { LeaseId } from "../../../lib/ids.ts";
import type { Steps } from "../../../lib/steps.ts";
import type { RevokedKeys } from "../../mvcc/types.ts";
import type { ApplyState } from "../apply-state.ts";
import { authorizeLeaseKeys } from "../authorize.ts";
import { hexId } from "../describe.ts";
import { addsNothing, auditsRequest, type EntryPosition, type RequestKind } from "../request-kind.ts";

/** Revokes a lease and deletes its keys. */
export const leaseRevoke: RequestKind<LeaseId, RevokedKeys> = {
  field: 9,
  name: "leaseRevoke",
  decode: decodeLeaseId,
  touchesData: true,
  audit: {
    ...auditsRequest,
    cause: "lease expired",
    listChanges: (changes, _id, keys) => changes.deleteAll(keys),
  },
  addedBytes: addsNothing,
  authorize: (state, id, caller) => authorizeLeaseKeys(state, caller, [id]),
  apply: (state, id, entry) => ({ steps: revoke(state, id, entry) }),
  count({ leasesRevoked, deletes, txns }, _id, keys) {
    leasesRevoked.inc();
    deletes.inc(keys.count);
    if (keys.count > 1) txns.inc();
  },
  describe: (id) => `id:${hexId(id)}`,
  trace: () => undefined,
  span: (id) => ({ name: "lease_revoke", attributes: { id } }),
};

/** Deletes the lease and its keys atomically: no reader sees one without the other. */
function* revoke(
  { store, lessor, onLeaseRevoked }: ApplyState,
  id: LeaseId,
  { index, term }: EntryPosition,
): Steps<RevokedKeys> {
  if (!lessor.has(id)) throw errors.leaseNotFound();
  const keys = yield* store.applyLeaseRevoke(id, index, term);
  store.applyMeta([lessor.revoke(id)], index, term);
  onLeaseRevoked(id);
  return keys;
}
