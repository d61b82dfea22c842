/**
 * A call channel to an embedded server. It invokes the same handlers as the network listeners, without a
 * socket.
 */

import { EtcdClient } from "../../client/api/etcd-client.ts";
import { Hooks } from "../../client/api/hooks.ts";
import { TimedPuts } from "../../client/api/timed-put.ts";
import type { CallChannel, CallOptions, OpenCall, StreamListener } from "../../client/call-channel.ts";
import { ConnectionClosingError } from "../../client/client-error.ts";
import type { Method } from "../../client/methods/method.ts";
import { type RequestOptions, RpcClient, type User } from "../../client/rpc-client.ts";
import { EtcdError } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import type { PlainInit } from "../../codec/services.ts";
import { holdProcess } from "../../lib/runtime/process/lifetime.ts";
import { systemClock } from "../../lib/runtime/system-clock.ts";
import type { GrpcRoutes, Metadata, Peer } from "../../transport/grpc.ts";
import { joinParts, LocalCall } from "../../transport/local/local-call.ts";
import { CallsInFlight } from "./calls-in-flight.ts";

const peer: Peer = { address: "in-process", secure: true };

export interface LocalServer {
  /** Those of the current member. Undefined while it restarts, and after it has ended. */
  readonly routes: GrpcRoutes | undefined;
  readonly hasEnded: boolean;
  /** Returns the fatal error that stopped the server, if any. */
  failure(): Error | undefined;
  /** Calls `listener` after each restart, and at the end. Returns a function that removes it. */
  onChange(listener: () => void): () => void;
}

/** Creates a client for a server in this process. */
export function inProcessClient(server: LocalServer, user: User | undefined): EtcdClient {
  const rpc = new LocalRpcClient(new LocalChannel(server), { user, onRetry: new Hooks({}).onRetry });
  return new EtcdClient(rpc, undefined, { calls: rpc.calls, timedPuts: new TimedPuts() });
}

/** Tracks each unary call with all its attempts, because it may have to sign in between two of them. */
class LocalRpcClient extends RpcClient {
  readonly calls = new CallsInFlight();

  override unary<Request, Response>(
    method: Method<"unary", Request, Response>,
    request: PlainInit<Request>,
    options?: RequestOptions,
  ): Promise<Response> {
    return this.calls.track(super.unary(method, request, options));
  }
}

class LocalChannel implements CallChannel {
  readonly endpoints = ["in-process"];
  readonly connectError = undefined;
  latest: CallChannel["latest"];
  readonly #server: LocalServer;
  readonly #calls = new Set<ListenedCall>();
  /** Wake the calls that wait for a restart. */
  readonly #waiting = new Set<() => void>();
  readonly #unsubscribe: () => void;
  #isClosed = false;

  constructor(server: LocalServer) {
    this.#server = server;
    // As after a lost connection, watches and keep-alives then resume on the new member.
    this.#unsubscribe = server.onChange(() => this.#endCalls(errors.stopped()));
  }

  get isConnected(): boolean {
    return this.#server.routes !== undefined;
  }

  async open(path: string, listener: StreamListener, options: CallOptions = {}): Promise<OpenCall> {
    for (;;) {
      const call = this.openNow(path, listener, options);
      if (call !== undefined) return call;
      await this.#untilRestarted(options);
    }
  }

  /**
   * Also resolves when the channel or the server is closed, or the signal is aborted. @throws EtcdError at
   * the deadline.
   */
  async #untilRestarted({ signal, deadlineMs }: CallOptions): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const wake = () => resolve();
    const expire = () => reject(errors.contextDeadlineExceeded());
    const timer =
      deadlineMs === undefined ? undefined : systemClock.after(deadlineMs - performance.now(), expire);
    this.#waiting.add(wake);
    signal?.addEventListener("abort", wake);

    await promise.finally(() => {
      timer?.cancel();
      this.#waiting.delete(wake);
      signal?.removeEventListener("abort", wake);
    });
  }

  openNow(path: string, listener: StreamListener, options: CallOptions = {}): OpenCall | undefined {
    const { signal, deadlineMs } = options;
    const { routes, hasEnded } = this.#server;
    if (this.#isClosed) throw new ConnectionClosingError();
    if (signal?.aborted) throw errors.contextCanceled();
    if (hasEnded) throw this.#withFailure(errors.stopped());
    if (routes === undefined) return undefined;

    const timeoutMs = deadlineMs === undefined ? undefined : Math.max(0, deadlineMs - performance.now());
    const local = new LocalCall(routes, { path, metadata: metadataOf(options), peer, timeoutMs });
    const onAbort = () => call.abort(errors.contextCanceled());
    const wrappedListener: StreamListener = {
      onMessage: (message) => listener.onMessage(message),
      onEnd: (error, isUnseen) => listener.onEnd(error && this.#withFailure(error), isUnseen),
    };
    const releaseProcess = holdProcess();
    const call = new ListenedCall(local, wrappedListener, () => {
      releaseProcess();
      this.#calls.delete(call);
      signal?.removeEventListener("abort", onAbort);
    });
    this.#calls.add(call);
    signal?.addEventListener("abort", onAbort, { once: true });
    return call;
  }

  /** Attaches the fatal error as `cause`, because etcd's "server stopped" error gives no reason. */
  #withFailure(error: EtcdError): EtcdError {
    const cause = this.#server.failure();
    if (cause === undefined || error.reason !== "stopped") return error;
    return new EtcdError(error.code, error.message, { cause, reason: error.reason });
  }

  /** No-op: the channel has exactly one server. */
  setEndpoints(): void {}

  close(): void {
    this.#isClosed = true;
    this.#unsubscribe();
    this.#endCalls(new ConnectionClosingError());
  }

  #endCalls(error: EtcdError): void {
    for (const call of [...this.#calls]) call.abort(error);
    for (const wake of [...this.#waiting]) wake();
  }
}

/** Adapts a `LocalCall` to the listener interface that network calls use. */
class ListenedCall implements OpenCall {
  readonly #call: LocalCall;
  readonly #listener: StreamListener;
  readonly #onFinished: () => void;
  /** Resolves when all messages sent so far have reached the handler. */
  #sent: Promise<void> | undefined;
  #isFinished = false;
  #onTake = () => {};

  constructor(call: LocalCall, listener: StreamListener, onFinished: () => void) {
    this.#call = call;
    this.#listener = listener;
    this.#onFinished = onFinished;
    void this.#deliver();
  }

  send(message: Uint8Array, isLast = false): void {
    this.#sent = this.#forward(message, this.#sent);
    if (isLast) this.halfClose();
  }

  /**
   * Delivers a message after the previous one, yielding if the event-loop time budget is spent. Local calls
   * can complete without I/O, so a loop of calls would otherwise starve the event loop.
   */
  async #forward(message: Uint8Array, before: Promise<void> | undefined): Promise<void> {
    if (before) await before;
    if (systemClock.iterationBudget.isOver()) await new Promise<void>(systemClock.nextIteration);
    await this.#call.send(message);
  }

  halfClose(): void {
    if (this.#sent) void this.#sent.then(() => this.#call.halfClose());
    else this.#call.halfClose();
  }

  resume(): void {
    this.#onTake();
  }

  cancel(): void {
    if (this.#isFinished) return;
    this.#finish();
    this.#call.cancel();
  }

  /**
   * Fails the call with `error`, because the channel was closed, the member has stopped or the caller's
   * signal was aborted.
   */
  abort(error: EtcdError): void {
    if (this.#isFinished) return;
    this.cancel();
    this.#listener.onEnd(error, false);
  }

  async #deliver(): Promise<void> {
    let error: EtcdError | undefined;
    try {
      for (let parts = await this.#call.next(); parts !== undefined; parts = await this.#call.next()) {
        if (this.#isFinished) return;
        // A copy, because the application may modify its bytes and the server may have cached them.
        if (this.#listener.onMessage(new Uint8Array(joinParts(parts)))) continue;
        await new Promise<void>((resolve) => {
          this.#onTake = resolve;
        });
      }
    } catch (cause) {
      error = EtcdError.from(cause);
    }
    if (this.#isFinished) return;
    this.#finish();
    this.#listener.onEnd(error, false);
  }

  #finish(): void {
    this.#isFinished = true;
    this.#onFinished();
  }
}

function metadataOf({ metadata = [] }: CallOptions): Metadata {
  const fields = metadata as readonly (readonly [string, string])[];
  return {
    get: (name) => fields.find(([known]) => known === name)?.[1],
    entries: () => fields,
  };
}
