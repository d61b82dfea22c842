/** Keeps a lease alive by renewing it every third of its TTL, and detects when it may have expired. */
import { EtcdError, GrpcCode, hasReason } from "../codec/errors/etcd-error.ts";
import { errors } from "../codec/errors/table.ts";
import type { LeaseKeepAliveResponse } from "../codec/gen/plain.ts";
import { timerMsMax } from "../lib/sleep.ts";
import { ClientError, LeaseLostError } from "./client-error.ts";
import { leaseKeepAlive } from "./methods/lease.ts";
import { type RequestOptions, type RpcClient, throwIfContextDone } from "./rpc-client.ts";
import { leaseText } from "./text.ts";
import { childController, onAbort, pause, remainingMs } from "./waiting.ts";

/** A renewal that has failed is sent again after a tenth of the TTL, or after this long if that is sooner. */
const retryMsMax = 500;
/** Limits the number of concurrent attempts of one renewal. */
const attemptTimeoutMs = 5_000;
/** Timers can fire slightly early. */
const timerSlackMs = 2;
const failoverDelayMs = 50;
/** Timeout for the first response if the TTL is not known yet. clientv3 uses the same value. */
const firstResponseSeconds = 5;
/**
 * The share of the TTL after which a lease counts as lost. The rest allows for late timers and clock drift.
 */
const trustedShare = 0.95;

/**
 * Renews a lease once.
 * @throws ClientError `leaseNotFound` if the lease does not exist.
 */
export async function keepAliveOnce(
  client: RpcClient,
  id: bigint,
  options: RequestOptions = {},
): Promise<LeaseKeepAliveResponse> {
  let hasNewToken = false;
  for (;;) {
    try {
      return await renew(client, id, options);
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;

      const mayBeTokenError = client.needsNewToken(error.reason) || error.reason === "permissionDenied";
      if (mayBeTokenError && !hasNewToken) {
        hasNewToken = true;
        client.discardToken();
        continue;
      }

      const mayFailOver = options.failsOver && client.isTransient(error, true);
      if (!mayFailOver) throw error;

      client.reportRetry(error);
      await pause(failoverDelayMs, options.signal);
      throwIfContextDone(options);
    }
  }
}

/** Each renewal has a stream of its own, so renewals rotate over the endpoints and work in browsers. */
async function renew(
  client: RpcClient,
  id: bigint,
  options: RequestOptions,
): Promise<LeaseKeepAliveResponse> {
  const stream = await client.duplex(leaseKeepAlive, { ...options, keepsToken: true });
  try {
    stream.send({ ID: id });
    const response = await stream.next();
    if (response === undefined) {
      throw new ClientError(
        new EtcdError(GrpcCode.unavailable, "keepalive stream closed without a response"),
      );
    }
    if (response.TTL <= 0n) throw new ClientError(errors.leaseNotFound());
    return response;
  } finally {
    stream.cancel();
  }
}

/**
 * Renews a lease and yields each response, until the lease is lost, the client closes or `signal` aborts. The
 * first response must arrive within `ttlSeconds`.
 */
export function keepAlive(
  client: RpcClient,
  id: bigint,
  signal: AbortSignal,
  ttlSeconds = firstResponseSeconds,
): AsyncGenerator<LeaseKeepAliveResponse, void, undefined> {
  return new LeaseRenewer(client, id, { ttlSeconds, sentMs: performance.now(), signal }).renewals(0);
}

export interface RenewerOptions {
  readonly ttlSeconds: number;
  /** When the grant request was sent, on the `performance.now()` clock. */
  readonly sentMs: number;
  /** Stops the renewals. */
  readonly signal?: AbortSignal;
}

/**
 * The renewals of one lease. The server starts a TTL when it receives a request, so a TTL that is counted
 * from when the request was sent runs out first, however late the response arrives.
 */
export class LeaseRenewer {
  readonly #client: RpcClient;
  readonly #id: bigint;
  readonly #ended: AbortController;
  #ttlMs = 0;
  #sentMs = 0;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #lastError: unknown;

  constructor(client: RpcClient, id: bigint, { ttlSeconds, sentMs, signal }: RenewerOptions) {
    this.#client = client;
    this.#id = id;
    this.#ended = childController(signal);
    const onClosed = (): void => this.#lose("is no longer renewed because the client was closed");
    const ignoreClose = onAbort(client.closed, onClosed);
    this.#ended.signal.addEventListener("abort", () => {
      clearTimeout(this.#timer);
      ignoreClose();
    });
    this.#extend(ttlSeconds, sentMs);
  }

  /**
   * Aborts when renewal stops, with a `LeaseLostError` unless `stop` gave another reason. Reading it checks
   * the clock, because the timer is late if the process was paused.
   */
  get signal(): AbortSignal {
    if (this.#trustedMs <= 0) this.#expire();
    return this.#ended.signal;
  }

  stop(reason?: unknown): void {
    this.#ended.abort(reason);
  }

  /**
   * Renews after `firstDelayMs` and then periodically, and yields each response. Ends when `signal` aborts.
   */
  async *renewals(firstDelayMs: number): AsyncGenerator<LeaseKeepAliveResponse, void, undefined> {
    try {
      if (firstDelayMs > 0) await pause(firstDelayMs, this.signal);
      for (let response = await this.#renew(); response !== undefined; response = await this.#renew()) {
        yield response;
        await pause(remainingMs(this.#sentMs + this.#ttlMs / 3), this.signal);
      }
    } finally {
      this.stop();
    }
  }

  /**
   * Sends attempts until one succeeds. Earlier attempts stay open, because a slow member may still respond.
   */
  async #renew(): Promise<LeaseKeepAliveResponse | undefined> {
    const round = childController(this.signal);
    const options = { signal: round.signal, timeoutMs: attemptTimeoutMs, requireLeader: true };
    let renewed: LeaseKeepAliveResponse | undefined;
    let openCount = 0;
    let sentLastMs = 0;
    const attempt = async (): Promise<void> => {
      const sentMs = performance.now();
      sentLastMs = sentMs;
      openCount++;
      try {
        const response = await this.#tryEachEndpoint(options);
        if (round.signal.aborted) return;
        renewed = response;
        this.#extend(Number(response.TTL), sentMs);
        round.abort();
      } catch (error) {
        if (hasReason(error, "leaseNotFound")) this.#lose("has expired or was revoked", error);
        else if (!round.signal.aborted) {
          this.#lastError = error;
          this.#client.reportRetry(error);
        }
      } finally {
        openCount--;
      }
    };

    while (!round.signal.aborted) {
      if (this.#needsAttempt(openCount, sentLastMs)) void attempt();
      await pause(Math.min(retryMsMax, this.#ttlMs / 10), round.signal);
    }
    return renewed;
  }

  /**
   * Repeats a rejected renewal at once, so that it goes to the next endpoint. During a pause, other calls
   * would move the shared rotation on. Each of them ends at a member that serves, so with two endpoints every
   * later attempt would reach the member that does not.
   */
  async #tryEachEndpoint(options: RequestOptions): Promise<LeaseKeepAliveResponse> {
    const client = this.#client;
    for (let attempts = 1; ; attempts++) {
      try {
        return await keepAliveOnce(client, this.#id, options);
      } catch (error) {
        const mayRepeat = attempts < client.endpoints.length && client.isTransient(error);
        if (!mayRepeat || options.signal?.aborted) throw error;

        client.reportRetry(error);
      }
    }
  }

  /**
   * Without these limits, a member that is slow or has just restarted would receive ten renewals for each
   * lease.
   */
  #needsAttempt(openCount: number, sentLastMs: number): boolean {
    if (openCount === 0) return true;
    // The open attempt is sent as soon as there is a connection.
    if (!this.#client.channel.isConnected) return false;

    const delayMs = Math.min(retryMsMax * 2 ** (openCount - 1), this.#ttlMs / 10);
    return remainingMs(sentLastMs + delayMs) <= timerSlackMs;
  }

  get #trustedMs(): number {
    return remainingMs(this.#sentMs + this.#ttlMs * trustedShare);
  }

  #extend(ttlSeconds: number, sentMs: number): void {
    if (this.#ended.signal.aborted) return;
    this.#ttlMs = ttlSeconds * 1000;
    this.#sentMs = sentMs;
    this.#lastError = undefined;
    clearTimeout(this.#timer);
    // A TTL beyond the timer's range is renewed, and the timer set again, long before it runs out.
    const delayMs = Math.max(0, this.#trustedMs);
    if (delayMs <= timerMsMax) this.#timer = setTimeout(() => this.#expire(), delayMs);
  }

  #expire(): void {
    this.#lose(`could not be renewed within its TTL of ${this.#ttlMs / 1000} s`, this.#lastError);
  }

  #lose(problem: string, cause?: unknown): void {
    if (!this.#ended.signal.aborted)
      this.stop(new LeaseLostError(`lease ${leaseText(this.#id)} ${problem}`, cause));
  }
}
