/** `--seed-file` during one start of a member. Loaded only for a store that may never have had a key. */
import type { Config } from "../../config/config.ts";
import type { Logger } from "../../lib/logger.ts";
import type { EtcdServer } from "../../server/etcd-server.ts";
import { hasFirstEntry, isInitialMember } from "./log-origin.ts";
import { readSeed, type Seed } from "./read-seed.ts";
import { writeSeed } from "./write-seed.ts";

export interface SeedingOptions {
  readonly config: Config;
  readonly logger: Logger;
  /** Whether this start bootstraps a Raft cluster, so that the store is known to be new. */
  readonly isBootstrap: boolean;
}

export class Seeding {
  readonly #options: SeedingOptions;
  /** Its rejection matters only if the store proves to be new. Undefined once `run` has completed. */
  #seed: Promise<Seed> | undefined;

  private constructor(options: SeedingOptions, seed: Promise<Seed>) {
    this.#options = options;
    this.#seed = seed;
  }

  /**
   * Reads the files. Call it before the log runs, whose heartbeats the parser would delay.
   * @throws ConfigError if the seed of a bootstrap is invalid.
   */
  static async open(options: SeedingOptions): Promise<Seeding> {
    const seed = readSeed(options.config, process.env);
    await (options.isBootstrap ? seed : seed.catch(() => {}));
    return new Seeding(options, seed);
  }

  /** Whether clients must wait, unless the store has had a key. */
  get isPending(): boolean {
    return this.#seed !== undefined;
  }

  /**
   * Seeds a new store. Call it once the member has caught up, and has enabled authentication.
   * @throws ConfigError if the store is new and the seed is invalid. Otherwise the signal's reason.
   */
  async run(server: EtcdServer, signal: AbortSignal): Promise<void> {
    const logger = this.#options.logger.at("bootstrap");
    const isNew = !server.hasHadKeys && (await this.#hasStartedEmpty(server, signal));

    if (isNew) await writeSeed(server, await this.#seed!, logger, signal);
    else if (!server.hasHadKeys) {
      logger.warn("skipped the seed, because this store was restored, imported or joined", {
        remedy: "write it with `etclite ctl import`",
      });
    }

    this.#seed = undefined;
    server.availability.update();
  }

  async #hasStartedEmpty(server: EtcdServer, signal: AbortSignal): Promise<boolean> {
    const { config, logger, isBootstrap } = this.#options;
    if (isBootstrap) return true;
    if (config.sharedLog === "") return isInitialMember(server);

    // A shared log has no initial members: all of them join, also those that start together.
    return config.initialClusterState === "new" && hasFirstEntry(server, logger.at("bootstrap"), signal);
  }
}
