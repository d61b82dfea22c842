/** The lease API. Keys attached to a lease are deleted when it expires or is revoked. */
import { hasReason } from "../../errors/etcd-error.ts";
import { LeaseLostError } from "../client-error.ts";
import { Session } from "../concurrency/session.ts";
import { keepAliveOnce } from "../lease-keep-alive.ts";
import * as methods from "../methods/lease.ts";
import { withRepeatable } from "../methods/method.ts";
import { pause } from "../waiting.ts";
import { check, checkOptions, int64Of, rule } from "./arguments.ts";
import { type CallOptions, callRules, type Keyspace } from "./keyspace.ts";

const grantOnce = withRepeatable(methods.leaseGrant, false);
const revokeOnce = withRepeatable(methods.leaseRevoke, false);
/** How long a cleanup delays its caller if the cluster does not respond. It then continues in the background. */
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
    return new HeldLease(this.#space, await openSession(this.#space, ttlSeconds, options));
  }

  /** Grants a lease and returns its ID. The lease is not renewed; see `hold`. */
  async grant(ttlSeconds: number, options: CallOptions = {}): Promise<bigint> {
    const request = { TTL: int64Of("ttlSeconds", ttlSeconds, rule.positive) };
    return (await this.#space.call(grantOnce, request, this.#start(options))).ID;
  }

  /**
   * Revokes a lease and deletes its keys.
   * @throws ClientError `leaseNotFound` if the lease does not exist.
   */
  async revoke(id: bigint, options: CallOptions = {}): Promise<void> {
    await this.#space.call(revokeOnce, { ID: int64Of("id", id, rule.id) }, this.#start(options));
  }

  /** Renews a lease once and returns its TTL in seconds, or 0 if it no longer exists. */
  async keepAliveOnce(id: bigint, options: CallOptions = {}): Promise<number> {
    const call = this.#start(options);
    try {
      return Number((await keepAliveOnce(this.#space.rpc, int64Of("id", id, rule.id), call)).TTL);
    } catch (error) {
      if (hasReason(error, "leaseNotFound")) return 0;
      throw this.#space.failure(error, call);
    }
  }

  /** Returns the remaining TTL in seconds, or a negative number if the lease does not exist. */
  async timeToLive(id: bigint, options: CallOptions = {}): Promise<number> {
    const request = { ID: int64Of("id", id, rule.id) };
    return Number((await this.#space.call(methods.leaseTimeToLive, request, this.#start(options))).TTL);
  }

  #start(options: CallOptions) {
    checkOptions(options, callRules);
    return this.#space.start(options);
  }
}

export function openSession(space: Keyspace, ttlSeconds: number, options: CallOptions): Promise<Session> {
  const call = space.start(options);
  return Session.open(space.rpc, ttlSeconds, call).catch((error: unknown) => {
    throw space.failure(error, call);
  });
}

/** A lease that the client renews every third of its TTL. */
export class HeldLease implements AsyncDisposable {
  readonly #space: Keyspace;
  readonly #session: Session;
  #released: Promise<void> | undefined;

  /** Use `client.lease.hold()`. */
  constructor(space: Keyspace, session: Session) {
    this.#space = space;
    this.#session = session;
  }

  /** The lease ID, for the `lease` option of a put. */
  get id(): bigint {
    return this.#session.lease;
  }

  /** The TTL that the server granted. It raises a TTL below its minimum, which is 2 s by default. */
  get ttlSeconds(): number {
    return this.#session.ttlSeconds;
  }

  /**
   * Aborts when the lease is no longer held. After a loss, the reason is a `LeaseLostError`. If renewals get no
   * response, this happens before the server can expire the lease. After `release`, it is an `AbortError`.
   */
  get signal(): AbortSignal {
    return this.#session.signal;
  }

  /** Resolves when `signal` has aborted. Never rejects. */
  get lost(): Promise<void> {
    return this.#session.ended;
  }

  /**
   * Stops renewing the lease and revokes it, which deletes its keys. Idempotent, and never fails after a loss.
   * @throws ClientError if the cluster is unreachable. The lease then expires after its TTL.
   */
  release(): Promise<void> {
    this.#released ??= this.#revoke();
    return this.#released;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }

  async #revoke(): Promise<void> {
    const wasLost = this.signal.reason instanceof LeaseLostError;
    this.#session.orphan();
    // Repeating a revocation is harmless, because this lease ID is never granted again.
    const revoked = this.#space.call(methods.leaseRevoke, { ID: this.id }, this.#space.start({}));
    if (wasLost) return pause(cleanupWaitMs, undefined, revoked);
    await revoked.catch((error: unknown) => {
      if (!hasReason(error, "leaseNotFound")) throw error;
    });
  }
}
