/**
 * Downgrades to the previous minor version. Once a downgrade is enabled, the leader lowers the cluster
 * version and the storage version (cluster-versions.ts), and members can be replaced with the older release.
 * The older members end the downgrade when no newer member is left.
 */

import { errors } from "../../codec/errors/table.ts";
import type { Logger } from "../../lib/logger.ts";
import { formatMinor, type MinorVersion, parseVersion } from "../../lib/versions.ts";
import type { ReplicatedLog } from "../../replication/log.ts";
import { linearize } from "../../replication/log.ts";
import type { Cluster } from "../../state/membership/cluster.ts";
import { downgradeInfoSet } from "../../state/requests/cluster/downgrade-info-set.ts";
import { proposalOf } from "../../state/requests/message-kind.ts";
import type { ProposedRequest } from "../../state/requests/request-kind.ts";

export interface DowngradesOptions {
  readonly cluster: Cluster;
  readonly logger: Logger;
  readonly log: Pick<ReplicatedLog, "readIndex" | "checkDowngrade">;
  readonly server: { proposeAndWait(request: ProposedRequest): Promise<void> };
}

export class Downgrades {
  readonly #options: DowngradesOptions;

  constructor(options: DowngradesOptions) {
    this.#options = options;
  }

  /**
   * Checks that the cluster can be downgraded to `version` ("3.6" or "3.6.0"). Rejects with etcd's errors.
   */
  async validate(version: string): Promise<void> {
    await this.#validated(version);
  }

  /** Starts a downgrade. Rejects with etcd's errors. */
  async enable(version: string): Promise<void> {
    try {
      const target = await this.#validated(version);
      await this.#set({ enabled: true, ver: `${formatMinor(target)}.0` });
    } catch (error) {
      this.#options.logger.warn("reject downgrade request", { error: (error as Error).message });
      throw error;
    }
  }

  /** Cancels the downgrade. As in etcd, the client gets no error if there is none or if cancelling fails. */
  async cancel(): Promise<void> {
    const { cluster, logger } = this.#options;
    this.#options.log.checkDowngrade?.();
    try {
      await linearize(this.#options.log);
      if (!cluster.downgrade.enabled) throw errors.noInflightDowngrade();
      await this.#set({ enabled: false, ver: "" });
    } catch (error) {
      logger.warn("failed to cancel downgrade", { error: (error as Error).message });
    }
  }

  async #validated(version: string): Promise<MinorVersion> {
    const { cluster } = this.#options;
    this.#options.log.checkDowngrade?.();
    const target = parseVersion(version) ?? parseVersion(`${version}.0`);
    if (target === undefined) throw errors.wrongDowngradeVersionFormat();
    if (cluster.version === undefined) throw errors.clusterVersionUnavailable();
    await linearize(this.#options.log);
    const current = parseVersion(cluster.version);
    if (target.major !== current?.major || target.minor !== current.minor - 1) {
      throw errors.invalidDowngradeTargetVersion();
    }
    if (cluster.downgrade.enabled) throw errors.downgradeInProcess();
    return target;
  }

  #set(info: { readonly enabled: boolean; readonly ver: string }): Promise<void> {
    return this.#options.server.proposeAndWait(proposalOf(downgradeInfoSet, info));
  }
}
