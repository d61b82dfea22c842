/** Keeps a lease alive by renewing it every third of its TTL. The stream is reopened when it breaks. */
import { setTimeout as delay } from "node:timers/promises";
import { errors } from "../errors/table.ts";
import type { LeaseKeepAliveResponse } from "../gen/plain/etcdserverpb/rpc.ts";
import type { Client } from "./client.ts";
import { ClientError } from "./client-error.ts";
import { leaseKeepAlive } from "./methods/lease.ts";

const retryMs = 500;
/** Timeout for the first response if the TTL is not known yet. clientv3 uses the same value. */
const firstAnswerSeconds = 5;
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
    const answer = await stream.next();
    if (answer === undefined) throw new Error("keepalive stream closed without a response");
    if (answer.TTL <= 0n) throw new ClientError(errors.leaseNotFound());
    return answer;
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
  ttlSeconds = firstAnswerSeconds,
): AsyncGenerator<LeaseKeepAliveResponse, void, undefined> {
  const life = new LeaseLife([signal, client.closed], ttlSeconds);
  try {
    while (!life.isOver) {
      try {
        for await (const answer of renewals(client, id, life.signal)) {
          if (answer.TTL <= 0n) return;
          life.renew(Number(answer.TTL));
          yield answer;
        }
      } catch (error) {
        if (life.isOver) return;
        if (!(error instanceof ClientError)) throw error;
      }
      await delay(retryMs, undefined, { signal: life.signal }).catch(() => {});
    }
  } finally {
    life.end();
  }
}

/**
 * Tracks when a lease expires unless it is renewed. `signal` aborts at that time, which cancels any wait for
 * a response.
 */
class LeaseLife {
  readonly #over = new AbortController();
  readonly signal: AbortSignal;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(signals: readonly AbortSignal[], ttlSeconds: number) {
    this.signal = AbortSignal.any([...signals, this.#over.signal]);
    this.renew(ttlSeconds);
  }

  get isOver(): boolean {
    return this.signal.aborted;
  }

  renew(ttlSeconds: number): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#over.abort(), Math.min(ttlSeconds * 1000, timerMsMax));
  }

  end(): void {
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
      const answer = await stream.next();
      if (answer === undefined) return;
      yield answer;
      if (answer.TTL <= 0n) return;
      await delay((Number(answer.TTL) * 1000) / 3, undefined, { signal }).catch(() => {});
    }
  } finally {
    stream.cancel();
  }
}
