/** The console's connection to the member that served the page, through the browser client. */
import "../client/web/async-dispose.ts";
import { Connection, Keyspace, reworded } from "../client/api/keyspace.ts";
import { ClientError, OutcomeUnknownError } from "../client/client-error.ts";
import { type Method, withRepeatable } from "../client/methods/method.ts";
import { RpcClient } from "../client/rpc-client.ts";
import { WatchMultiplexer } from "../client/watch-multiplexer.ts";
import { NetworkError } from "../client/web/grpc-web.ts";
import { WebChannel } from "../client/web/web-channel.ts";
import { EtcdError, GrpcCode, hasReason } from "../codec/errors/etcd-error.ts";
import type { PlainInit } from "../codec/services.ts";
import { clientErrorText } from "./error-text.ts";

const tokenName = "etclite-token";
const permissionsName = "etclite-permissions";

export const session = {
  get token(): string | null {
    return sessionStorage.getItem(tokenName);
  },
  /** The user's permissions as JSON, cached for use while there is no leader. */
  get permissions(): string | null {
    return sessionStorage.getItem(permissionsName);
  },
  set permissions(text: string) {
    sessionStorage.setItem(permissionsName, text);
  },
  start(token: string): void {
    sessionStorage.setItem(tokenName, token);
  },
  end(): void {
    sessionStorage.removeItem(tokenName);
    sessionStorage.removeItem(permissionsName);
  },
};

/**
 * The server may be mounted under any URL prefix. The API paths are siblings of `console`. A relative URL
 * would inherit a `user:password@` from the address bar, which `fetch` rejects.
 */
export const serverUrl = (): string => new URL(".", location.href).href.slice(0, -1);

let current:
  | { readonly token: string | null; readonly space: Keyspace; readonly watcher: WatchMultiplexer }
  | undefined;

/** Returns the keyspace for the current token, and a stream for watches that also work without a leader. */
export function connection(): { readonly space: Keyspace; readonly watcher: WatchMultiplexer } {
  const { token } = session;
  if (current?.token !== token) {
    const channel = current?.space.rpc.channel ?? new WebChannel([serverUrl()], onChannelChange);
    const rpc = new RpcClient(channel, { token: token ?? undefined });
    current = {
      token,
      space: new Keyspace(new Connection(rpc)),
      watcher: new WatchMultiplexer(rpc, { requireLeader: false }),
    };
  }
  return current;
}

/** Called when the member cannot be reached, and when it has responded to a probe. */
export const reachability: { handle: (isReachable: boolean) => void } = { handle: () => {} };

let networkErrorCount = 0;

/** One failed request says little about the member. The channel follows it with a probe. */
function onChannelChange(error?: Error): void {
  networkErrorCount = error ? networkErrorCount + 1 : 0;
  if (networkErrorCount !== 1) reachability.handle(error === undefined);
}

/** Called when the server requires authentication. */
export const loginRequired: { handle: () => void } = { handle: () => {} };

/** Whether the user is not logged in, or the token is no longer valid. */
export const requiresLogin = (error: unknown): boolean =>
  hasReason(error, "userEmpty", "invalidAuthToken", "authOldRevision");

let waiting = new AbortController();

/**
 * Aborts all streams, and all pending calls that have no timeout. Their errors have the message `why`.
 */
export function abortPendingCalls(why: string): void {
  const cause = new EtcdError(GrpcCode.unavailable, why);
  waiting.abort(new OutcomeUnknownError(cause, why));
  waiting = new AbortController();
}

/** Returns a signal that aborts with `signal`, or at the next `abortPendingCalls`. */
export const pending = (signal?: AbortSignal): AbortSignal =>
  signal ? AbortSignal.any([signal, waiting.signal]) : waiting.signal;

/** Words an error of the client for the user. `signal` is the one that the call had. */
export function explained(error: unknown, signal?: AbortSignal): unknown {
  if (signal?.aborted) return signal.reason;
  if (error instanceof NetworkError) return unreachable(new ClientError(error));
  if (error instanceof EtcdError) return explained(new ClientError(error));
  if (!(error instanceof ClientError)) return error;

  const isUnreachable = error.reason === undefined && !connection().space.rpc.channel.isConnected;
  return isUnreachable ? unreachable(error) : reworded(error, clientErrorText(error));
}

/** A proxy's HTTP status helps the user, and the browser's own words do not. */
function unreachable(error: ClientError): ClientError {
  const [status] = /HTTP \d{3}/.exec(error.text) ?? [];
  return reworded(error, `the member cannot be reached${status ? ` (${status})` : ""}`);
}

interface CallOptions {
  readonly signal?: AbortSignal;
  /**
   * The member can serve the call locally. Without a leader, all other calls fail immediately instead of
   * timing out.
   */
  readonly isLocal?: boolean;
  /** Without a timeout, the call waits until `abortPendingCalls` is called. */
  readonly timeoutMs?: number;
}

/**
 * Makes a unary call, and prompts for a login if the server requires one. It is not retried: there is no
 * other endpoint, and the user is waiting.
 * @throws ClientError, or the reason for which the call was aborted.
 */
export async function call<Request, Response>(
  method: Method<"unary", Request, Response>,
  request: PlainInit<Request>,
  { signal: own, isLocal = false, timeoutMs }: CallOptions = {},
): Promise<Response> {
  const signal = timeoutMs === undefined ? pending(own) : own;
  const { token } = session;
  const options = { signal, timeoutMs, requireLeader: !isLocal };
  try {
    return await connection().space.rpc.unary(withRepeatable(method, false), request, options);
  } catch (error) {
    // The rejection of an earlier token says nothing about the current one.
    if (requiresLogin(error) && token === session.token) loginRequired.handle();
    throw explained(error, signal);
  }
}
