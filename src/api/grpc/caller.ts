/**
 * Identifies the caller of a call. As in etcd, this happens lazily: by then a linearizable read has waited
 * for all committed entries, including the one that granted its token.
 */

import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import { hasReason } from "../../codec/errors/etcd-error.ts";
import type { ErrorReason } from "../../codec/errors/reasons.ts";
import { errors } from "../../codec/errors/table.ts";
import type { AuditLog } from "../../server/audit/audit-log.ts";
import type { Authentication } from "../../server/auth/authentication.ts";
import type { PasswordJobContext, TokenStream } from "../../server/auth/token-provider.ts";
import { checkAlarms } from "../../state/apply/applier.ts";
import type { Caller } from "../../state/auth/caller.ts";
import { checkRange, checkUser, isAdmin } from "../../state/auth/permission.ts";
import type { ProposalDone, ProposedRequest } from "../../state/requests/request-kind.ts";
import type { StateMachine } from "../../state/state-machine.ts";
import type { Authenticator } from "../../transport/admission/account.ts";
import type { GrpcCall } from "../../transport/grpc.ts";
import { statusOf } from "./status-of.ts";

/** Errors that deny a call because of the caller's identity, regardless of the request. */
const denialReasons: readonly ErrorReason[] = [
  "permissionDenied",
  "invalidAuthToken",
  "authFailed",
  "noPasswordUser",
  "authOldRevision",
];

export interface AuthSource {
  readonly auth: Authentication;
  /** `--audit-log`. */
  readonly audit?: AuditLog | undefined;
}

interface CallerSource extends Pick<GrpcCall, "path" | "metadata" | "peer" | "request"> {
  /** The already identified user on whose behalf an internal call is made. Never set for external calls. */
  readonly actsFor?: string | undefined;
  /** Set by `pinStreamStart`. */
  readonly stream?: TokenStream | undefined;
}

/** A call that does work on behalf of its caller. */
export type CallerCall = CallerSource & Pick<GrpcCall, "cancelled" | "fail">;

/**
 * Wraps a stream that starts now. For the functions below, its simple or persistent token then does not
 * expire.
 */
export function pinStreamStart({ auth }: AuthSource, call: CallerCall, actsFor = call.actsFor): CallerCall {
  return {
    path: call.path,
    metadata: call.metadata,
    peer: call.peer,
    actsFor,
    stream: { startedMs: auth.wallMs() },
    get cancelled() {
      return call.cancelled;
    },
    fail: (error) => call.fail(error),
  };
}

/**
 * Identifies the caller. Returns undefined for anonymous calls, and for all calls while authentication is
 * disabled.
 * @throws EtcdError `invalidAuthToken`, synchronously or as a rejection.
 */
export function callerOf(
  server: AuthSource,
  { metadata, peer, actsFor, stream }: CallerSource,
): Caller | undefined | Promise<Caller | undefined> {
  if (!server.auth.enabled) return undefined;
  if (actsFor !== undefined) return { username: actsFor, authRevision: server.auth.state.revision };
  // A proxy presents its own certificate, not those of its clients.
  const isProxied = metadata.get("grpcgateway-accept") !== undefined;
  return server.auth.identify({
    token: tokenOf(metadata),
    commonName: isProxied || isDisconnected(server, peer) ? undefined : peer.certificateCommonName,
    stream,
  });
}

const isDisconnected = ({ auth }: AuthSource, { socket }: CallerSource["peer"]): boolean =>
  auth.trust !== undefined && socket?.destroyed === true;

/**
 * Returns the error for a call whose certificate or token key the cluster has revoked since it arrived. A
 * token provider reloads its keys only in a later iteration.
 */
export function revocationErrorOf(server: AuthSource, call: CallerSource): EtcdError | undefined {
  const { trust } = server.auth;
  if (trust === undefined || call.actsFor !== undefined) return undefined;
  if (trust.retiredError !== undefined) return trust.retiredError;
  if (isDisconnected(server, call.peer)) return errors.permissionDenied();

  const token = tokenOf(call.metadata);
  return token === undefined || trust.trustsKeyOf(token) ? undefined : errors.invalidAuthToken();
}

/**
 * Lets the transport check a call's credentials before it has the request. Handlers still identify and
 * authorize the caller.
 */
export function createAuthenticator(server: AuthSource): Authenticator {
  const denialOf = (caller: Caller | undefined) =>
    caller === undefined && server.auth.enabled ? errors.userEmpty() : undefined;
  return {
    check(call) {
      try {
        const caller = callerOf(server, call);
        return caller instanceof Promise ? caller.then(denialOf, statusOf) : denialOf(caller);
      } catch (error) {
        return statusOf(error);
      }
    },
    onDenied: (call, error) => auditDenial(server, call, undefined, error),
  };
}

const bearer = "Bearer ";

/** Returns the auth token of a call, without a "Bearer " prefix. */
export function tokenOf(metadata: GrpcCall["metadata"]): string | undefined {
  const token = metadata.get("token") ?? metadata.get("authorization");
  return token?.startsWith(bearer) ? token.slice(bearer.length) : token;
}

/** Writes an audit record for a failed call if `error` is an authentication or permission error. */
export function auditDenial(
  { auth, audit }: AuthSource,
  call: CallerSource,
  username: string | undefined,
  error: EtcdError,
): void {
  if (audit === undefined) return;

  const isAnonymous = error.reason === "userEmpty" && !username;
  const isUnknownUser = error.reason === "userNotFound" && !auth.state.user(username ?? "");
  if (isAnonymous || isUnknownUser || hasReason(error, ...denialReasons))
    audit.recordDenial(call, username, error);
}

type Failed = (error: EtcdError) => void;

/**
 * Calls `then` with the caller, synchronously unless a token must be verified. The call fails if `then`
 * throws or passes an error to `failed`.
 *
 * If users or roles change after the caller is identified, the request is rejected without effect. It is then
 * retried transparently with the caller's current identity. Only a client whose token carries an old auth
 * revision sees the error.
 */
export function withCaller(
  server: AuthSource,
  call: CallerCall,
  then: (caller: Caller | undefined, failed: Failed) => void,
  failed: Failed = (error) => call.fail(error),
): void {
  const attempt = (staleRevision?: number) => {
    const onIdentified = (caller: Caller | undefined) => {
      const isStillStale = staleRevision !== undefined && caller?.authRevision === staleRevision;
      if (isStillStale) {
        deny(server, call, failed, errors.authOldRevision(), caller);
        return;
      }

      const onError = (error: EtcdError) => {
        const isStale = caller !== undefined && error.reason === "authOldRevision";
        const revocation = isStale ? revocationErrorOf(server, call) : undefined;
        if (isStale && !revocation && !call.cancelled) attempt(caller.authRevision);
        else deny(server, call, failed, revocation ?? error, caller);
      };
      try {
        then(caller, onError);
      } catch (error) {
        onError(statusOf(error));
      }
    };

    try {
      const caller = callerOf(server, call);
      if (caller instanceof Promise)
        caller.then(onIdentified, (error: unknown) => deny(server, call, failed, statusOf(error)));
      else onIdentified(caller);
    } catch (error) {
      deny(server, call, failed, statusOf(error));
    }
  };
  attempt();
}

function deny(server: AuthSource, call: CallerCall, failed: Failed, error: EtcdError, caller?: Caller): void {
  auditDenial(server, call, caller?.username, error);
  failed(error);
}

/** Promise version of `withCaller`. */
export function asCaller<T>(
  server: AuthSource,
  call: CallerCall,
  work: (caller: Caller | undefined) => Promise<T>,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const attempt = (caller: Caller | undefined, failed: Failed) =>
      void work(caller).then(resolve, (error: unknown) => failed(statusOf(error)));
    withCaller(server, call, attempt, reject);
  });
}

/**
 * Checks that users and roles have not changed since a read was authorized.
 * @throws EtcdError `authOldRevision`
 */
export function checkNotStale({ auth }: AuthSource, caller: Caller | undefined): void {
  if (caller !== undefined && caller.authRevision !== auth.state.revision) throw errors.authOldRevision();
}

interface Proposer extends AuthSource {
  readonly machine: Pick<StateMachine, "alarms">;
  propose<Request, Result>(
    request: ProposedRequest<Request, Result>,
    done: ProposalDone<Result>,
    sender?: GrpcCall,
  ): void;
  linearizable(ready: () => void, failed: Failed): void;
}

/** Proposes a request on behalf of the caller of `call`. A caller without an identity is rejected instead. */
export function proposeFor<Request, Result>(
  server: Proposer,
  call: GrpcCall,
  request: ProposedRequest<Request, Result>,
  done: ProposalDone<Result>,
): void {
  if (!server.auth.enabled) {
    server.propose(request.origin === call ? request : { ...request, origin: call }, done, call);
    return;
  }

  const propose = (caller: Caller | undefined, failed: Failed) =>
    server.propose(
      { ...request, caller, origin: call },
      (error, result) => (error ? failed(error) : done(undefined, result)),
      call,
    );

  const { state } = server.auth;
  const proposeIfReadable = (caller: Caller | undefined, failed: Failed) => {
    // etcd rejects such a caller only at apply time, where an alarm takes precedence.
    if (caller === undefined) checkAlarms(server.machine.alarms, request);
    checkUser(state, caller);
    if (caller !== undefined) server.auth.witnessSites?.admit(caller.username, request);

    const keys = isAdmin(state, caller) ? undefined : request.kind.keysRead?.(request.request);
    if (keys === undefined || keys.length === 0) return propose(caller, failed);

    // This member may lag. If the roles change after the check, apply rejects the caller's auth revision.
    server.linearizable(() => {
      try {
        checkAlarms(server.machine.alarms, request);
        for (const key of keys) checkRange(state, caller, key, oneKey);
      } catch (error) {
        return failed(statusOf(error));
      }
      propose(caller, failed);
    }, failed);
  };

  withCaller(server, call, proposeIfReadable, done);
}

const oneKey = new Uint8Array(0);

/** Promise version of `proposeFor`. */
export function proposedFor<Request, Result>(
  server: Proposer,
  call: GrpcCall,
  request: ProposedRequest<Request, Result>,
): Promise<Result> {
  return new Promise((resolve, reject) => {
    proposeFor(server, call, request, (error, result) => (error ? reject(error) : resolve(result as Result)));
  });
}

/**
 * Returns the context of a password job: the client address, for fair queuing, and a signal that aborts when
 * the call is cancelled.
 */
export function passwordJobContext(call: GrpcCall): PasswordJobContext {
  const controller = new AbortController();
  call.onCancel(() => controller.abort());
  return { source: call.peer.address.replace(/:\d+$/, ""), signal: controller.signal };
}

type Handle<Request, Response> = (request: Request, call: GrpcCall, bytes: Uint8Array) => Promise<Response>;

/**
 * Wraps `handle` to write an audit record when it succeeds, for methods that are not recorded by the proposal
 * path. The access guard must have identified the caller.
 */
export function audited<Request, Response>(
  { audit }: AuthSource,
  handle: Handle<Request, Response>,
): Handle<Request, Response> {
  if (audit === undefined) return handle;
  return async (request, call, bytes) => {
    const response = await handle(request, call, bytes);
    audit.recordCall(call, bytes);
    return response;
  };
}
