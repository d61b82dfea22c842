/**
 * v3 discovery. Each member of a new cluster registers with a discovery service, waits until the expected
 * number of members have registered, and reads the initial cluster from the service. The operator stores the
 * cluster size there beforehand.
 */
import type { Logger } from "../../lib/logger.ts";
import { memberKey, membersPrefix, type RegisteredMember, Registry, sizeKey } from "./registry.ts";
import type { DiscoveryService } from "./service.ts";

export interface JoinOptions {
  readonly service: DiscoveryService;
  readonly token: string;
  /** This member's ID in hexadecimal. */
  readonly id: string;
  /** This member's peer URLs as `name=URL,name=URL`. */
  readonly urls: string;
  readonly logger: Logger;
  /** Once it has aborted, a failed call is neither logged nor retried. The caller ends the call in flight. */
  readonly signal?: AbortSignal | undefined;
  readonly sleep: (ms: number) => Promise<void>;
}

interface ClusterState {
  readonly registry: Registry;
  readonly size: number;
  readonly revision: bigint;
}

/** The retry delay doubles from `firstMs` up to `maxMs`. */
const backoff = { firstMs: 2_000, maxMs: 256_000 } as const;

/**
 * Registers this member and returns the cluster in the format of `--initial-cluster`.
 * @throws Error with etcd's text if the cluster is full, or its size is missing or invalid, or the signal's
 * reason.
 */
export async function joinByDiscovery(options: JoinOptions): Promise<string> {
  const { logger, signal } = options;
  try {
    const discovery = new Discovery(options);
    await discovery.check();
    await discovery.register();
    const state = await discovery.check();
    await discovery.waitForAll(state);
    const cluster = state.registry.initialCluster(state.size);
    logger.info("discovery joined cluster successfully", { cluster });
    return cluster;
  } catch (error) {
    signal?.throwIfAborted();
    logger.error("discovery failed to join cluster", { cluster: "", error: (error as Error).message });
    throw error;
  }
}

/** The cluster size is missing or invalid. This error is not retried. */
class ClusterSizeError extends Error {}

class Discovery {
  readonly #options: JoinOptions;
  #waitMs: number = backoff.firstMs;

  constructor(options: JoinOptions) {
    this.#options = options;
  }

  /**
   * Reads the cluster size and the registered members, retrying until the service responds. Rejects if the
   * cluster is full without this member.
   */
  async check(): Promise<ClusterState> {
    const { token, id } = this.#options;
    const size = await this.#retry("cluster status check", () => this.#size());
    const state = await this.#retry("cluster status check", () => this.#members(size));
    if (state.registry.isFullFor(memberKey(token, id), size)) throw new Error("discovery: cluster is full");
    return state;
  }

  async register(): Promise<void> {
    const { service, token, id, urls, logger } = this.#options;
    const key = memberKey(token, id);
    await this.#retry("register member itself", () => service.put(key, urls));
    logger.info("register member itself successfully", { memberKey: key, memberInfo: urls });
  }

  async waitForAll({ registry, size, revision }: ClusterState): Promise<void> {
    const { service, token, logger } = this.#options;
    const counts = () => ({ clusterSize: size, "found-peers": registry.count });
    if (registry.count >= size) return;
    logger.info("waiting for peers from discovery service", counts());
    await this.#retry("wait for peers", async () => {
      // Every retry starts at the same revision; the registry ignores duplicates.
      for await (const member of service.changes(membersPrefix(token), revision + 1n)) {
        this.#add(registry, member);
        if (registry.count >= size) return;
      }
      throw new Error("watch stream closed");
    });
    logger.info("found all needed peers from discovery service", counts());
  }

  async #size(): Promise<number> {
    const { service, token, logger, signal } = this.#options;
    const key = sizeKey(token);
    let text: string | undefined;
    try {
      text = await service.get(key);
    } catch (error) {
      signal?.throwIfAborted();
      const fields = { clusterSizeKey: key, error: (error as Error).message };
      logger.warn("failed to get cluster size from discovery service", fields);
      throw error;
    }
    if (text === undefined) throw new ClusterSizeError("discovery: size key not found");
    if (!/^\+?0*[1-9]\d{0,8}$/.test(text)) throw new ClusterSizeError("discovery: size key is bad");
    return Number(text);
  }

  async #members(size: number): Promise<ClusterState> {
    const { service, token } = this.#options;
    const { members, revision } = await service.list(membersPrefix(token));
    const registry = new Registry();
    for (const member of members) this.#add(registry, member);
    return { registry, size, revision };
  }

  #add(registry: Registry, member: RegisteredMember): void {
    const { logger } = this.#options;
    const fields = { memberKey: member.key, memberInfo: member.urls };
    const rejection = registry.add(member);
    if (rejection === undefined) logger.info("found peer from discovery service", fields);
    else logger.warn(rejection, fields);
  }

  async #retry<T>(step: string, attempt: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        const result = await attempt();
        this.#waitMs = backoff.firstMs;
        return result;
      } catch (error) {
        this.#options.signal?.throwIfAborted();
        if (error instanceof ClusterSizeError) throw error;
        const waitMs = this.#waitMs;
        this.#waitMs = Math.min(backoff.maxMs, 2 * waitMs);
        this.#options.logger.warn("retry connecting to discovery service", {
          reason: step,
          backoff: `${waitMs / 1000}s`,
          error: (error as Error).message,
        });
        await this.#options.sleep(waitMs);
      }
    }
  }
}
