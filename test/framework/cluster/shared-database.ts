/**
 * The database of a cluster on a shared log: a PostgreSQL primary and a standby, which swap roles in each
 * failover.
 */
import { rmSync } from "node:fs";
import { type PostgresOptions, PostgresServer, postgresUrl } from "../postgres.ts";
import { PostgresLink } from "../postgres-link.ts";
import type { Settings } from "./member.ts";

export interface SharedDatabaseOptions extends PostgresOptions {
  /** Whether commits wait for the standby. Defaults to true. */
  readonly synchronous?: boolean;
  /** Whether each member connects through its own `PostgresLink`s. */
  readonly hasLinks?: boolean;
}

export class SharedDatabase {
  primary: PostgresServer;
  /** Between `promote` and `rebuildStandby`, this is the former primary. */
  standby: PostgresServer;
  readonly #options: SharedDatabaseOptions;
  readonly #links = new Map<string, PostgresLink[]>();

  private constructor(primary: PostgresServer, standby: PostgresServer, options: SharedDatabaseOptions) {
    this.primary = primary;
    this.standby = standby;
    this.#options = options;
  }

  static async start(options: SharedDatabaseOptions = {}): Promise<SharedDatabase> {
    const primary = await PostgresServer.start(options);
    const standby = await primary.addStandby({ synchronous: options.synchronous ?? true });
    return new SharedDatabase(primary, standby, options);
  }

  /**
   * The settings of the member `name`. Its URL lists the standby first, so the member must search for the
   * primary.
   */
  async settingsFor(name: string): Promise<Settings> {
    const { primary, standby } = this;
    if (this.#options.hasLinks && !this.#links.has(name))
      this.#links.set(name, [await PostgresLink.open(standby), await PostgresLink.open(primary)]);
    const hosts = this.#links.get(name) ?? [standby, primary];
    if (primary.ca === undefined) return { "shared-log": postgresUrl(hosts) };
    return {
      "shared-log": postgresUrl(hosts, { sslrootcert: primary.caFile }),
      "shared-log-password-file": primary.passwordFile,
    };
  }

  /** A member's links to both servers. Needs `hasLinks`. */
  linksOf(name: string): readonly PostgresLink[] {
    return this.#links.get(name)!;
  }

  /** Promotes the standby, and leaves the former primary as it is. */
  async promote(): Promise<void> {
    await this.standby.promote();
    [this.primary, this.standby] = [this.standby, this.primary];
  }

  /** Kills the primary and promotes the standby. */
  async failOver(): Promise<void> {
    await this.primary.kill();
    await this.promote();
  }

  /**
   * Stops the standby once it has everything that is committed now. `failOverToLagging` loses all later
   * commits.
   */
  async stopReplication(): Promise<void> {
    await this.standby.catchUpWith(this.primary);
    await this.standby.stop();
  }

  /** Kills the primary, and starts and promotes the standby, which must be down. */
  async failOverToLagging(): Promise<void> {
    await this.primary.kill();
    await this.standby.restart();
    await this.promote();
  }

  /**
   * Replaces the former primary with a new standby on the same port. Afterwards, a failover is safe again.
   */
  async rebuildStandby(): Promise<void> {
    const { port, dir } = this.standby;
    await this.standby.kill();
    rmSync(`${dir}/data/base`, { recursive: true });
    rmSync(`${dir}/data/pg_wal`, { recursive: true });
    this.standby = await this.primary.addStandby({ synchronous: this.#options.synchronous ?? true, port });
    await this.standby.catchUpWith(this.primary);
  }

  async close(): Promise<void> {
    for (const link of [...this.#links.values()].flat()) link.close();
    await Promise.all([this.primary.kill(), this.standby.kill()]);
  }
}
