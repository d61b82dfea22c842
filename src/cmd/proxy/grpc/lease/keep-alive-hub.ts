/**
 * Coalesces lease renewals. Clients that renew the same lease at about the same time share one upstream
 * renewal, and all clients with the same token share one upstream stream. A client only gets the response to
 * a renewal that was sent after its own request.
 */
import type { OpenCall } from "../../../../client/call-channel.ts";
import { EtcdError, GrpcCode } from "../../../../codec/errors/etcd-error.ts";
import { encodeLeaseId } from "../../../../codec/lease.ts";
import { Reader } from "../../../../codec/protowire-read.ts";
import type { LeaseId } from "../../../../lib/ids.ts";
import type { Metadata } from "../../../../transport/grpc.ts";
import type { Field } from "../../../../transport/hpack/encoder.ts";
import type { Upstream } from "../upstream.ts";
import { identityOf } from "../watch/watch-hub.ts";

const keepAlivePath = "/etcdserverpb.Lease/LeaseKeepAlive";
/**
 * The coalescing window, as a fraction of the TTL. It applies only if another client renewed the lease
 * recently.
 */
const coalesceFraction = 0.1;
const coalesceMsMax = 500;

/** A client that waits for a renewal. */
export interface Renewer {
  onRenewed(message: Uint8Array): void;
  onFailed(error: EtcdError): void;
}

interface LeaseState {
  /** The clients served by the renewal in flight. */
  inFlight: Renewer[];
  /** The clients that wait for the next renewal. */
  waiting: Renewer[];
  /** The client that received the last response. */
  lastRenewer: Renewer | undefined;
  lastMs: number;
  ttlMs: number;
  timer: ReturnType<typeof setTimeout> | undefined;
}

export class KeepAliveHub {
  readonly #upstream: Upstream;
  readonly #sessions = new Map<string, KeepAliveSession>();

  constructor(upstream: Upstream) {
    this.#upstream = upstream;
  }

  /**
   * Returns the session for a client stream's identity. The caller must `release` it when the stream closes.
   */
  acquire(metadata: Metadata): KeepAliveSession {
    const fields = identityOf(metadata);
    const name = JSON.stringify(fields);
    let session = this.#sessions.get(name);
    if (session === undefined) {
      session = new KeepAliveSession(this.#upstream, fields, () => this.#sessions.delete(name));
      this.#sessions.set(name, session);
    }
    session.users++;
    return session;
  }
}

export class KeepAliveSession {
  users = 0;
  readonly #upstream: Upstream;
  readonly #metadata: readonly Field[];
  readonly #onUnused: () => void;
  readonly #leases = new Map<LeaseId, LeaseState>();
  #call: OpenCall | undefined;
  #isOpening = false;
  #isClosed = false;

  constructor(upstream: Upstream, metadata: readonly Field[], onUnused: () => void) {
    this.#upstream = upstream;
    this.#metadata = metadata;
    this.#onUnused = onUnused;
  }

  /** Requests a renewal and reports the result to `renewer`. */
  renew(id: LeaseId, renewer: Renewer): void {
    let lease = this.#leases.get(id);
    if (lease === undefined) {
      lease = { inFlight: [], waiting: [], lastRenewer: undefined, lastMs: 0, ttlMs: 0, timer: undefined };
      this.#leases.set(id, lease);
    }
    lease.waiting.push(renewer);
    if (lease.inFlight.length > 0 || lease.timer !== undefined) return;
    const state = lease;
    const remainingMs = coalesceDelayMs(state, renewer);
    if (remainingMs <= 0) this.#sendRenewal(id, state);
    else state.timer = setTimeout(() => this.#sendRenewal(id, state), remainingMs);
  }

  #sendRenewal(id: LeaseId, lease: LeaseState): void {
    clearTimeout(lease.timer);
    lease.timer = undefined;
    lease.inFlight = lease.waiting;
    lease.waiting = [];
    if (lease.inFlight.length === 0) return;
    if (this.#call !== undefined) this.#call.send(encodeLeaseId(id));
    else this.#open();
  }

  #open(): void {
    if (this.#isOpening || this.#isClosed) return;
    this.#isOpening = true;
    const listener = {
      onMessage: (message: Uint8Array) => {
        this.#onMessage(message);
        return true;
      },
      onEnd: (error: EtcdError | undefined) => this.#onEnd(error),
    };
    this.#upstream.open(keepAlivePath, listener, { metadata: this.#metadata }).then(
      (call) => {
        this.#isOpening = false;
        if (this.#isClosed) {
          call.cancel();
          return;
        }
        this.#call = call;
        for (const [id, { inFlight }] of this.#leases) if (inFlight.length > 0) call.send(encodeLeaseId(id));
      },
      (error: unknown) => {
        this.#isOpening = false;
        this.#onEnd(EtcdError.from(error));
      },
    );
  }

  #onMessage(message: Uint8Array): void {
    const { id, ttlSeconds } = readResponse(message);
    const lease = this.#leases.get(id);
    if (lease === undefined) return;
    const { inFlight } = lease;
    lease.inFlight = [];
    lease.lastRenewer = inFlight.at(-1);
    lease.lastMs = performance.now();
    lease.ttlMs = ttlSeconds * 1000;
    for (const renewer of inFlight) renewer.onRenewed(message);
    if (lease.waiting.length > 0) this.#sendRenewal(id, lease);
    else if (ttlSeconds <= 0) this.#leases.delete(id);
    else this.#evictWhenIdle(id, lease);
  }

  /** Drops the lease's state once it is idle. */
  #evictWhenIdle(id: LeaseId, lease: LeaseState): void {
    const timer = setTimeout(() => {
      const isIdle = lease.inFlight.length === 0 && lease.waiting.length === 0;
      if (isIdle && performance.now() - lease.lastMs >= coalesceMsMax) this.#leases.delete(id);
    }, coalesceMsMax + 1);
    timer.unref?.();
  }

  /** Fails all pending renewals. The next renewal opens a new stream. */
  #onEnd(error: EtcdError | undefined): void {
    this.#call = undefined;
    const endError =
      error ?? new EtcdError(GrpcCode.unavailable, "upstream server closed the keepalive stream");
    const failed = [...this.#leases.values()].flatMap((lease) => {
      clearTimeout(lease.timer);
      return [...lease.inFlight, ...lease.waiting];
    });
    this.#leases.clear();
    for (const renewer of new Set(failed)) renewer.onFailed(endError);
  }

  /**
   * Call when a client's stream closes. Its pending renewals still run, unless it was the session's last
   * user.
   */
  release(): void {
    this.users--;
    if (this.users > 0) return;
    this.#isClosed = true;
    this.#call?.cancel();
    for (const { timer } of this.#leases.values()) clearTimeout(timer);
    this.#onUnused();
  }
}

/**
 * How long to delay a renewal so that other clients can share it. A lease with a single client is not
 * delayed.
 */
function coalesceDelayMs(lease: LeaseState, renewer: Renewer): number {
  if (lease.lastRenewer === undefined || lease.lastRenewer === renewer) return 0;
  const windowMs = Math.min(coalesceMsMax, lease.ttlMs * coalesceFraction);
  return lease.lastMs + windowMs - performance.now();
}

function readResponse(message: Uint8Array): { id: LeaseId; ttlSeconds: number } {
  const reader = new Reader(message);
  let id = 0n;
  let ttlSeconds = 0;
  while (reader.more()) {
    const tag = reader.tag();
    if (tag === 0x10) id = reader.bigInt();
    else if (tag === 0x18) ttlSeconds = reader.int();
    else reader.skip(tag);
  }
  return { id: id as LeaseId, ttlSeconds };
}
