/** Permission checks. Each throws etcd's error on denial, and passes while authentication is disabled. */
import { errors } from "../../codec/errors/table.ts";
import type { DeleteRangeRequest, PutRequest, RequestOp, TxnRequest } from "../../codec/kv.ts";
import { type LeaseId, noLease } from "../../lib/ids.ts";
import type { AuthState } from "./auth-state.ts";
import { type Caller, rootName } from "./caller.ts";
import type { Access } from "./permission-tree.ts";

const oneKey = new Uint8Array(0);

export function hasRole(state: AuthState, username: string, role: string): boolean {
  return state.user(username)?.roles.includes(role) ?? false;
}

/**
 * Whether the caller has unrestricted access. Uses the current roles and ignores the caller's auth revision.
 */
export function isAdmin(state: AuthState, caller: Caller | undefined): boolean {
  return !state.enabled || (caller !== undefined && hasRole(state, caller.username, rootName));
}

/** Requires the root role. */
export function checkAdmin(state: AuthState, caller: Caller | undefined): void {
  if (!state.enabled) return;
  if (caller === undefined || caller.username === "") throw errors.userEmpty();
  if (!state.user(caller.username)) throw errors.userNotFound();
  if (!isAdmin(state, caller)) throw errors.permissionDenied();
}

/** Requires an authenticated user. */
export function checkUser(state: AuthState, caller: Caller | undefined): void {
  if (state.enabled && caller === undefined) throw errors.userEmpty();
}

/**
 * Requires read permission on the entire range.
 * @throws EtcdError `userEmpty`, `authOldRevision` or `permissionDenied`.
 */
export function checkRange(
  state: AuthState,
  caller: Caller | undefined,
  key: Uint8Array,
  rangeEnd: Uint8Array,
): void {
  checkAccess(state, caller, "read", key, rangeEnd);
}

/**
 * Whether the user's current roles permit reading the range. Unlike `checkRange`, it ignores the caller's
 * auth revision.
 */
export function mayRead(state: AuthState, caller: Caller, key: Uint8Array, rangeEnd: Uint8Array): boolean {
  return isAdmin(state, caller) || isGranted(state, caller, "read", key, rangeEnd);
}

/** Requires write permission on a single key. Throws the same errors as `checkRange`. */
export function checkWrite(state: AuthState, caller: Caller | undefined, key: Uint8Array): void {
  checkAccess(state, caller, "write", key, oneKey);
}

/**
 * Requires write permission on the key, and read permission if `prevKv` is set. Does not check the put's
 * lease; see `leasesOfPuts`.
 */
export function checkPut(state: AuthState, caller: Caller | undefined, request: PutRequest): void {
  checkWrite(state, caller, request.key);
  if (request.prevKv) checkRange(state, caller, request.key, oneKey);
}

/** Requires write permission on the range, and read permission if `prevKv` is set. */
export function checkDeleteRange(
  state: AuthState,
  caller: Caller | undefined,
  request: DeleteRangeRequest,
): void {
  const { key, rangeEnd } = request;
  checkAccess(state, caller, "write", key, rangeEnd);
  if (request.prevKv) checkRange(state, caller, key, rangeEnd);
}

/** Checks all compares and the operations of both branches, including nested transactions. */
export function checkTxn(state: AuthState, caller: Caller | undefined, request: TxnRequest): void {
  for (const { key, rangeEnd } of request.compare) checkRange(state, caller, key, rangeEnd);
  for (const op of request.success) checkOp(state, caller, op);
  for (const op of request.failure) checkOp(state, caller, op);
}

function checkOp(state: AuthState, caller: Caller | undefined, op: RequestOp): void {
  switch (op.kind) {
    case "range":
      checkRange(state, caller, op.range.key, op.range.rangeEnd);
      return;
    case "put":
      checkPut(state, caller, op.put);
      return;
    case "deleteRange":
      checkDeleteRange(state, caller, op.deleteRange);
      return;
    case "txn":
      checkTxn(state, caller, op.txn);
  }
}

/**
 * Collects the leases that a transaction's puts use. Attaching a key requires write permission on all keys of
 * the lease.
 */
export function leasesOfPuts(request: TxnRequest, into = new Set<LeaseId>()): Set<LeaseId> {
  for (const op of [...request.success, ...request.failure]) {
    if (op.kind === "put" && op.put.lease !== noLease) into.add(op.put.lease);
    else if (op.kind === "txn") leasesOfPuts(op.txn, into);
  }
  return into;
}

function checkAccess(
  state: AuthState,
  caller: Caller | undefined,
  access: Access,
  key: Uint8Array,
  rangeEnd: Uint8Array,
): void {
  if (!state.enabled) return;
  if (caller === undefined || caller.authRevision === 0) throw errors.userEmpty();
  if (caller.authRevision < state.revision) throw errors.authOldRevision();
  if (hasRole(state, caller.username, rootName)) return;
  if (!isGranted(state, caller, access, key, rangeEnd)) throw errors.permissionDenied();
}

/** Whether the user exists and its roles permit the range, with no special case for root. */
function isGranted(
  state: AuthState,
  { username }: Caller,
  access: Access,
  key: Uint8Array,
  rangeEnd: Uint8Array,
): boolean {
  const user = state.user(username);
  return user !== undefined && state.grants.covers(user, access, key, rangeEnd);
}
