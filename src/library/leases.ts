/** The library's lease API. Keys attached to a lease are deleted when it expires. */
import type { Client, RequestOptions } from "../client/client.ts";
import * as methods from "../client/methods/lease.ts";

export class Leases {
  readonly #client: Client;

  constructor(client: Client) {
    this.#client = client;
  }

  /** Grants a lease and returns its ID. */
  async grant(ttlSeconds: number, options: RequestOptions = {}): Promise<bigint> {
    return (await this.#client.unary(methods.leaseGrant, { TTL: BigInt(ttlSeconds) }, options)).ID;
  }

  /** Revokes a lease and deletes its keys. */
  async revoke(id: bigint, options: RequestOptions = {}): Promise<void> {
    await this.#client.unary(methods.leaseRevoke, { ID: id }, options);
  }

  /** Renews a lease once and returns its TTL in seconds, or 0 if it no longer exists. */
  async keepAliveOnce(id: bigint, options: RequestOptions = {}): Promise<number> {
    const stream = await this.#client.duplex(methods.leaseKeepAlive, options);
    try {
      stream.send({ ID: id });
      return Number((await stream.next())?.TTL ?? 0n);
    } finally {
      stream.cancel();
    }
  }

  /** Returns the remaining TTL in seconds, or a negative number if the lease does not exist. */
  async timeToLive(id: bigint, options: RequestOptions = {}): Promise<number> {
    return Number((await this.#client.unary(methods.leaseTimeToLive, { ID: id }, options)).TTL);
  }
}
