/**
 * Enqueues Lock and Campaign calls, waits until they reach the head of their queue, and removes the waiters
 * of abandoned calls.
 */
import { type Caller, rootName } from "../../auth/caller.ts";
import { checkRange, checkWrite } from "../../auth/permission.ts";
import { before } from "../../client/concurrency/place.ts";
import { prefixEnd } from "../../client/prefix-end.ts";
import { EtcdError, GrpcCode } from "../../errors/etcd-error.ts";
import { errors } from "../../errors/table.ts";
import type { ResponseHeader } from "../../gen/plain/etcdserverpb/rpc.ts";
import type { Timer } from "../../lib/clock.ts";
import type { Logger } from "../../lib/logger.ts";
import type { WatchHub } from "../../mvcc/watch/watch-hub.ts";
import type { GrpcCall, GrpcRoutes } from "../../transport/grpc.ts";
import { type AuthSource, callerOf } from "../caller.ts";
import { keepAuthorized } from "../keep-authorized.ts";
import { KeyWatch } from "./key-watch.ts";
import { OwnClient } from "./own-client.ts";
import { firstOf, leavePlace, type Place, read, takePlace } from "./place.ts";

/** Maximum number of waiting calls. */
const waitingMax = 10_000;
/** TTL of the lease granted to callers that supply none, as in etcd. */
const ownLeaseSeconds = 60;
/** An abandoned waiter blocks all later ones, so its removal is retried. */
const leaveAttemptsMax = 60;
const leaveAgainMs = 1_000;

/** The server interface that the Lock and Election services need. */
export interface PlacesServer extends AuthSource {
  readonly watchHub: WatchHub;
  readonly logger: Logger;
  after(delayMs: number, callback: () => void): Timer;
}

export interface Turn {
  readonly place: Place;
  /** Header of the request that confirmed the acquisition. */
  readonly header: ResponseHeader;
}

export interface Lasting {
  readonly client: OwnClient;
  release(): void;
}

/** The peer that the audit log shows when the server cleans up after a caller. */
const internalPeer = { address: "internal", secure: true };

export class Places {
  readonly #server: PlacesServer;
  readonly #routes: GrpcRoutes;
  #waiting = 0;

  constructor(server: PlacesServer, routes: GrpcRoutes) {
    this.#server = server;
    this.#routes = routes;
  }

  clientFor(call: GrpcCall): OwnClient {
    return new OwnClient(this.#routes, call);
  }

  /**
   * Like `clientFor`, for a long-running call whose token has already been accepted for a request. The caller
   * is identified once, so token expiry does not fail the call; permissions are still checked on each
   * request.
   *
   * Until `release` is called, `call` fails as soon as its user may no longer read `prefix` or write
   * `ownKey`.
   */
  async lastingClientFor(call: GrpcCall, prefix: Uint8Array, ownKey?: Uint8Array): Promise<Lasting> {
    const server = this.#server;
    const { state } = server.auth;
    const caller = await callerOf(server, call);
    const check = (current: Caller | undefined) => {
      checkRange(state, current, prefix, prefixEnd(prefix));
      if (ownKey !== undefined) checkWrite(state, current, ownKey);
    };
    // Permissions may have changed since the call's first request.
    check(caller && { ...caller, authRevision: state.revision });
    const client = new OwnClient(this.#routes, call, caller?.username);
    return { client, release: keepAuthorized(server, call, caller, check) };
  }

  watchFor(call: GrpcCall): KeyWatch {
    const watch = new KeyWatch(this.#server.watchHub);
    call.onCancel(() => watch.close());
    return watch;
  }

  /**
   * Resolves when the waiter for `name` and `lease` is at the head of the queue and its lease is alive.
   * `createLostError` creates the error for a waiter whose key is deleted first. The waiter is removed if the
   * call fails or is cancelled.
   */
  async turn(
    call: GrpcCall,
    asked: { readonly name: Uint8Array; readonly lease: bigint; readonly value: Uint8Array | undefined },
    ended: () => EtcdError,
  ): Promise<Turn> {
    const client = this.clientFor(call);
    const isOwnLease = asked.lease === 0n;
    const lease = isOwnLease ? (await client.grant(ownLeaseSeconds)).ID : asked.lease;
    // Renew the lease, as etcd does. If it does not exist, the enqueuing transaction reports that.
    if (!isOwnLease) await client.keepAlive(lease).catch(() => {});
    // Not aborted on cancellation: the result is needed to undo the transaction.
    const place = await takePlace(client, { ...asked, lease });
    let lasting: Lasting | undefined;
    try {
      if (!place.isFirst || call.cancelled)
        lasting = await this.lastingClientFor(call, place.prefix, place.key);
      const header =
        lasting && !place.isFirst ? await this.#wait(lasting.client, call, place, ended) : place.header;
      if (call.cancelled) throw errors.contextCanceled();
      return { place, header };
    } catch (error) {
      // An existing key at the head of the queue is a lock held by an earlier call, and must stay.
      if (isOwnLease || place.isNew || !place.isFirst) {
        const own = lasting?.client ?? client;
        // A caller that has lost its permissions cannot remove its key, which would block every later waiter.
        const root = new OwnClient(
          this.#routes,
          { path: call.path, metadata: new Map(), peer: internalPeer },
          rootName,
        );
        const leave = () =>
          (isOwnLease ? own.revoke(lease) : leavePlace(own, place)).catch((cause: unknown) => {
            if (EtcdError.from(cause).code === GrpcCode.unavailable) throw cause;
            return leavePlace(root, place);
          });
        void this.#undo(leave);
      }
      throw error;
    } finally {
      lasting?.release();
    }
  }

  async #wait(
    client: OwnClient,
    call: GrpcCall,
    place: Place,
    ended: () => EtcdError,
  ): Promise<ResponseHeader> {
    if (this.#waiting >= waitingMax) throw errors.tooManyRequests();
    this.#waiting++;
    const watch = this.watchFor(call);
    try {
      for (;;) {
        // A single transaction checks atomically that the key still exists and has no predecessor.
        const { responses, header } = await client.txn({
          success: [read(place.key), { request_range: before(place.prefix, place.createRevision) }],
        });
        if (firstOf(responses[0])?.create_revision !== place.createRevision) throw ended();
        const inFront = firstOf(responses[1]);
        if (!inFront) return await this.#certain(client, place, header!, ended);
        if (call.cancelled) throw errors.contextCanceled();
        const startRevision = Number(header!.revision) + 1;
        watch.watch([
          { key: inFront.key, startRevision, noPut: true },
          { key: place.key, startRevision, noPut: true },
        ]);
        await watch.next();
        if (call.cancelled) throw errors.contextCanceled();
      }
    } finally {
      watch.close();
      this.#waiting--;
    }
  }

  /**
   * Confirms an acquisition. The key of an expired lease exists until the revocation is applied, so this
   * renews the lease on the leader and then reads the key again.
   */
  async #certain(
    client: OwnClient,
    place: Place,
    header: ResponseHeader,
    ended: () => EtcdError,
  ): Promise<ResponseHeader> {
    // Undefined if the caller may use the lease but not renew it.
    const renewed = await client.keepAlive(place.lease).catch(() => undefined);
    if (renewed === undefined) return header;
    if (renewed.TTL <= 0n) throw ended();
    const again = await client.txn({ success: [read(place.key)] });
    if (firstOf(again.responses[0])?.create_revision !== place.createRevision) throw ended();
    return again.header!;
  }

  async #undo(attempt: () => Promise<unknown>, left = leaveAttemptsMax): Promise<void> {
    try {
      await attempt();
    } catch (error) {
      const { message } = EtcdError.from(error);
      if (left > 1) this.#server.after(leaveAgainMs, () => void this.#undo(attempt, left - 1));
      else this.#server.logger.warn("failed to remove lock or election waiter", { error: message });
    }
  }
}

/** Converts an error to code Unknown with the same message, as etcd does for all errors in these services. */
export function asUnknown(error: unknown): EtcdError {
  const { message } = EtcdError.from(error);
  return new EtcdError(GrpcCode.unknown, message);
}
