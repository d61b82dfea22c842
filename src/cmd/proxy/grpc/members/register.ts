/**
 * `--resolver-prefix`: registers the proxy's address in the format of etcd's naming packages, so that clients
 * and other proxies can discover it. The key has a lease, so it disappears when the proxy dies.
 */
import { hostname } from "node:os";
import { setTimeout as delay } from "node:timers/promises";
import type { Client } from "../../../../client/client.ts";
import { Session } from "../../../../client/concurrency/session.ts";
import { put } from "../../../../client/methods/kv.ts";
import { leaseRevoke } from "../../../../client/methods/lease.ts";
import { aborted } from "../../../../lib/aborted.ts";
import type { Logger } from "../../../../lib/logger.ts";

const retryMs = 1_000;

export interface RegisterOptions {
  readonly client: Client;
  readonly logger: Logger;
  /** `--namespace` followed by `--resolver-prefix`. */
  readonly prefix: string;
  /** `--advertise-client-url`. */
  readonly address: string;
  readonly ttlSeconds: number;
  readonly signal: AbortSignal;
}

/** Keeps the address registered until the signal aborts, then deregisters it. Never rejects. */
export async function keepRegistered(options: RegisterOptions): Promise<void> {
  const { client, logger, signal } = options;
  while (!signal.aborted) {
    const startedMs = performance.now();
    try {
      const session = await register(options);
      await Promise.race([session.ended, aborted(signal)]);
      session.orphan();
      if (signal.aborted) {
        await client.unary(leaseRevoke, { ID: session.lease }, { timeoutMs: retryMs }).catch(() => {});
        return;
      }
      logger.warn("session expired; possible network partition or server restart");
      logger.warn("creating a new session to rejoin");
    } catch (error) {
      if (signal.aborted) return;
      logger.warn("failed to create a session", { error: (error as Error).message });
    }
    const remainingMs = retryMs - (performance.now() - startedMs);
    if (remainingMs > 0) await delay(remainingMs, undefined, { signal }).catch(() => {});
  }
}

async function register({ client, logger, prefix, address, ttlSeconds, signal }: RegisterOptions) {
  const session = await Session.open(client, ttlSeconds, { signal });
  try {
    const value = { Op: 0, Addr: address, Metadata: JSON.stringify({ name: hostname() }) };
    const key = Buffer.from(`${prefix}/${address}`);
    const request = { key, value: Buffer.from(JSON.stringify(value)), lease: session.lease };
    await client.unary(put, request, { signal });
  } catch (error) {
    session.orphan();
    throw error;
  }
  logger.info("registered session with lease", { addr: address, "lease-ttl": ttlSeconds });
  return session;
}
