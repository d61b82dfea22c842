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
import { stepped } from "../handler.ts";
import type { LeaseSource, ServerView } from "../server-view.ts";

const oneKey = new Uint8Array(0);
const keysPerStep = 256;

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
    await stepped(server, call, check(caller));
    // Some keys were checked against outdated permissions.
    if (state.revision !== revision) throw errors.authOldRevision();
    return caller;
  });
}

export function* checkReadable(
  { auth }: ServerView,
  caller: Caller,
  keys: readonly Uint8Array[],
): Steps<void> {
  for (let i = 0; i < keys.length; i++) {
    checkRange(auth.state, caller, keys[i]!, oneKey);
    if (i % keysPerStep === keysPerStep - 1) yield;
  }
}

export function* checkLeasesReadable(
  server: ServerView,
  caller: Caller,
  leases: readonly LeaseId[],
): Steps<void> {
  for (const id of leases) {
    yield* checkReadable(server, caller, yield* server.store.keysOfLease(id));
    yield;
  }
}

/** Renewing a lease extends the life of its keys, so it requires write permission on them. */
export function* checkWritable({ auth, store }: ServerView, caller: Caller, lease: LeaseId): Steps<void> {
  yield* store.visitKeysOfLease(lease, (key) => checkWrite(auth.state, caller, key));
}
