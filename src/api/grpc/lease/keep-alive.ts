/**
 * Lease.LeaseKeepAlive. The renewals of a stream run concurrently, and their responses are sent in request
 * order.
 */

import type { EtcdError } from "../../../codec/errors/etcd-error.ts";
import { errors } from "../../../codec/errors/table.ts";
import type { HeaderFields } from "../../../codec/header.ts";
import { decodeLeaseId, encodeLeaseResponse } from "../../../codec/lease.ts";
import type { LeaseId } from "../../../lib/ids.ts";
import type { Steps } from "../../../lib/steps.ts";
import type { Caller } from "../../../state/auth/caller.ts";
import { StreamBudget } from "../../../transport/admission/backpressure.ts";
import type { GrpcCall, StreamRequestHandler } from "../../../transport/grpc.ts";
import { pinStreamStart } from "../caller.ts";
import { statusOf, statusOfStream } from "../handler.ts";
import { keepAuthorized } from "../keep-authorized.ts";
import type { RpcStreamMethod } from "../method.ts";
import type { LeaseSource } from "../server-view.ts";
import { checkLeases, checkWritable } from "./check-keys.ts";

/**
 * Maximum number of queued requests per stream. At the limit the stream is not read, so flow control blocks
 * the client.
 */
const queuedMax = 512;
/** Maximum number of renewals in flight on one stream. */
const streamWindow = 16_384;
/**
 * Maximum number of renewals in flight on the server, divided equally among the streams that have any. Every
 * stream may have at least one.
 */
const serverWindow = 65_536;
/** Number of renewals that a stream starts or responds to before it yields to the event loop. */
const operationsPerYield = 1024;

export const keepAliveMethod: RpcStreamMethod<LeaseSource> = {
  path: "/etcdserverpb.Lease/LeaseKeepAlive",
  access: "in the handler",
  keptBytes: 512,
  learnerServes: "none",
  isUrgent: true,
  handler: keepAliveHandler,
};

function keepAliveHandler(server: LeaseSource): StreamRequestHandler {
  const active = { streams: 0 };
  return { kind: "stream", open: (call) => new KeepAliveStream(server, call, active) };
}

/**
 * A renewal that has started and whose response has not been written; a node of a linked list in request
 * order.
 */
interface Renewal {
  readonly id: LeaseId;
  readonly header: HeaderFields;
  /** The TTL in seconds or the error, once the renewal has completed. */
  result: number | EtcdError | undefined;
  next: Renewal | undefined;
}

class KeepAliveStream {
  /** @see OpenStream.renewsLeases */
  renewsLeases = false;
  readonly #server: LeaseSource;
  readonly #call: GrpcCall;
  /** Counts the server's streams that have renewals in flight. */
  readonly #active: { streams: number };
  readonly #pinnedCall: ReturnType<typeof pinStreamStart>;
  readonly #budget: StreamBudget;
  #queued: LeaseId[] = [];
  /** The number of leading `#queued` requests that have passed the permission check. */
  #authorized = 0;
  #isAuthorizing = false;
  #oldest: Renewal | undefined;
  #latest: Renewal | undefined;
  #inFlight = 0;
  #latestId: LeaseId | undefined;
  /**
   * Set when no further request is accepted. The stream closes with this status after the preceding
   * responses.
   */
  #closing: { readonly error?: EtcdError } | undefined;
  #isClosed = false;
  #isPaused = false;
  /** The client is not reading its responses. */
  #isFull = false;
  #isPumping = false;
  #operations = 0;
  /** Set once the stream is registered for permission changes. */
  #release: (() => void) | undefined;

  constructor(server: LeaseSource, call: GrpcCall, active: { streams: number }) {
    this.#server = server;
    this.#call = call;
    this.#active = active;
    this.#pinnedCall = pinStreamStart(server, call);
    this.#budget = new StreamBudget(call, () => this.#pump(), { hasSmallResponses: true });
    call.onDrain(() => {
      this.#isFull = false;
      this.#pump();
    });
  }

  onMessage(message: Uint8Array): void {
    if (this.#closing) return;
    this.renewsLeases = true;
    try {
      this.#queued.push(decodeLeaseId(message));
    } catch (error) {
      this.#closing = { error: statusOfStream(error) };
    }
    this.#pump();
  }

  onHalfClose(): void {
    this.#closing ??= {};
    this.#pump();
  }

  get #isOpen(): boolean {
    return !this.#isClosed && !this.#call.cancelled;
  }

  /**
   * Starts renewals and writes responses until neither is possible. A re-entrant call, from a renewal that
   * completes synchronously, does nothing.
   */
  #pump(): void {
    if (this.#isPumping) return;
    this.#isPumping = true;
    while (this.#operations < operationsPerYield) {
      const hasProgressed = this.#respond() || this.#start();
      if (!hasProgressed) break;

      this.#operations++;
      if (this.#operations >= operationsPerYield) this.#pumpLater();
    }
    this.#isPumping = false;
    if (!this.#isOpen) return;

    const isDrained = this.#queued.length === 0 && this.#inFlight === 0;
    if (this.#closing && isDrained) this.#close(this.#closing.error);
    else this.#applyBackpressure();
  }

  #pumpLater(): void {
    this.#server.clock.after(0, () => {
      this.#operations = 0;
      this.#pump();
    });
  }

  /** Stops reading requests when the queue is full, and continues when it is half empty. */
  #applyBackpressure(): void {
    const queued = this.#queued.length;
    if (!this.#isPaused && queued >= queuedMax) {
      this.#isPaused = true;
      this.#call.pause();
    } else if (this.#isPaused && queued <= queuedMax / 2) {
      this.#isPaused = false;
      this.#call.resume();
    }
  }

  /**
   * Retires the oldest renewal if it has completed. The response is written even if the client is not
   * reading: it then counts against the connection's send budget instead of the window that the streams
   * share.
   */
  #respond(): boolean {
    const renewal = this.#oldest;
    if (renewal?.result === undefined) return false;

    const { id, header, result, next } = renewal;
    this.#oldest = next;
    this.#inFlight--;
    if (this.#inFlight === 0) {
      this.#latest = undefined;
      this.#active.streams--;
    }
    if (!this.#isOpen) return true;

    if (typeof result === "number") {
      const hasCapacity = this.#call.write(encodeLeaseResponse(header, { id, ttlSeconds: result }));
      this.#isFull = !hasCapacity;
    } else {
      this.#close(result);
    }
    return true;
  }

  /** Starts the next queued renewal if the window, the send budget and the permission check allow it. */
  #start(): boolean {
    if (this.#queued.length === 0 || !this.#isOpen) return false;
    if (this.#isFull || this.#isAuthorizing) return false;

    const window = Math.min(streamWindow, serverWindow / Math.max(1, this.#active.streams));
    if (this.#inFlight >= window || !this.#budget.hasCapacity) return false;

    if (this.#authorized > 0) {
      this.#authorized--;
    } else if (this.#server.auth.enabled) {
      void this.#authorize();
      return false;
    } else {
      this.#register(undefined);
    }

    const id = this.#queued.shift()!;
    // As in etcd, the header is taken first, so that its revision is one at which the lease still existed.
    const renewal: Renewal = { id, header: this.#server.header(), result: undefined, next: undefined };
    if (this.#latest) this.#latest.next = renewal;
    else this.#oldest = renewal;
    this.#latest = renewal;
    this.#latestId = id;
    if (this.#inFlight === 0) this.#active.streams++;
    this.#inFlight++;

    this.#server.leases.keepAlive(id, (error, ttlSeconds) => {
      renewal.result = error ?? ttlSeconds;
      if (renewal === this.#oldest) this.#pump();
    });
    return true;
  }

  /**
   * Checks the permissions for the queued requests in one job. Every renewal is checked, because streams are
   * long-lived.
   */
  async #authorize(): Promise<void> {
    const server = this.#server;
    const ids = this.#queued.slice();
    let permitted = ids.length;
    this.#isAuthorizing = true;
    try {
      const caller = await checkLeases(server, this.#pinnedCall, function* (current) {
        permitted = yield* countWritable(server, current, ids);
      });
      // A signed token outlives its user. A certificate may name a user that never existed, which etcd
      // accepts here.
      const isDeleted = caller !== undefined && !server.auth.state.user(caller.username);
      if (isDeleted && caller.username !== this.#call.peer.certificateCommonName)
        throw errors.permissionDenied();
      this.#authorized = permitted;
      this.#latestId ??= ids[0];
      this.#register(caller);
    } catch (error) {
      this.#queued = [];
      this.#closing = { error: statusOf(error) };
    }
    this.#isAuthorizing = false;
    this.#pump();
  }

  /**
   * Registers the stream for permission changes. A revoked permission closes the stream at once if it affects
   * the most recently renewed lease, and otherwise at the affected lease's next renewal.
   */
  #register(caller: Caller | undefined): void {
    if (this.#release || !this.#isOpen) return;
    const server = this.#server;
    this.#release = keepAuthorized(server, this.#call, caller, async ({ username }) => {
      // Queued requests were checked against the previous permissions.
      this.#authorized = 0;
      const call = pinStreamStart(server, this.#call, username);
      await checkLeases(server, call, (current) => checkWritable(server, current, this.#latestId!));
    });
  }

  #close(error: EtcdError | undefined): void {
    this.#isClosed = true;
    this.#release?.();
    if (error) this.#call.fail(error);
    else this.#call.end();
  }
}

/**
 * Returns how many leading `ids` the caller may renew.
 * @throws EtcdError if the caller may not renew the first one.
 */
function* countWritable(server: LeaseSource, caller: Caller, ids: readonly LeaseId[]): Steps<number> {
  for (const [index, id] of ids.entries()) {
    try {
      yield* checkWritable(server, caller, id);
    } catch (error) {
      if (index === 0) throw error;
      return index;
    }
    yield;
  }
  return ids.length;
}
