/**
 * Permission checks for keys attached to leases. Listing them requires read permission on all of them, and
 * renewing the lease requires write permission.
 */

import { errors } from "../../../codec/errors/table.ts";
import type { LeaseId } from "../../../lib/ids.ts";
import type { Steps } from "../../../lib/steps.ts";
import type { Caller } from "../../../state/auth/caller.ts";
import { checkRange, checkUser, checkWrite, isAdmin } from "../../../state/auth/permission.ts";
import { asCaller, type CallerCall } from "../caller.ts";
import type { LeaseSource, ServerView } from "../server-view.ts";

const oneKey = new Uint8Array(0);

/**
 * Runs `check` and resolves to the caller. Rejects if the caller is not a user or `check` fails. Only keys
 * need permissions, so a signed token with an old auth revision is accepted for leases without keys, and for
 * all leases if it belongs to root.
 */
export function checkLeases(
  server: LeaseSource,
  call: CallerCall,
  check: (caller: Caller) => Steps<void>,
): Promise<Caller | undefined> {
  const { state } = server.auth;
  return asCaller(server, call, async (caller) => {
    checkUser(state, caller);
    if (caller === undefined || isAdmin(state, caller)) return caller;
    const { revision } = state;
    // The check keeps no keys, and a renewal must not wait for heavy work.
    await new Promise<void>((resolve, reject) => {
      server.runSteps(check(caller), resolve, reject, () => call.cancelled);
    });
    // Some keys were checked against outdated permissions.
    if (state.revision !== revision) throw errors.authOldRevision();
    return caller;
  });
}

/** Throws unless the caller may read `key`. */
export type KeyCheck = (key: Uint8Array) => void;

/** Like `checkLeases`, for a read that checks keys as it goes. `read` gets no check if none is needed. */
export function* withReadCheck<T>(
  { auth: { state } }: ServerView,
  caller: Caller | undefined,
  read: (check: KeyCheck | undefined) => Steps<T>,
): Steps<T> {
  checkUser(state, caller);
  if (caller === undefined || isAdmin(state, caller)) return yield* read(undefined);

  const { revision } = state;
  const result = yield* read((key) => checkRange(state, caller, key, oneKey));
  if (state.revision !== revision) throw errors.authOldRevision();
  return result;
}

/** Renewing a lease extends the life of its keys, so it requires write permission on them. */
export function* checkWritable({ auth, store }: ServerView, caller: Caller, lease: LeaseId): Steps<void> {
  yield* store.visitKeysOfLease(lease, (key) => checkWrite(auth.state, caller, key));
}
