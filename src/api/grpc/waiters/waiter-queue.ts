/**
 * Enqueues Lock and Campaign calls, waits until they reach the head of their queue, and removes the waiters
 * of abandoned calls.
 */

import { before } from "../../../client/concurrency/waiter-keys.ts";
import { EtcdError, GrpcCode } from "../../../codec/errors/etcd-error.ts";
import { errors } from "../../../codec/errors/table.ts";
import type { PlainMessages, ResponseHeader } from "../../../codec/gen/plain.ts";
import { decode, encode } from "../../../codec/messages.ts";
import type { PlainInit, PlainName } from "../../../codec/services.ts";
import { prefixEnd } from "../../../lib/bytes.ts";
import type { Clock } from "../../../lib/clock.ts";
import type { Logger } from "../../../lib/logger.ts";
import { type Caller, rootName } from "../../../state/auth/caller.ts";
import { checkRange, checkWrite } from "../../../state/auth/permission.ts";
import type { WatchHub } from "../../../state/mvcc/watch/watch-hub.ts";
import type { GrpcCall, GrpcRoutes, SingleRequestHandler } from "../../../transport/grpc.ts";
import { type AuthSource, callerOf } from "../caller.ts";
import { unary } from "../handler.ts";
import { keepAuthorized } from "../keep-authorized.ts";
import { InternalClient } from "./internal-client.ts";
import { KeyWatch } from "./key-watch.ts";
import { enqueueWaiter, firstOf, read, removeWaiter, type Waiter } from "./waiter.ts";

/** The memory of a waiting call, with its internal calls and watchers. */
export const waiterBytes = 6 * 1024;
/** TTL of the lease granted to callers that supply none, as in etcd. */
const defaultLeaseSeconds = 60;
/** An abandoned waiter blocks all later ones, so its removal is retried. */
const removeAttemptsMax = 60;
const removeRetryMs = 1_000;

/** The server interface that the Lock and Election services need. */
export interface WaiterQueueServer extends AuthSource {
  readonly watchHub: WatchHub;
  readonly logger: Logger;
  readonly clock: Clock;
}

export interface Acquisition {
  readonly waiter: Waiter;
  /** Header of the request that confirmed the acquisition. */
  readonly header: ResponseHeader;
}

export interface PinnedClient {
  readonly client: InternalClient;
  release(): void;
}

/** The peer that the audit log shows when the server cleans up after a caller. */
const internalPeer = { address: "internal", secure: true };

export class WaiterQueue {
  readonly #server: WaiterQueueServer;
  readonly #routes: GrpcRoutes;

  constructor(server: WaiterQueueServer, routes: GrpcRoutes) {
    this.#server = server;
    this.#routes = routes;
  }

  /** For a call that makes one request, which is cancelled with it. */
  clientFor(call: GrpcCall): InternalClient {
    return new InternalClient(this.#routes, call).cancelledWith(call);
  }

  /**
   * For a long-running call whose token has already been accepted for a request. The caller
   * is identified once, so token expiry does not fail the call; permissions are still checked on each
   * request.
   *
   * Until `release` is called, `call` fails as soon as its user may no longer read `prefix` or write
   * `ownKey`.
   */
  async pinnedClientFor(call: GrpcCall, prefix: Uint8Array, ownKey?: Uint8Array): Promise<PinnedClient> {
    const server = this.#server;
    const { state } = server.auth;
    const caller = await callerOf(server, call);
    const check = (current: Caller | undefined) => {
      checkRange(state, current, prefix, prefixEnd(prefix));
      if (ownKey !== undefined) checkWrite(state, current, ownKey);
    };
    // Permissions may have changed since the call's first request.
    check(caller && { ...caller, authRevision: state.revision });
    const client = new InternalClient(this.#routes, call, caller?.username);
    return { client, release: keepAuthorized(server, call, caller, check) };
  }

  watchFor(call: GrpcCall): KeyWatch {
    const watch = new KeyWatch(this.#server.watchHub);
    call.onCancel(() => watch.close());
    return watch;
  }

  /**
   * Resolves when the waiter for `name` and `lease` is at the head of the queue.
   * `createLostError` creates the error for a waiter whose key is deleted first. The waiter is removed if the
   * call fails or is cancelled.
   */
  async acquire(
    call: GrpcCall,
    request: { readonly name: Uint8Array; readonly lease: bigint; readonly value: Uint8Array | undefined },
    createLostError: () => EtcdError,
  ): Promise<Acquisition> {
    const client = new InternalClient(this.#routes, call);
    const isImplicitLease = request.lease === 0n;
    const lease = isImplicitLease ? (await client.grant(defaultLeaseSeconds)).ID : request.lease;
    // Renew the lease, as etcd does. If it does not exist, the enqueuing transaction reports that.
    if (!isImplicitLease) await client.keepAlive(lease).catch(() => {});
    // Not aborted on cancellation: the result is needed to undo the transaction.
    const waiter = await enqueueWaiter(client, { ...request, lease });
    let pinned: PinnedClient | undefined;
    try {
      if (!waiter.isFirst || call.cancelled)
        pinned = await this.pinnedClientFor(call, waiter.prefix, waiter.key);
      const header =
        pinned && !waiter.isFirst
          ? await this.#wait(pinned.client, call, waiter, createLostError)
          : waiter.header;
      if (call.cancelled) throw errors.contextCanceled();
      return { waiter, header };
    } catch (error) {
      // An existing key at the head of the queue is a lock held by an earlier call, and must stay.
      if (isImplicitLease || waiter.isNew || !waiter.isFirst) {
        const userClient = pinned?.client ?? client;
        // A caller that has lost its permissions cannot remove its key, which would block every later waiter.
        const root = new InternalClient(
          this.#routes,
          { path: call.path, metadata: new Map(), peer: internalPeer },
          rootName,
        );
        const remove = () =>
          (isImplicitLease ? userClient.revoke(lease) : removeWaiter(userClient, waiter)).catch(
            (cause: unknown) => {
              if (EtcdError.from(cause).code === GrpcCode.unavailable) throw cause;
              return removeWaiter(root, waiter);
            },
          );
        void this.#retryRemoval(remove);
      }
      throw error;
    } finally {
      pinned?.release();
    }
  }

  async #wait(
    client: InternalClient,
    call: GrpcCall,
    waiter: Waiter,
    createLostError: () => EtcdError,
  ): Promise<ResponseHeader> {
    const watch = this.watchFor(call);
    try {
      for (;;) {
        // A single transaction checks atomically that the key still exists and has no predecessor.
        const { responses, header } = await client.txn({
          success: [read(waiter.key), { request_range: before(waiter.prefix, waiter.createRevision) }],
        });
        if (firstOf(responses[0])?.create_revision !== waiter.createRevision) throw createLostError();
        const predecessor = firstOf(responses[1]);
        if (!predecessor) return header!;
        if (call.cancelled) throw errors.contextCanceled();
        const startRevision = Number(header!.revision) + 1;
        watch.watch([
          { key: predecessor.key, startRevision, noPut: true },
          { key: waiter.key, startRevision, noPut: true },
        ]);
        await watch.next();
        if (call.cancelled) throw errors.contextCanceled();
      }
    } finally {
      watch.close();
    }
  }

  async #retryRemoval(attempt: () => Promise<unknown>, attemptsLeft = removeAttemptsMax): Promise<void> {
    try {
      await attempt();
    } catch (error) {
      const { message } = EtcdError.from(error);
      if (attemptsLeft > 1)
        this.#server.clock.after(removeRetryMs, () => void this.#retryRemoval(attempt, attemptsLeft - 1));
      else this.#server.logger.warn("failed to remove lock or election waiter", { error: message });
    }
  }
}

/** Converts an error to code Unknown with the same message, as etcd does for all errors in these services. */
export function asUnknown(error: unknown): EtcdError {
  const { message, reason } = EtcdError.from(error);
  // The write that would have enqueued the waiter was not proposed, and the client retries only with the
  // original code.
  if (reason === "noConnection") return errors.noConnection();
  return new EtcdError(GrpcCode.unknown, message, { reason });
}

/** Creates the handler of a unary Lock or Election method. */
export function concurrencyHandler<Input extends PlainName, Output extends PlainName>(
  input: Input,
  output: Output,
  handle: (request: PlainMessages[Input], call: GrpcCall) => Promise<PlainInit<PlainMessages[Output]>>,
): SingleRequestHandler {
  return unary((call, bytes) => {
    handle(decode(input, bytes), call).then(
      (response) => call.respond(encode(output, response)),
      (error: unknown) => call.fail(asUnknown(error)),
    );
  });
}
