/** Calls etcd's gRPC services over any `CallChannel`, with retries, deadlines and renewal of auth tokens. */

import { EtcdError, GrpcCode, hasReason } from "../codec/errors/etcd-error.ts";
import type { ErrorReason } from "../codec/errors/reasons.ts";
import { errors } from "../codec/errors/table.ts";
import { decodeResponse, encode } from "../codec/messages.ts";
import type { MethodKind, PlainInit } from "../codec/services.ts";
import { quorumOf } from "../lib/quorum.ts";
import type { CallChannel, CallOptions, OpenCall, StreamListener } from "./call-channel.ts";
import { ClientError, ConnectionClosingError, clientError } from "./client-error.ts";
import { MessageStream } from "./message-stream.ts";
import type { Method } from "./methods/method.ts";
import {
  callApplication,
  childController,
  type Deadline,
  pause,
  pauseUntil,
  repeat,
  timeLeftMs,
} from "./waiting.ts";

export interface User {
  readonly name: string;
  readonly password: string;
}

export interface RpcOptions {
  readonly user?: User | undefined;
  /**
   * An auth token to use instead of `user`. A string is never renewed. A function is called for the first
   * token, whenever the server rejects one, and again after it has failed.
   */
  readonly token?: string | (() => string | Promise<string>) | undefined;
  /**
   * Called for every failed attempt of a unary call, including the last. A returned promise is awaited before
   * the call is retried or fails.
   */
  readonly onFailedAttempt?: ((attempt: FailedAttempt) => unknown) | undefined;
  /** Called for every error that is retried instead of reaching a caller. Must not throw. */
  readonly onRetry?: ((error: unknown) => void) | undefined;
}

export interface FailedAttempt {
  readonly path: string;
  readonly number: number;
  readonly error: EtcdError;
  /** The connection that the attempt used; undefined if there was none. */
  readonly peer: { readonly remote: string; readonly local: string; readonly isSecure: boolean } | undefined;
}

export interface RequestOptions {
  readonly timeoutMs?: number | undefined;
  /** A deadline on the `performance.now()` clock, which several calls can share. Overrides `timeoutMs`. */
  readonly deadlineMs?: number | undefined;
  /** @see Deadline.deadlineMsMin */
  readonly deadlineMsMin?: Deadline["deadlineMsMin"];
  readonly signal?: AbortSignal | undefined;
  /** Makes a member without a leader reject the call. */
  readonly requireLeader?: boolean | undefined;
  /**
   * Retries until the deadline instead of at most 100 times, and also retries a write that a member rejected
   * because it had no leader or is a learner.
   */
  readonly failsOver?: boolean | undefined;
  /**
   * Opens a stream with the current token. The caller must call `discardToken` if the server rejects it. By
   * default, every stream fetches a new token, as in clientv3.
   */
  readonly keepsToken?: boolean;
  /** Receives the encoded response of a unary call, and may throw instead of letting it be decoded. */
  readonly checkResponse?: ((message: Uint8Array) => void) | undefined;
  /** A further request header. Only the client of an embedded store sends one. */
  readonly header?: readonly [name: string, value: string] | undefined;
}

/** A failed attempt. `isSent` is false if the server certainly did not receive the request. */
interface Failure {
  readonly error: EtcdError;
  readonly isSent: boolean;
}

type Metadata = NonNullable<CallOptions["metadata"]>;

const maxAttempts = 100;
/** A call fails after this many rejected tokens. */
const tokenRetriesMax = 10;
const backoff = { firstMs: 25, failoverMaxMs: 250, jitter: 0.1 } as const;
const firstAttemptMsMin = 3_000;
export const apiVersionField = ["client-api-version", "3.7"] as const;
const authenticatePath = "/etcdserverpb.Auth/Authenticate";
const anonymous = metadataFor(undefined);

export class RpcClient {
  readonly channel: CallChannel;
  readonly #options: RpcOptions;
  readonly #closed = new AbortController();
  /** The request headers with the current token. Replaced whenever a token has been fetched. */
  #metadata = anonymous;
  #isTokenStale: boolean;
  /** The token request in flight, which all calls share. */
  #tokenRequest: Promise<void> | undefined;
  /** Why the token function has not produced a token yet. */
  #tokenError: EtcdError | undefined;

  /** Does not authenticate a `user` until the server demands it. */
  constructor(channel: CallChannel, options: RpcOptions = {}) {
    this.channel = channel;
    this.#options = options;
    if (typeof options.token === "string") this.#metadata = metadataFor(options.token);
    this.#isTokenStale = typeof options.token === "function";
  }

  get endpoints(): readonly string[] {
    return this.channel.endpoints;
  }

  /** Aborted by `close`. */
  get closed(): AbortSignal {
    return this.#closed.signal;
  }

  /** Closes the channel and fails all calls. */
  close(): void {
    this.#closed.abort();
    this.channel.close();
  }

  /**
   * Makes a unary call, retrying when that is safe.
   * @throws OutcomeUnknownError if the method is not repeatable and may have been applied, otherwise
   * ClientError.
   */
  async unary<Request, Response>(
    method: Method<"unary", Request, Response>,
    request: PlainInit<Request>,
    requestOptions: RequestOptions = {},
  ): Promise<Response> {
    const options = withDeadline(requestOptions);
    const message = encode(method.request, request);
    const hasToken = method.path !== authenticatePath;
    let previous: EtcdError | undefined;
    let tokenRetries = 0;

    for (let number = 0; ; number++) {
      if (hasToken && this.#isTokenStale) await this.#renewToken(options);

      const metadata = hasToken ? this.#metadata : anonymous;
      const deadlineMs = this.#attemptDeadline(method, number, options);
      const result = await this.#attempt(method.path, message, callOptionsOf(options, metadata, deadlineMs));
      if (!("isSent" in result)) {
        options.checkResponse?.(result);
        return decodeResponse(method.response, result);
      }

      const { error, isSent } = result;
      await this.#report(method.path, number, error);

      const mayContinue = this.#mayContinueAfter(number, options);
      const mayRenewToken =
        mayContinue && hasToken && this.needsNewToken(error.reason) && tokenRetries < tokenRetriesMax;
      if (mayRenewToken) {
        tokenRetries++;
        this.#discardTokenOf(metadata);
      } else if (!mayContinue || !this.#isRetryable(method, error, options)) {
        throw clientError(causedBy(error, previous), isContextDone(options), isSent && !method.isRepeatable);
      }

      previous = error;
      this.reportRetry(error);
      await this.#backOff(number + 1, options, error);
    }
  }

  /** Whether another attempt may follow the one with the zero-based `number`, whatever its error. */
  #mayContinueAfter(number: number, { failsOver }: RequestOptions): boolean {
    if (this.closed.aborted) return false;
    return failsOver || number + 1 < maxAttempts;
  }

  /** Keeps a token that another call has fetched since `rejected` was sent. */
  #discardTokenOf(rejected: typeof anonymous): void {
    if (rejected === this.#metadata) this.discardToken();
  }

  /**
   * Returns the call's deadline, or an earlier one for the first attempt of a repeatable call. A member that
   * has just been partitioned accepts a read and holds it for up to 14 s, so two thirds of the time are kept
   * for another member.
   */
  #attemptDeadline(
    method: Method<MethodKind, unknown, unknown>,
    number: number,
    { deadlineMs, failsOver }: RequestOptions,
  ): number | undefined {
    if (deadlineMs === undefined || number > 0) return deadlineMs;

    const mayFailOver = method.isRepeatable && failsOver && this.endpoints.length !== 1;
    if (!mayFailOver) return deadlineMs;

    const now = performance.now();
    return Math.min(deadlineMs, now + Math.max(firstAttemptMsMin, (deadlineMs - now) / 3));
  }

  /**
   * Waits only after each quorum of attempts, as clientv3 does, because every attempt goes to the next
   * endpoint.
   */
  async #backOff(attempt: number, options: RequestOptions, previous: EtcdError): Promise<void> {
    if (attempt % quorumOf(this.endpoints.length) !== 0) return;

    const { signal, failsOver } = options;
    const baseMs = failsOver ? Math.min(backoff.failoverMaxMs, backoff.firstMs * attempt) : backoff.firstMs;
    const waitMs = baseMs * (1 + backoff.jitter * (2 * Math.random() - 1));

    const leftMs = timeLeftMs(options);
    await pause(Math.min(waitMs, leftMs), signal);
    if (signal?.aborted) throw clientError(errors.contextCanceled(), true);
    if (leftMs < waitMs) throw clientError(causedBy(errors.contextDeadlineExceeded(), previous), true);
  }

  /** Makes one attempt. A request that the server certainly did not process is resent transparently. */
  #attempt(path: string, request: Uint8Array, options: CallOptions): Promise<AttemptResult> {
    return new Promise((resolve) => {
      const listener = new AttemptListener(resolve, () => this.#attempt(path, request, options));
      const send = (call: OpenCall): void => call.send(request, true);
      const fail = (cause: unknown): void => resolve({ error: EtcdError.from(cause), isSent: false });
      this.channel.latest = undefined;
      let call: OpenCall | undefined;
      try {
        call = this.channel.openNow(path, listener, options);
      } catch (cause) {
        fail(cause);
        return;
      }
      if (call !== undefined) send(call);
      else this.channel.open(path, listener, options).then(send, fail);
    });
  }

  async #report(path: string, number: number, error: EtcdError): Promise<void> {
    const { onFailedAttempt } = this.#options;
    if (onFailedAttempt === undefined) return;
    const { latest } = this.channel;
    const peer = latest && { ...latest.addresses, isSecure: latest.isSecure };
    await onFailedAttempt({ path, number, error, peer });
  }

  reportRetry(error: unknown): void {
    if (!this.closed.aborted) this.#options.onRetry?.(error);
  }

  #isRetryable(
    method: Method<MethodKind, unknown, unknown>,
    error: EtcdError,
    options: RequestOptions,
  ): boolean {
    if (error.reason === "noConnection") return true;
    if (options.failsOver && hasReason(error, "noLeader", "notSupportedForLearner")) return true;
    if (error.reason === "notSupportedForLearner") return this.endpoints.length > 1;
    if (!method.isRepeatable) return false;
    if (error.code === GrpcCode.deadlineExceeded || error.code === GrpcCode.canceled)
      return !isContextDone(options);
    return error.code === GrpcCode.unavailable && !isFatal(error);
  }

  /** Whether a stream that failed with `error` may work when it is reopened, possibly on another member. */
  isTransient(error: unknown, failsOver = false): boolean {
    if (!(error instanceof ClientError) || this.closed.aborted || isFatal(error)) return false;
    const { code, reason } = error;
    if (reason === "notSupportedForLearner") return failsOver || this.endpoints.length > 1;
    if (reason === "tooManyRequests") return true;
    return code === GrpcCode.unavailable || code === GrpcCode.internal || code === GrpcCode.canceled;
  }

  /** Whether a request that failed for `reason` may succeed with a new token. */
  needsNewToken(reason: ErrorReason | undefined): boolean {
    if (!this.#canFetchToken) return false;
    return reason === "userEmpty" || reason === "invalidAuthToken" || reason === "authOldRevision";
  }

  /** Makes the next call fetch a new token first. */
  discardToken(): void {
    this.#isTokenStale = this.#canFetchToken;
  }

  /**
   * Fetches a new token if there are credentials. No token is needed if the server has auth disabled.
   * @throws ClientError `authFailed` for a wrong name or password.
   */
  authenticate(options: RequestOptions = {}): Promise<void> {
    this.discardToken();
    return this.#renewToken(withDeadline(options));
  }

  /** A user without a password authenticates by certificate. */
  get #canFetchToken(): boolean {
    const { user, token } = this.#options;
    if (token !== undefined) return typeof token === "function";
    return user !== undefined && user.name !== "" && user.password !== "";
  }

  /** Replaces a stale token. If another call is already doing so, waits for it and takes over if it fails. */
  async #renewToken(options: RequestOptions): Promise<void> {
    const { token } = this.#options;
    while (this.#isTokenStale) {
      if (this.closed.aborted) throw new ClientError(new ConnectionClosingError());
      if (this.#tokenRequest === undefined) {
        const request = typeof token === "function" ? this.#callTokenFunction(token) : this.#signIn(options);
        this.#tokenRequest = request.finally(() => {
          this.#tokenRequest = undefined;
        });
        if (typeof token !== "function") return this.#tokenRequest;
      }
      await pauseUntil(options, options.signal, this.#tokenRequest);
      throwIfContextDone(options, this.#tokenError);
    }
  }

  #setToken(token: string | undefined): void {
    this.#metadata = metadataFor(token);
    this.#isTokenStale = false;
    this.#tokenError = undefined;
  }

  async #signIn(options: RequestOptions): Promise<void> {
    const { name, password } = this.#options.user!;
    const { authenticate } = await import("./methods/auth.ts");
    try {
      this.#setToken((await this.unary(authenticate, { name, password }, options)).token);
    } catch (error) {
      if (!hasReason(error, "authNotEnabled")) throw error;
      this.#setToken(undefined);
    }
  }

  /**
   * Calls the function until it returns a token or the client closes, whatever the deadlines of the waiting
   * calls.
   */
  #callTokenFunction(token: () => unknown): Promise<void> {
    const done = childController(this.closed);
    const call = async () => checkToken("its result", await token());
    const step = async (): Promise<void> => {
      this.#setToken(await callApplication("the token function", call, done.signal));
      done.abort();
    };
    return repeat(step, done.signal, (error) => {
      this.#tokenError = EtcdError.from(error);
      this.reportRetry(error);
    });
  }

  /**
   * Starts a server-streaming call. Iteration throws ClientError on failure; leaving the loop cancels the
   * call.
   */
  async serverStream<Request, Response>(
    method: Method<"server_streaming", Request, Response>,
    request: PlainInit<Request>,
    options: RequestOptions = {},
  ): Promise<MessageStream<Request, Response>> {
    const stream = await this.#open(method, options);
    stream.send(request);
    stream.halfClose();
    return stream;
  }

  /** Starts a bidirectional streaming call. In a browser, only the first request is certain to be sent. */
  duplex<Request, Response>(
    method: Method<"bidi_streaming", Request, Response>,
    options: RequestOptions = {},
  ): Promise<MessageStream<Request, Response>> {
    return this.#open(method, options);
  }

  async #open<Kind extends MethodKind, Request, Response>(
    method: Method<Kind, Request, Response>,
    requestOptions: RequestOptions,
  ): Promise<MessageStream<Request, Response>> {
    const options = withDeadline(requestOptions);
    if (!options.keepsToken || this.#metadata === anonymous) this.discardToken();
    await this.#renewToken(options);
    const stream = new MessageStream(method, () => isContextDone(options));
    try {
      stream.attach(await this.channel.open(method.path, stream, callOptionsOf(options, this.#metadata)));
      return stream;
    } catch (error) {
      throw clientError(error, isContextDone(options));
    }
  }
}

/** @throws TypeError, without quoting the token, if it is not a valid header value. */
export function checkToken(name: string, token: unknown): string {
  if (typeof token !== "string") throw new TypeError(`${name} must be a string, got ${typeof token}`);
  if (/^[ -~]*$/.test(token) && token === token.trim()) return token;
  throw new TypeError(`${name} must be printable ASCII, without a line break or surrounding spaces`);
}

/** The request headers for a token, without and with the header that requires a leader. */
function metadataFor(token: string | undefined): { readonly any: Metadata; readonly leader: Metadata } {
  const any: Metadata = [apiVersionField, ...(token ? [["token", token] as const] : [])];
  return { any, leader: [...any, ["hasleader", "true"]] };
}

function callOptionsOf(
  options: RequestOptions,
  { any, leader }: typeof anonymous,
  deadlineMs = options.deadlineMs,
): CallOptions {
  const metadata = options.requireLeader ? leader : any;
  return {
    metadata: options.header ? [...metadata, options.header] : metadata,
    deadlineMs,
    deadlineMsMin: options.deadlineMsMin,
    signal: options.signal,
  };
}

type AttemptResult = Uint8Array | Failure;

/**
 * Collects the result of one attempt. It is not an object literal: after a burst of slow calls, V8 would
 * allocate those in the old generation, and each would keep its response until a full garbage collection.
 */
class AttemptListener implements StreamListener {
  readonly #resolve: (result: AttemptResult | Promise<AttemptResult>) => void;
  readonly #resend: () => Promise<AttemptResult>;
  #response: Uint8Array | undefined;

  constructor(
    resolve: (result: AttemptResult | Promise<AttemptResult>) => void,
    resend: () => Promise<AttemptResult>,
  ) {
    this.#resolve = resolve;
    this.#resend = resend;
  }

  onMessage(message: Uint8Array): boolean {
    this.#response = message;
    return true;
  }

  onEnd(error: EtcdError | undefined, isUnprocessed: boolean): void {
    if (error === undefined && this.#response !== undefined) this.#resolve(this.#response);
    else if (isUnprocessed) this.#resolve(Promise.resolve().then(this.#resend));
    else this.#resolve({ error: error ?? noResponse(), isSent: true });
  }
}

const noResponse = () => new EtcdError(GrpcCode.internal, "cardinality violation: no response message");

/** Whether an embedded server has stopped for good. Only the in-process channel attaches a cause. */
const isFatal = ({ reason, cause }: ClientError | EtcdError): boolean =>
  reason === "stopped" && cause !== undefined;

/** Attaches the previous attempt's error to a timeout, which it usually explains. */
function causedBy(error: EtcdError, previous: EtcdError | undefined): EtcdError {
  if (previous === undefined || error.code !== GrpcCode.deadlineExceeded) return error;
  return new EtcdError(error.code, error.message, { reason: error.reason, cause: previous });
}

function withDeadline(options: RequestOptions): RequestOptions {
  const { timeoutMs, deadlineMs } = options;
  if (timeoutMs === undefined || deadlineMs !== undefined) return options;
  return { ...options, deadlineMs: performance.now() + timeoutMs };
}

function isContextDone(options: RequestOptions): boolean {
  // Timers can fire slightly early.
  return options.signal?.aborted === true || timeLeftMs(options) <= 2;
}

/**
 * @throws ClientError if the signal has aborted or the deadline has passed. `previous` explains a timeout.
 */
export function throwIfContextDone(options: RequestOptions, previous?: EtcdError): void {
  if (!isContextDone(options)) return;
  const error = options.signal?.aborted ? errors.contextCanceled() : errors.contextDeadlineExceeded();
  throw clientError(causedBy(error, previous), true);
}
