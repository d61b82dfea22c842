/** Keeps a lease alive by renewing it every third of its TTL. The stream is reopened when it breaks. */
import { setTimeout as delay } from "node:timers/promises";
import { errors } from "../errors/table.ts";
import type { LeaseKeepAliveResponse } from "../gen/tables/etcdserverpb/rpc.ts";
import type { Client } from "./client.ts";
import { ClientError } from "./client-error.ts";
import { leaseKeepAlive } from "./methods/lease.ts";

const retryMs = 500;
/** Timeout for the first response if the TTL is not known yet. clientv3 uses the same value. */
const firstResponseSeconds = 5;
/** The longest delay that `setTimeout` supports. */
const timerMsMax = 2 ** 31 - 1;

/**
 * Renews a lease once.
 * @throws ClientError `leaseNotFound` if the lease does not exist.
 */
export async function keepAliveOnce(client: Client, id: bigint): Promise<LeaseKeepAliveResponse> {
  const stream = await client.duplex(leaseKeepAlive);
  try {
    stream.send({ ID: id });
    const response = await stream.next();
    if (response === undefined) throw new Error("keepalive stream closed without a response");
    if (response.TTL <= 0n) throw new ClientError(errors.leaseNotFound());
    return response;
  } finally {
    stream.cancel();
  }
}

/**
 * Renews a lease and yields each response, until the lease expires, the client closes or `signal` aborts.
 *
 * The first response must arrive within `ttlSeconds`, and each later one before the lease would expire;
 * otherwise the generator ends, because the lease may be gone. Until then, errors are retried. Most are
 * transient, such as an expired token, which the next stream replaces.
 */
export async function* keepAlive(
  client: Client,
  id: bigint,
  signal: AbortSignal,
  ttlSeconds = firstResponseSeconds,
): AsyncGenerator<LeaseKeepAliveResponse, void, undefined> {
  const deadline = new LeaseDeadline([signal, client.closed], ttlSeconds);
  try {
    while (!deadline.isDone) {
      try {
        for await (const response of renewals(client, id, deadline.signal)) {
          if (response.TTL <= 0n) return;
          deadline.renew(Number(response.TTL));
          yield response;
        }
      } catch (error) {
        if (deadline.isDone) return;
        if (!(error instanceof ClientError)) throw error;
      }
      await delay(retryMs, undefined, { signal: deadline.signal }).catch(() => {});
    }
  } finally {
    deadline.clear();
  }
}

/**
 * Tracks when a lease expires unless it is renewed. `signal` aborts at that time, which cancels any wait for
 * a response.
 */
class LeaseDeadline {
  readonly #expired = new AbortController();
  readonly signal: AbortSignal;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(signals: readonly AbortSignal[], ttlSeconds: number) {
    this.signal = AbortSignal.any([...signals, this.#expired.signal]);
    this.renew(ttlSeconds);
  }

  get isDone(): boolean {
    return this.signal.aborted;
  }

  renew(ttlSeconds: number): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#expired.abort(), Math.min(ttlSeconds * 1000, timerMsMax));
  }

  clear(): void {
    clearTimeout(this.#timer);
  }
}

async function* renewals(
  client: Client,
  id: bigint,
  signal: AbortSignal,
): AsyncGenerator<LeaseKeepAliveResponse, void, undefined> {
  const stream = await client.duplex(leaseKeepAlive, { signal });
  try {
    while (!signal.aborted) {
      stream.send({ ID: id });
      const response = await stream.next();
      if (response === undefined) return;
      yield response;
      if (response.TTL <= 0n) return;
      await delay((Number(response.TTL) * 1000) / 3, undefined, { signal }).catch(() => {});
    }
  } finally {
    stream.cancel();
  }
}
