/**
 * A client for etcd's gRPC services, with streams, clientv3's retry and deadline behaviour, and automatic
 * renewal of auth tokens.
 *
 * const client = await Client.connect({ endpoints: ["127.0.0.1:2379"] });
 *     const { kvs } = await client.unary(range, { key }, { timeoutMs: 5_000 });
 *     client.close();
 */

import { setTimeout as delay } from "node:timers/promises";
import type { MethodKind, PlainInit } from "../codec/message-table.ts";
import { decode, encode } from "../codec/messages.ts";
import { EtcdError, GrpcCode, hasReason } from "../errors/etcd-error.ts";
import type { ErrorReason } from "../errors/reasons.ts";
import { errors } from "../errors/table.ts";
import { quorumOf } from "../lib/quorum.ts";
import type { Field } from "../transport/hpack/encoder.ts";
import {
  type CallChannel,
  type CallOptions,
  Channel,
  type ChannelOptions,
  type OpenCall,
} from "./channel.ts";
import { clientError } from "./client-error.ts";
import { MessageStream } from "./message-stream.ts";
import type { Method } from "./methods/method.ts";

export interface ClientOptions extends ChannelOptions {
  readonly endpoints: readonly string[];
  /** A channel to use instead of connecting to `endpoints`. */
  readonly channel?: CallChannel;
  readonly user?: { readonly name: string; readonly password: string } | undefined;
  /** An auth token to use instead of `user`. It is never renewed. */
  readonly token?: string | undefined;
  /** Timeout for the initial authentication. Default: none. */
  readonly connectTimeoutMs?: number | undefined;
  /**
   * Called for every failed attempt of a unary call, including the last. A returned promise is awaited before
   * the call is retried or fails.
   */
  readonly onFailedAttempt?: ((attempt: FailedAttempt) => unknown) | undefined;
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
  readonly signal?: AbortSignal | undefined;
  /** Makes a member without a leader reject the call. */
  readonly requireLeader?: boolean;
}

const maxAttempts = 100;
const backoffMs = 25;
const backoffJitter = 0.1;
const apiVersion = "3.7";

export class Client {
  readonly channel: CallChannel;
  readonly #options: ClientOptions;
  readonly #closed = new AbortController();
  #token: string | undefined;

  /** Does not authenticate. Use `connect` if there is a `user`. */
  constructor(options: ClientOptions) {
    this.#options = options;
    this.#token = options.token;
    this.channel = options.channel ?? new Channel(options.endpoints, options);
  }

  /**
   * Creates a client and, if there is a `user`, authenticates. Rejects if authentication fails or times out.
   */
  static async connect(options: ClientOptions): Promise<Client> {
    const client = new Client(options);
    try {
      const { connectTimeoutMs } = options;
      await client.#authenticate(
        connectTimeoutMs === undefined ? {} : { deadlineMs: performance.now() + connectTimeoutMs },
      );
      return client;
    } catch (error) {
      client.close();
      throw error;
    }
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
   * @throws ClientError
   */
  async unary<Request, Response>(
    method: Method<"unary", Request, Response>,
    request: PlainInit<Request>,
    options: RequestOptions = {},
  ): Promise<Response> {
    const callOptions = withDeadline(options);
    try {
      return decode(
        method.response,
        await this.#callWithRetries(method, encode(method.request, request), callOptions),
      );
    } catch (error) {
      throw clientError(error, isContextDone(callOptions));
    }
  }

  async #callWithRetries(
    method: Method<MethodKind, unknown, unknown>,
    request: Uint8Array,
    options: RequestOptions,
  ): Promise<Uint8Array> {
    for (let number = 0; ; number++) {
      await this.#backOff(number, options);
      this.channel.latest = undefined;
      const error = await this.#attempt(method.path, request, options).catch((failure) =>
        EtcdError.from(failure),
      );
      if (!(error instanceof EtcdError)) return error;
      await this.#report(method.path, number, error);
      if (number + 1 >= maxAttempts || this.closed.aborted) throw error;
      if (isContextError(error)) {
        if (isContextDone(options)) throw error;
      } else if (this.needsNewToken(error.reason)) await this.#authenticate(options);
      else if (!this.#isRetryable(method, error)) throw error;
    }
  }

  async #backOff(attempt: number, { signal, deadlineMs }: RequestOptions): Promise<void> {
    const quorum = quorumOf(this.endpoints.length);
    if (attempt === 0 || attempt % quorum !== 0) return;
    const waitMs = backoffMs * (1 + backoffJitter * (2 * Math.random() - 1));
    const remainingMs = deadlineMs === undefined ? waitMs : deadlineMs - performance.now();
    await delay(Math.max(0, Math.min(waitMs, remainingMs)), undefined, signal ? { signal } : {}).catch(
      () => {},
    );
    if (signal?.aborted) throw errors.contextCanceled();
    if (remainingMs < waitMs) throw errors.contextDeadlineExceeded();
  }

  /** Makes one attempt. A request that the server certainly did not process is resent transparently. */
  async #attempt(path: string, request: Uint8Array, options: RequestOptions): Promise<Uint8Array> {
    for (;;) {
      const ended = Promise.withResolvers<Uint8Array | "unprocessed">();
      let response: Uint8Array | undefined;
      const call = await this.channel.open(
        path,
        {
          onMessage: (message) => {
            response = message;
            return true;
          },
          onEnd: (error, isUnprocessed) => {
            if (error === undefined && response !== undefined) ended.resolve(response);
            else if (isUnprocessed) ended.resolve("unprocessed");
            else
              ended.reject(
                error ?? new EtcdError(GrpcCode.internal, "cardinality violation: no response message"),
              );
          },
        },
        this.#callOptions(options),
      );
      call.send(request);
      call.halfClose();
      const result = await ended.promise;
      if (result !== "unprocessed") return result;
    }
  }

  #callOptions({ deadlineMs, signal, requireLeader }: RequestOptions): CallOptions {
    const metadata: Field[] = [["client-api-version", apiVersion]];
    if (requireLeader) metadata.push(["hasleader", "true"]);
    if (this.#token) metadata.push(["token", this.#token]);
    return { metadata, deadlineMs, signal };
  }

  async #report(path: string, number: number, error: EtcdError): Promise<void> {
    const { latest } = this.channel;
    const peer = latest && { ...latest.addresses, isSecure: latest.isSecure };
    await this.#options.onFailedAttempt?.({ path, number, error, peer });
  }

  /**
   * Whether a request that failed for `reason` may succeed with a new token. Opening a stream always
   * fetches a new token.
   */
  needsNewToken(reason: ErrorReason | undefined): boolean {
    if (this.#options.token !== undefined) return false;
    if (reason === "userEmpty") return this.#credentials !== undefined;
    return reason === "invalidAuthToken" || reason === "authOldRevision";
  }

  /**
   * The name and password, or undefined if either is missing. A user without a password authenticates by
   * certificate.
   */
  get #credentials(): ClientOptions["user"] {
    const { user } = this.#options;
    return user === undefined || user.name === "" || user.password === "" ? undefined : user;
  }

  #isRetryable(method: Method<MethodKind, unknown, unknown>, error: EtcdError): boolean {
    if (error.reason === "notSupportedForLearner" && this.endpoints.length > 1) return true;
    return method.isRepeatable && error.code === GrpcCode.unavailable;
  }

  /** Fetches a token if there are credentials. No token is needed if the server has auth disabled. */
  async #authenticate(options: RequestOptions): Promise<void> {
    const credentials = this.#credentials;
    if (credentials === undefined) return;
    const { authenticate } = await import("./methods/auth.ts");
    try {
      const { name, password } = credentials;
      this.#token = (await this.unary(authenticate, { name, password }, options)).token;
    } catch (error) {
      if (!hasReason(error, "authNotEnabled")) throw error;
      this.#token = undefined;
    }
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

  /** Starts a bidirectional streaming call. */
  duplex<Request, Response>(
    method: Method<"bidi_streaming", Request, Response>,
    options: RequestOptions = {},
  ): Promise<MessageStream<Request, Response>> {
    return this.#open(method, options);
  }

  async #open<Kind extends MethodKind, Request, Response>(
    method: Method<Kind, Request, Response>,
    options: RequestOptions,
  ): Promise<MessageStream<Request, Response>> {
    const callOptions = withDeadline(options);
    await this.#authenticate(callOptions);
    const stream = new MessageStream(method, () => isContextDone(callOptions));
    try {
      const call: OpenCall = await this.channel.open(method.path, stream, this.#callOptions(callOptions));
      stream.attach(call);
      return stream;
    } catch (error) {
      throw clientError(error, isContextDone(callOptions));
    }
  }
}

function withDeadline(options: RequestOptions): RequestOptions {
  const { timeoutMs, deadlineMs } = options;
  if (timeoutMs === undefined || deadlineMs !== undefined) return options;
  return { ...options, deadlineMs: performance.now() + timeoutMs };
}

function isContextDone({ deadlineMs, signal }: RequestOptions): boolean {
  // Timers can fire slightly early.
  return signal?.aborted === true || (deadlineMs !== undefined && performance.now() >= deadlineMs - 1);
}

const isContextError = ({ code }: EtcdError): boolean =>
  code === GrpcCode.deadlineExceeded || code === GrpcCode.canceled;
