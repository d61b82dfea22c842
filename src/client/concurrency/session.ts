/** A lease that is kept alive for as long as its owner runs. Locks and elections attach their keys to it. */
import type { Client } from "../client.ts";
import { keepAlive } from "../lease-keep-alive.ts";
import { leaseGrant } from "../methods/lease.ts";

export class Session {
  readonly client: Client;
  readonly lease: bigint;
  /** Resolves when the lease has expired or is no longer renewed. */
  readonly ended: Promise<void>;
  readonly #stop = new AbortController();

  private constructor(client: Client, lease: bigint, ttlSeconds: number) {
    this.client = client;
    this.lease = lease;
    this.ended = this.#keepAlive(ttlSeconds);
  }

  /**
   * Grants a lease and starts renewing it.
   * @throws ClientError if the grant fails.
   */
  static async open(client: Client, ttlSeconds: number): Promise<Session> {
    const { ID, TTL } = await client.unary(leaseGrant, { TTL: BigInt(ttlSeconds) });
    return new Session(client, ID, Number(TTL));
  }

  async #keepAlive(ttlSeconds: number): Promise<void> {
    try {
      for await (const _ of keepAlive(this.client, this.lease, this.#stop.signal, ttlSeconds));
    } catch {
      // Callers only need to know that renewal has stopped.
    }
  }

  /** Stops renewing the lease and lets it expire. */
  orphan(): void {
    this.#stop.abort();
  }
}
