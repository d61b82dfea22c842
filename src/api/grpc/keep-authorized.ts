/**
 * Ends a long-running call when its user is deleted or loses the permission. etcd checks only when a stream
 * starts.
 */

import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import type { Caller } from "../../state/auth/caller.ts";
import type { GrpcCall } from "../../transport/grpc.ts";
import { type AuthSource, auditDenial, callerOf, tokenOf } from "./caller.ts";
import { statusOf } from "./status-of.ts";

/** Throws or rejects with etcd's error if `caller` may no longer continue the call. */
export type StreamCheck = (caller: Caller) => void | Promise<void>;

/**
 * Runs `check` after every change of the user's roles or permissions, and fails `call` if it does not pass or
 * the user has been deleted. Expiry and password changes leave the call running, as in etcd, but the end of
 * its token's cluster secret does not.
 *
 * @param caller The authorized caller; undefined while authentication is disabled.
 * @returns A function to call when the call completes. Cancellation and failure release it automatically.
 */
export function keepAuthorized(
  server: AuthSource,
  call: GrpcCall,
  caller: Caller | undefined,
  check: StreamCheck,
): () => void {
  const { state, streams } = server.auth;
  let username = caller?.username;
  const tokenGeneration = server.auth.trust?.tokenGeneration;

  const deny = (cause: unknown) => {
    const error = statusOf(cause);
    auditDenial(server, call, username, error);
    call.fail(error);
  };

  const recheck = () => {
    try {
      checkSecret(server, call, tokenGeneration);
      if (username === undefined) {
        username = identifyAfterEnable(server, call);
        release();
        release = streams.add(username, recheck);
      }
      if (!state.user(username)) throw errors.permissionDenied();
      check({ username, authRevision: state.revision })?.catch(deny);
    } catch (error) {
      deny(error);
    }
  };

  let release = streams.add(username, recheck);
  call.onCancel(() => release());
  return () => release();
}

/**
 * @throws EtcdError with code Unavailable, on which etcd's clients authenticate again and resume, if the call
 * depends on an untrusted secret.
 */
function checkSecret(
  { auth: { trust } }: AuthSource,
  call: GrpcCall,
  tokenGeneration: number | undefined,
): void {
  if (trust === undefined) return;

  const token = tokenOf(call.metadata);
  const isTokenTrusted =
    token === undefined || (tokenGeneration === trust.tokenGeneration && trust.trustsKeyOf(token));
  if (trust.retiredError !== undefined || !isTokenTrusted)
    throw new EtcdError(GrpcCode.unavailable, "etclite: the cluster secret has changed; authenticate again");
}

/**
 * Returns the user of a call that started before authentication was enabled, normally from its client
 * certificate.
 * @throws EtcdError with code Unavailable if the user cannot be identified synchronously. etcd's clients then
 *   authenticate, reconnect and resume their watches.
 */
function identifyAfterEnable(server: AuthSource, call: GrpcCall): string {
  try {
    const caller = callerOf(server, call);
    // Do not wait for token verification: the stream must not deliver anything in the meantime.
    if (caller instanceof Promise) caller.catch(() => {});
    else if (caller?.authRevision === server.auth.state.revision) return caller.username;
  } catch {
    // An invalid token is treated as no token.
  }
  throw new EtcdError(GrpcCode.unavailable, "etclite: authentication was enabled; retry with credentials");
}
