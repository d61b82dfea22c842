/** The lease API. Keys attached to a lease are deleted when it expires or is revoked. */
import { hasReason } from "../../codec/errors/etcd-error.ts";
import { LeaseLostError, TimeoutError } from "../client-error.ts";
import { Session } from "../concurrency/session.ts";
import { keepAliveOnce } from "../lease-keep-alive.ts";
import * as methods from "../methods/lease.ts";
import { withRepeatable } from "../methods/method.ts";
import { leaseText } from "../text.ts";
import { childController, pause, pauseUntil } from "../waiting.ts";
import { check, checkOptions, int64Of, type LeaseId, rule } from "./arguments.ts";
import { type CallOptions, callRules, closedError, type Keyspace } from "./keyspace.ts";

const grantOnce = withRepeatable(methods.leaseGrant, false);
export const revokeOnce = withRepeatable(methods.leaseRevoke, false);
/**
 * How long a cleanup delays its caller if the cluster does not respond. It then continues in the background.
 */
export const cleanupWaitMs = 1_000;

export class Leases {
  readonly #space: Keyspace;

  /** Use `client.lease`. */
  constructor(space: Keyspace) {
    this.#space = space;
  }

  /** Grants a lease and keeps it alive until it is released or lost. `options` apply only to the grant. */
  async hold(ttlSeconds: number, options: CallOptions = {}): Promise<HeldLease> {
    check("ttlSeconds", ttlSeconds, rule.positive);
    checkOptions(options, callRules);
    return new HeldLease(await openSession(this.#space, ttlSeconds, options));
  }

  /** Grants a lease and returns its ID. The lease is not renewed; see `hold`. */
  async grant(ttlSeconds: number, options: CallOptions = {}): Promise<string> {
    const request = { TTL: int64Of("ttlSeconds", ttlSeconds, rule.positive) };
    return leaseText((await this.#space.call(grantOnce, request, this.#start(options))).ID);
  }

  /**
   * Revokes a lease and deletes its keys.
   * @throws ClientError `leaseNotFound` if the lease does not exist.
   */
  async revoke(id: LeaseId, options: CallOptions = {}): Promise<void> {
    await this.#space.call(revokeOnce, { ID: int64Of("id", id, rule.id) }, this.#start(options));
  }

  /** Renews a lease once and returns its TTL in seconds, or 0 if it no longer exists. */
  async keepAliveOnce(id: LeaseId, options: CallOptions = {}): Promise<number> {
    const call = this.#start(options);
    try {
      const renewal = keepAliveOnce(this.#space.rpc, int64Of("id", id, rule.id), call);
      return Number((await this.#space.connection.track(renewal)).TTL);
    } catch (error) {
      if (hasReason(error, "leaseNotFound")) return 0;
      throw this.#space.failure(error, call);
    }
  }

  /** Returns the remaining TTL in seconds, or a negative number if the lease does not exist. */
  async timeToLive(id: LeaseId, options: CallOptions = {}): Promise<number> {
    const request = { ID: int64Of("id", id, rule.id) };
    return Number((await this.#space.call(methods.leaseTimeToLive, request, this.#start(options))).TTL);
  }

  #start(options: CallOptions) {
    checkOptions(options, callRules);
    return this.#space.start(options);
  }
}

/** A session that the client's `close` releases. */
export interface OwnedSession {
  readonly session: Session;
  /** Stops the renewals and revokes the lease. Idempotent. See `HeldLease.release`. */
  release(): Promise<void>;
  /** `close` stops the renewals at once, but revokes the lease only when these have settled. */
  readonly users: Promise<unknown>[];
}

export async function openSession(
  space: Keyspace,
  ttlSeconds: number,
  options: CallOptions,
): Promise<OwnedSession> {
  const call = space.start(options);
  const grant = space.connection.embedding?.sessionGrant(call);
  const session = await Session.open(space.rpc, ttlSeconds, call, grant).catch((error: unknown) => {
    throw space.failure(error, call);
  });
  const { closing } = space.connection;
  let released: Promise<void> | undefined;
  const release = () => (released ??= space.connection.beforeClose(revoke(space, session)));
  const users: Promise<unknown>[] = [];
  childController(closing, session.signal).signal.addEventListener("abort", () => {
    if (!closing.aborted) return;
    session.orphan();
    // A write that is in flight may depend on the lease, or on its lock.
    const unused = Promise.allSettled([...users, space.connection.embedding?.calls.drain()]);
    void space.connection.beforeClose(unused.then(release), users.length > 0);
  });
  if (!closing.aborted) return { session, release, users };
  session.orphan();
  throw closedError();
}

async function revoke(space: Keyspace, session: Session): Promise<void> {
  const wasLost = session.signal.reason instanceof LeaseLostError;
  session.orphan();
  // A cluster that returns from an outage restarts every TTL, so this continues for as long as the outage
  // does. Repeating it is harmless, because the lease ID is never granted again.
  const options = { requireLeader: true, failsOver: true };
  const revoked = space.call(methods.leaseRevoke, { ID: session.lease }, options).catch((error: unknown) => {
    if (!hasReason(error, "leaseNotFound") && !space.rpc.closed.aborted) throw error;
  });
  const cleanup = space.connection.beforeClose(revoked);
  if (wasLost) return pause(cleanupWaitMs, undefined, cleanup);

  const { timeoutMs, deadlineMsMin } = space.connection;
  await pauseUntil({ deadlineMs: performance.now() + timeoutMs, deadlineMsMin }, undefined, cleanup);
  const problem = `lease ${leaseText(session.lease)} was not revoked within ${timeoutMs} ms; still trying`;
  await Promise.race([revoked, Promise.reject(new TimeoutError(problem))]);
}

/** A lease that the client renews every third of its TTL. */
export class HeldLease implements AsyncDisposable {
  /** The lease ID in hexadecimal, for the `lease` option of a put. */
  readonly id: string;
  readonly #owned: OwnedSession;
  readonly #session: Session;

  /** Use `client.lease.hold()`. */
  constructor(owned: OwnedSession) {
    this.#owned = owned;
    this.#session = owned.session;
    this.id = leaseText(owned.session.lease);
  }

  /** The TTL that the server granted. It raises a TTL below its minimum, which is 2 s by default. */
  get ttlSeconds(): number {
    return this.#session.ttlSeconds;
  }

  /**
   * Aborts when the lease is no longer held. After a loss, the reason is a `LeaseLostError`. If renewals get
   * no response, this happens before the server can expire the lease. After `release` or the client's
   * `close`, it is an `AbortError`.
   */
  get signal(): AbortSignal {
    return this.#session.signal;
  }

  /** Resolves when `signal` has aborted. Never rejects. */
  get lost(): Promise<void> {
    return this.#session.ended;
  }

  /**
   * Stops renewing the lease and revokes it, which deletes its keys. Idempotent, and never fails after a
   * loss.
   * @throws TimeoutError if the cluster is unreachable. The client keeps trying until it is closed.
   */
  release(): Promise<void> {
    return this.#owned.release();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }
}
