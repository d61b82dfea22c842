/** Authorization rules shared by several request kinds. */

import type { LeaseId } from "../../lib/ids.ts";
import type { Steps } from "../../lib/steps.ts";
import type { Caller } from "../auth/caller.ts";
import { checkAdmin, checkWrite, isAdmin } from "../auth/permission.ts";
import type { ApplyState } from "./apply-state.ts";

export function rootOnly({ auth }: ApplyState, _request: unknown, caller: Caller | undefined): undefined {
  checkAdmin(auth.state, caller);
}

/** For requests that were authorized before they were proposed, or that only members propose. */
export const preauthorized = (): undefined => undefined;

/** For requests that need no authentication. */
export const allowAnyone = (): undefined => undefined;

/**
 * Requires write permission on every key attached to `leases`. Otherwise a caller could attach to or revoke a
 * lease and so delete keys that it may not delete directly.
 */
export function authorizeLeaseKeys(
  state: ApplyState,
  caller: Caller | undefined,
  leases: Iterable<LeaseId>,
): Steps<void> | undefined {
  if (isAdmin(state.auth.state, caller)) return undefined;
  const existing = [...leases].filter((id) => state.lessor.has(id));
  return existing.length === 0 ? undefined : checkKeys(state, caller, existing);
}

function* checkKeys(
  { auth, store }: ApplyState,
  caller: Caller | undefined,
  leases: readonly LeaseId[],
): Steps<void> {
  for (const [at, id] of leases.entries()) {
    if (at > 0) yield;
    yield* store.visitKeysOfLease(id, (key) => checkWrite(auth.state, caller, key));
  }
}
