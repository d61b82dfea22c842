/**
 * Browser client for the etcd API. Uses the Connect protocol with JSON, which needs no library: 64-bit
 * integers are strings, bytes are base64, and default values are omitted.
 */
import type { ErrorReason } from "../errors/reasons.ts";

/** Shown to the user in place of etcd's "no leader" error. */
const leaderless = "This operation requires a leader, and the cluster has none.";

/** The errors that the console handles. The server's full table would exceed the bundle's size budget. */
const handled: readonly (readonly [ErrorReason, string])[] = [
  ["noLeader", "etcdserver: no leader"],
  ["compacted", "revision has been compacted"],
  ["noSpace", "database space exceeded"],
  ["userEmpty", "user name is empty"],
  ["invalidAuthToken", "invalid auth token"],
  ["authOldRevision", "revision of auth store is old"],
];

/** Maps a text from the server to its reason. A watch's cancel reason has a prefix, so only the end is compared. */
export const parseReason = (text: string): ErrorReason | undefined =>
  handled.find(([, end]) => text.endsWith(end))?.[0];

/** A failed call. `code` is the Connect name of the gRPC status code. */
export class ApiError extends Error {
  readonly code: string;
  readonly reason: ErrorReason | undefined;

  constructor(code: string, message: string) {
    const reason = parseReason(message);
    super(reason === "noLeader" ? leaderless : message);
    this.code = code;
    this.reason = reason;
  }

  /** The call failed because there is no leader. Only local reads work in that state. */
  get isLeaderless(): boolean {
    return this.reason === "noLeader";
  }

  get isCompacted(): boolean {
    return this.reason === "compacted";
  }

  /** The call exceeded one of the server's memory limits, so a smaller one may succeed. */
  get isTooLarge(): boolean {
    return this.code === "resource_exhausted" && this.reason !== "noSpace";
  }

  /** The user is not logged in, or the token is no longer valid. */
  get requiresLogin(): boolean {
    const { code, reason } = this;
    return (
      code === "unauthenticated" ||
      reason === "userEmpty" ||
      reason === "invalidAuthToken" ||
      reason === "authOldRevision"
    );
  }
}

export interface Header {
  readonly clusterId?: string;
  readonly memberId?: string;
  readonly revision?: string;
}
export interface KeyValue {
  readonly key?: string;
  readonly value?: string;
  readonly createRevision?: string;
  readonly modRevision?: string;
  readonly version?: string;
  readonly lease?: string;
}
export interface RangeResponse {
  readonly header?: Header;
  readonly kvs?: KeyValue[];
  readonly more?: boolean;
  readonly count?: string;
}
export interface WatchEvent {
  readonly type?: "DELETE";
  readonly kv?: KeyValue;
  readonly prevKv?: KeyValue;
}
export interface WatchResponse {
  readonly header?: Header;
  /** "-1" if the response applies to all watches on the stream. */
  readonly watchId?: string;
  readonly created?: boolean;
  /** More events of the same revision follow. */
  readonly fragment?: boolean;
  readonly canceled?: boolean;
  readonly cancelReason?: string;
  readonly compactRevision?: string;
  readonly events?: WatchEvent[];
}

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

/** Called when the server requires authentication. */
export const loginRequired: { handle: () => void } = { handle: () => {} };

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

let waiting = new AbortController();

/**
 * Aborts all pending calls that have no timeout. They cannot otherwise detect that the server has stopped
 * responding.
 */
export function abortPendingCalls(): void {
  waiting.abort(new ApiError("unavailable", "the server is not responding"));
  waiting = new AbortController();
}

/**
 * Fetches a path relative to the page. The server may be mounted under any URL prefix; the API paths are
 * siblings of `console`.
 */
export async function fetchRelative(
  path: string,
  request: RequestInit = {},
  timeoutMs?: number,
): Promise<Response> {
  const end = timeoutMs === undefined ? waiting.signal : AbortSignal.timeout(timeoutMs);
  const signal = request.signal ? AbortSignal.any([request.signal, end]) : end;
  return fetch(path, { ...request, signal }).catch((error: unknown) => unreachable(error, request.signal));
}

function headers(type: string, isLocal: boolean): Record<string, string> {
  const fields: Record<string, string> = { "Content-Type": type, "Connect-Protocol-Version": "1" };
  if (!isLocal) fields["hasleader"] = "true";
  if (session.token !== null) fields["Authorization"] = session.token;
  return fields;
}

/** Converts an error response to an ApiError, and prompts for a login if the error calls for one. */
export function failure(error: { code?: string; message?: string }): ApiError {
  const { code = "unknown", message = "the server gave no reason" } = error;
  const failed = new ApiError(code, message);
  if (failed.requiresLogin) loginRequired.handle();
  return failed;
}

/** Converts a failed HTTP response. One that comes from a proxy carries only a status code. */
const errorFromResponse = async (response: Response): Promise<ApiError> =>
  failure(await response.json().catch(() => ({ message: `a proxy returned HTTP ${response.status}` })));

/** Normalizes network errors, whose messages differ between browsers. */
function unreachable(error: unknown, signal: AbortSignal | null | undefined): never {
  if (signal?.aborted || error instanceof ApiError) throw error;
  throw new ApiError("unavailable", "the server cannot be reached");
}

/**
 * Makes a unary call to `Service/Method`.
 * @throws ApiError if the call fails.
 */
export async function call<Result>(
  method: string,
  request: unknown = {},
  options: CallOptions = {},
): Promise<Result> {
  const { signal, isLocal = false, timeoutMs } = options;
  const sent: RequestInit = {
    method: "POST",
    headers: headers("application/json", isLocal),
    body: JSON.stringify(request),
    ...(signal && { signal }),
  };
  const response = await fetchRelative(fullName(method), sent, timeoutMs);
  if (!response.ok) throw await errorFromResponse(response);
  return (await response.json().catch((error: unknown) => unreachable(error, signal))) as Result;
}

/** Wraps a message in a Connect streaming envelope. */
function envelopeOf(message: unknown): Uint8Array<ArrayBuffer> {
  const body = new TextEncoder().encode(JSON.stringify(message));
  const envelope = new Uint8Array(5 + body.length);
  new DataView(envelope.buffer).setUint32(1, body.length);
  envelope.set(body, 5);
  return envelope;
}

/** Sends `requests` to `Service/Method` and yields responses until the stream ends or `signal` aborts. */
export async function* stream<Result>(
  method: string,
  requests: readonly unknown[],
  signal?: AbortSignal,
): AsyncGenerator<Result> {
  const response = await fetchRelative(fullName(method), {
    method: "POST",
    headers: headers("application/connect+json", true),
    body: new Blob(requests.map(envelopeOf)),
    ...(signal && { signal }),
  });
  if (!response.ok || response.body === null) throw await errorFromResponse(response);
  const reader = response.body.getReader();
  try {
    yield* readMessages<Result>(reader, signal);
  } finally {
    // Cancel the stream so that the server stops sending.
    reader.cancel().catch(() => {});
  }
}

async function* readMessages<Result>(
  reader: ReadableStreamDefaultReader<Uint8Array>,
  signal: AbortSignal | undefined,
): AsyncGenerator<Result> {
  let held = new Uint8Array(0);
  const decoder = new TextDecoder();
  for (;;) {
    while (held.length >= 5) {
      const length = new DataView(held.buffer, held.byteOffset).getUint32(1);
      if (held.length < 5 + length) break;
      const message = JSON.parse(decoder.decode(held.subarray(5, 5 + length)));
      const isEnd = (held[0]! & 2) !== 0;
      held = held.subarray(5 + length);
      if (!isEnd) yield message as Result;
      else if (message.error) throw failure(message.error);
      else return;
    }
    const { done, value } = await reader.read().catch((error: unknown) => unreachable(error, signal));
    // A complete stream ends with an end-of-stream message, so this one was truncated.
    if (done) throw new ApiError("unavailable", "the connection was lost");
    const joined = new Uint8Array(held.length + value.length);
    joined.set(held);
    joined.set(value, held.length);
    held = joined;
  }
}

/** Service names without a package belong to etcdserverpb. */
function fullName(method: string): string {
  return method.includes(".") ? method : `etcdserverpb.${method}`;
}
