/**
 * Access levels of methods, and the guard that enforces them for handlers that do not check the caller
 * themselves.
 */

import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import { checkAdmin, checkUser } from "../../state/auth/permission.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import { passGetNow } from "../../transport/local/get-now.ts";
import { type AuthSource, revocationErrorOf, tokenOf, withCaller } from "./caller.ts";
import { statusOf } from "./status-of.ts";

/**
 * Access levels that the guard checks before the handler runs: any authenticated user, or a user with the
 * root role.
 */
type GuardedAccess = "user" | "root";

/**
 * Where a call is authorized when authentication is enabled:
 * - "anyone": nowhere. Anonymous callers are allowed.
 * - "user", "root": in the guard. A function chooses between the two for each request.
 * - "at apply": when the entry that the handler proposes for the caller is applied.
 * - "in the handler": in the handler, once it knows which keys or leases the request accesses.
 * - "in its own calls": in the methods that the handler calls on the caller's behalf.
 */
export type Access =
  | "anyone"
  | GuardedAccess
  | ((message: Uint8Array) => GuardedAccess)
  | "at apply"
  | "in the handler"
  | "in its own calls";

/** Wraps `handler` with the access check. */
export function guardAccess(
  server: AuthSource,
  access: Access,
  handler: SingleRequestHandler,
): SingleRequestHandler {
  if (typeof access === "function") return guarded(server, access, handler);
  if (access === "user" || access === "root") return guarded(server, () => access, handler);
  return access === "anyone" ? handler : identifiedFirst(server, handler);
}

interface LaggingServer extends AuthSource {
  linearizable(ready: () => void, failed: (error: EtcdError) => void): void;
}

/**
 * With a cluster secret, makes `handler` wait until this member has applied every revocation that precedes
 * the call. A member that was cut off would otherwise append a request for a revoked certificate or token.
 * Apply cannot reject it, because etcd would not.
 */
export function guardTrust(
  server: LaggingServer,
  isNeeded: boolean | ((message: Uint8Array) => boolean) | undefined,
  handler: SingleRequestHandler,
): SingleRequestHandler {
  const { trust } = server.auth;
  if (trust === undefined || !isNeeded) return handler;

  return {
    kind: "single",
    onRequest(call, message) {
      // The peers would reject this member if its secret were retired. An operator's repair must not depend
      // on a read.
      const hasCredential =
        call.peer.certificateCommonName !== undefined || tokenOf(call.metadata) !== undefined;
      const isRevocable = hasCredential && !trust.holdsSecret(call.peer);
      const mustWait = isRevocable && (isNeeded === true || isNeeded(message));
      if (!mustWait) return handler.onRequest(call, message);

      const proceed = () => {
        try {
          const error = revocationErrorOf(server, call);
          if (error !== undefined) call.fail(error);
          else if (!call.cancelled) handler.onRequest(call, message);
        } catch (error) {
          call.fail(statusOf(error));
        }
      };
      server.linearizable(proceed, (error) => call.fail(error));
    },
  };
}

/**
 * A message up to this size is cheap to decode. Its handler identifies the caller later, which keeps etcd's
 * order of errors.
 */
const unidentifiedBytesMax = 1024;

function identifiedFirst(server: AuthSource, handler: SingleRequestHandler): SingleRequestHandler {
  const forUsers = guarded(server, () => "user", handler);
  const wrapper: SingleRequestHandler = {
    kind: "single",
    onRequest(call, message) {
      const isFirst = message.length > unidentifiedBytesMax && call.peer.account?.isAnonymous === true;
      (isFirst ? forUsers : handler).onRequest(call, message);
    },
  };
  // A call in this process has no account.
  return passGetNow(handler, wrapper, () => true);
}

function guarded(
  server: AuthSource,
  requiredAccess: (message: Uint8Array) => GuardedAccess,
  handler: SingleRequestHandler,
): SingleRequestHandler {
  return {
    kind: "single",
    onRequest(call, message) {
      if (!server.auth.enabled) {
        handler.onRequest(call, message);
        return;
      }
      withCaller(server, call, (caller) => {
        if (requiredAccess(message) === "root") checkAdmin(server.auth.state, caller);
        else checkUser(server.auth.state, caller);
        server.audit?.setCaller(call, caller?.username);
        handler.onRequest(call, message);
      });
    },
  };
}
