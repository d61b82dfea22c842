/** Keys that hang on leases: they are told, and their leases renewed, only to those who may read or write all of them. */
import type { Caller } from "../../auth/caller.ts";
import { checkRange, checkUser, checkWrite, isAdmin } from "../../auth/permission.ts";
import { errors } from "../../errors/table.ts";
import type { LeaseId } from "../../lib/ids.ts";
import type { Steps } from "../../lib/steps.ts";
import { asCaller, type CallerCall } from "../caller.ts";
import { stepped } from "../handler.ts";
import type { LeaseSource, RpcServer } from "../rpc-server.ts";

const oneKey = new Uint8Array(0);
const keysPerStep = 256;

/**
 * Resolves to the caller. Rejects if there is no user who makes the call, or `check` refuses it. Keys are what needs rights: a signed token from before a
 * change of users or roles does for leases without keys, and for all leases if it is root's.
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
    // Some keys were judged by what users and roles were before.
    if (state.revision !== revision) throw errors.authOldRevision();
    return caller;
  });
}

export function* checkReadable(
  { auth }: RpcServer,
  caller: Caller,
  keys: readonly Uint8Array[],
): Steps<void> {
  for (let i = 0; i < keys.length; i++) {
    checkRange(auth.state, caller, keys[i]!, oneKey);
    if (i % keysPerStep === keysPerStep - 1) yield;
  }
}

export function* checkLeasesReadable(
  server: RpcServer,
  caller: Caller,
  leases: readonly LeaseId[],
): Steps<void> {
  for (const id of leases) {
    yield* checkReadable(server, caller, yield* server.store.keysOfLease(id));
    yield;
  }
}

/** Who keeps a lease alive decides that its keys live on. */
export function* checkWritable({ auth, store }: RpcServer, caller: Caller, lease: LeaseId): Steps<void> {
  const keys = yield* store.keysOfLease(lease);
  for (let i = 0; i < keys.length; i++) {
    checkWrite(auth.state, caller, keys[i]!);
    if (i % keysPerStep === keysPerStep - 1) yield;
  }
}
