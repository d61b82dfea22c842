/** A lease that is kept alive for as long as its owner runs. Locks and elections attach their keys to it. */
import type { LeaseGrantResponse } from "../../codec/gen/plain.ts";
import { LeaseRenewer } from "../lease-keep-alive.ts";
import { leaseGrant } from "../methods/lease.ts";
import type { RequestOptions, RpcClient } from "../rpc-client.ts";
import { remainingMs } from "../waiting.ts";

/** Grants a new lease with a TTL in seconds. */
export type Grant = (ttlSeconds: bigint) => Promise<LeaseGrantResponse>;

export class Session {
  readonly client: RpcClient;
  readonly lease: bigint;
  /** The TTL that the server granted, which may be longer than the requested one. */
  readonly ttlSeconds: number;
  /** Resolves when the lease is lost or no longer renewed. */
  readonly ended: Promise<void>;
  readonly #renewer: LeaseRenewer;

  private constructor(client: RpcClient, lease: bigint, ttlSeconds: number, sentMs: number) {
    this.client = client;
    this.lease = lease;
    this.ttlSeconds = ttlSeconds;
    this.#renewer = new LeaseRenewer(client, lease, { ttlSeconds, sentMs });
    this.ended = this.#keepAlive(remainingMs(sentMs + (ttlSeconds * 1000) / 3));
  }

  /**
   * Grants a lease and starts renewing it. If the response is lost, or so late that half of the TTL may have
   * passed, grants another lease. The first one has no keys and expires.
   * @throws ClientError if the grant fails.
   */
  static async open(
    client: RpcClient,
    ttlSeconds: number,
    options: RequestOptions = {},
    grant: Grant = (TTL) => client.unary(leaseGrant, { TTL }, options),
  ): Promise<Session> {
    for (;;) {
      const sentMs = performance.now();
      const { ID, TTL } = await grant(BigInt(ttlSeconds));
      if (remainingMs(sentMs + Number(TTL) * 500) > 0) return new Session(client, ID, Number(TTL), sentMs);
    }
  }

  /** Aborts when the lease is lost, with a `LeaseLostError`, or when it is orphaned. */
  get signal(): AbortSignal {
    return this.#renewer.signal;
  }

  async #keepAlive(firstDelayMs: number): Promise<void> {
    for await (const _ of this.#renewer.renewals(firstDelayMs));
  }

  /** Stops renewing the lease and lets it expire. `signal` aborts with `reason`. */
  orphan(reason?: unknown): void {
    this.#renewer.stop(reason);
  }
}
