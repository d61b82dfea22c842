/** Who makes a call. Found out when it is asked for and not before, as etcd does: by then a read has waited for everything
 * that was committed, and so for the token it comes with. */
import type { Caller } from "../auth/caller.ts";
import type { EtcdError } from "../errors/etcd-error.ts";
import { errors } from "../errors/table.ts";
import type { ProposalDone, ProposedRequest } from "../requests/request-kind.ts";
import type { AuditLog } from "../server/audit/audit-log.ts";
import type { Authentication } from "../server/auth/authentication.ts";
import type { Asking } from "../server/auth/token-provider.ts";
import type { GrpcCall } from "../transport/grpc.ts";
import { statusOf } from "./status-of.ts";

/** What a call may be refused with because of who makes it, whatever it asks for. */
const refusals: ReadonlySet<string> = new Set(
  [
    errors.permissionDenied,
    errors.invalidAuthToken,
    errors.authFailed,
    errors.noPasswordUser,
    errors.authOldRevision,
  ].map(({ text }) => text),
);

export interface AuthSource {
  readonly auth: Authentication;
  /** `--audit-log`. */
  readonly audit?: AuditLog | undefined;
}

interface CallerSource extends Pick<GrpcCall, "path" | "metadata" | "peer" | "request"> {
  /** Whom a call of our own is made for, when that was found out before. No call from outside has it. */
  readonly actsFor?: string | undefined;
  /** When it began, if it is a stream: see `streamBegun`. */
  readonly beganMs?: number | undefined;
}

/** A call in which work is done for its caller. */
export type CallerCall = CallerSource & Pick<GrpcCall, "cancelled" | "fail">;

/** A stream that begins now, for the functions below. However often they are asked for it, the token is judged as it was at
 * the beginning. */
export function streamBegun({ auth }: AuthSource, call: CallerCall, actsFor = call.actsFor): CallerCall {
  return {
    path: call.path,
    metadata: call.metadata,
    peer: call.peer,
    actsFor,
    beganMs: auth.wallMs(),
    get cancelled() {
      return call.cancelled;
    },
    fail: (error) => call.fail(error),
  };
}

/** Undefined for a call that does not say who makes it, and for all calls without authentication. Throws
 * ErrInvalidAuthToken, or rejects with it. */
export function callerOf(
  server: AuthSource,
  { metadata, peer, actsFor, beganMs }: CallerSource,
): Caller | undefined | Promise<Caller | undefined> {
  if (!server.auth.enabled) return undefined;
  if (actsFor !== undefined) return { username: actsFor, authRevision: server.auth.state.revision };
  // A proxy that speaks for its clients shows its own certificate, not theirs.
  const isProxied = metadata.get("grpcgateway-accept") !== undefined;
  return server.auth.identify({
    token: tokenOf(metadata),
    commonName: isProxied ? undefined : peer.certificateCommonName,
    beganMs,
  });
}

const bearer = "Bearer ";

/** Returns the auth token of a call, without a "Bearer " prefix. */
export function tokenOf(metadata: GrpcCall["metadata"]): string | undefined {
  const token = metadata.get("token") ?? metadata.get("authorization");
  return token?.startsWith(bearer) ? token.slice(bearer.length) : token;
}

/** Tells the audit log of a call that fails, if the reason is who makes it. */
export function tellRefusal(
  { auth, audit }: AuthSource,
  call: CallerSource,
  username: string | undefined,
  error: EtcdError,
): void {
  if (audit === undefined) return;
  const isNobody =
    (error.message === errors.userEmpty.text && !username) ||
    (error.message === errors.userNotFound.text && !auth.state.user(username ?? ""));
  if (isNobody || refusals.has(error.message)) audit.refused(call, username, error);
}

type Failed = (error: EtcdError) => void;

/**
 * Calls `then` with who makes the call: at once, unless a token has to be verified. What it throws fails the call, as does
 * what it gives to `failed`.
 *
 * If users or roles are changed after the caller is known, what was asked is refused and had no effect. Then it is asked again
 * in the name of the caller as of now, and the client hears nothing of it. Whoever shows a token of an older time does.
 */
export function withCaller(
  server: AuthSource,
  call: CallerCall,
  then: (caller: Caller | undefined, failed: Failed) => void,
  failed: Failed = (error) => call.fail(error),
): void {
  const begin = (refusedRevision?: number) => {
    const identified = (caller: Caller | undefined) => {
      if (refusedRevision !== undefined && caller?.authRevision === refusedRevision) {
        refuse(server, call, failed, errors.authOldRevision(), caller);
        return;
      }
      const refused = (error: EtcdError) => {
        const isOld = caller !== undefined && error.message === errors.authOldRevision.text;
        if (isOld && !call.cancelled) begin(caller.authRevision);
        else refuse(server, call, failed, error, caller);
      };
      try {
        then(caller, refused);
      } catch (error) {
        refused(statusOf(error));
      }
    };
    try {
      const caller = callerOf(server, call);
      if (caller instanceof Promise)
        caller.then(identified, (error: unknown) => refuse(server, call, failed, statusOf(error)));
      else identified(caller);
    } catch (error) {
      refuse(server, call, failed, statusOf(error));
    }
  };
  begin();
}

function refuse(
  server: AuthSource,
  call: CallerCall,
  failed: Failed,
  error: EtcdError,
  caller?: Caller,
): void {
  tellRefusal(server, call, caller?.username, error);
  failed(error);
}

/** The same for what is asynchronous. */
export function asCaller<T>(
  server: AuthSource,
  call: CallerCall,
  work: (caller: Caller | undefined) => Promise<T>,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const begin = (caller: Caller | undefined, failed: Failed) =>
      void work(caller).then(resolve, (error: unknown) => failed(statusOf(error)));
    withCaller(server, call, begin, reject);
  });
}

/** What users and roles are at the end of a read must be what they were when it was allowed. */
export function checkNotStale({ auth }: AuthSource, caller: Caller | undefined): void {
  if (caller !== undefined && caller.authRevision !== auth.state.revision) throw errors.authOldRevision();
}

interface Proposing extends AuthSource {
  propose<Request, Result>(
    request: ProposedRequest<Request, Result>,
    done: ProposalDone<Result>,
    sender?: GrpcCall,
  ): void;
}

/** Puts a request through the log in the name of whoever makes the call. */
export function proposeFor<Request, Result>(
  server: Proposing,
  call: GrpcCall,
  request: ProposedRequest<Request, Result>,
  done: ProposalDone<Result>,
): void {
  if (!server.auth.enabled) {
    server.propose(server.audit === undefined ? request : { ...request, by: call }, done, call);
    return;
  }
  const propose = (caller: Caller | undefined, failed: Failed) =>
    server.propose(
      { ...request, caller, by: call },
      (error, result) => (error ? failed(error) : done(undefined, result)),
      call,
    );
  withCaller(server, call, propose, done);
}

/** The same as a promise. */
export function proposedFor<Request, Result>(
  server: Proposing,
  call: GrpcCall,
  request: ProposedRequest<Request, Result>,
): Promise<Result> {
  return new Promise((resolve, reject) => {
    proposeFor(server, call, request, (error, result) => (error ? reject(error) : resolve(result as Result)));
  });
}

/** For work on a password: whose turn it takes, and until when it is wanted. */
export function askingOf(call: GrpcCall): Asking {
  const gone = new AbortController();
  call.onCancel(() => gone.abort());
  return { source: call.peer.address.replace(/:\d+$/, ""), signal: gone.signal };
}
