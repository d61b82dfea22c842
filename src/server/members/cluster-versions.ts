/**
 * The cluster version is the lowest server version of any member. The leader determines and proposes it, and
 * only a downgrade lowers it. A new cluster uses the minimum supported version until all members have
 * reported theirs.
 */

import type { Clock } from "../../lib/clock.ts";
import type { Logger } from "../../lib/logger.ts";
import {
  clusterVersion,
  etcdVersion,
  formatMinor,
  isBefore,
  isSame,
  type MinorVersion,
  minClusterVersion,
  parseVersion,
} from "../../lib/versions.ts";
import type { ReplicatedLog } from "../../replication/log.ts";
import type { Cluster } from "../../state/membership/cluster.ts";
import { formatId, type Member } from "../../state/membership/member.ts";
import { downgradeInfoSet } from "../../state/requests/cluster/downgrade-info-set.ts";
import { clusterVersionSet } from "../../state/requests/cluster/version-set.ts";
import { proposalOf } from "../../state/requests/message-kind.ts";
import type { ProposedRequest } from "../../state/requests/request-kind.ts";
import type { PeerQueries } from "../peers.ts";

/** Interval between checks of the cluster version. */
const roundMs = 4_000;
const defaultDowngradeCheckMs = 5_000;

export interface ClusterVersionsOptions {
  readonly cluster: Cluster;
  readonly peers: Pick<PeerQueries, "versions">;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly log: Pick<ReplicatedLog, "isLeader">;
  readonly server: { propose(request: ProposedRequest): void };
  /** `downgradeCheckMs` is the interval between checks for a completed downgrade; 0 disables them. */
  readonly settings: { readonly downgradeCheckMs?: number | undefined };
}

export class ClusterVersions {
  readonly #options: ClusterVersionsOptions;
  #nextRoundMs = 0;
  #nextCheckMs = 0;
  #pendingVersions: Promise<(string | undefined)[]> | undefined;

  constructor(options: ClusterVersionsOptions) {
    this.#options = options;
  }

  /** Called when this member has become the leader and applied all earlier entries. */
  onLeaderReady(): void {
    const nowMs = this.#options.clock.monotonicMs();
    this.#nextRoundMs = nowMs + roundMs;
    this.#nextCheckMs = nowMs + this.#checkMs;
    this.#fetchVersions((versions) => this.#propose(versions));
  }

  /** Whether this member has to compare the members' versions periodically. */
  get mayChange(): boolean {
    const { log, cluster } = this.#options;
    return log.isLeader && (cluster.version !== clusterVersion || cluster.downgrade.enabled);
  }

  /** Must be called on every Raft tick. */
  tick(nowMs: number): void {
    const { log, cluster } = this.#options;
    const { downgrade } = cluster;
    const isRoundDue = nowMs >= this.#nextRoundMs;
    const isCheckDue = nowMs >= this.#nextCheckMs;
    if (!log.isLeader) return;

    if (isRoundDue) this.#nextRoundMs = nowMs + roundMs;
    if (isCheckDue) this.#nextCheckMs = nowMs + this.#checkMs;

    if (isRoundDue && this.mayChange) this.#fetchVersions((versions) => this.#propose(versions));
    if (isCheckDue && downgrade.enabled) this.#fetchVersions((versions) => this.#endDowngrade(versions));
  }

  get #checkMs(): number {
    const { downgradeCheckMs = defaultDowngradeCheckMs } = this.#options.settings;
    return downgradeCheckMs > 0 ? downgradeCheckMs : Number.POSITIVE_INFINITY;
  }

  /** Fetches the members' versions. Concurrent callers share one round of requests. */
  #fetchVersions(then: (versions: readonly (string | undefined)[]) => void): void {
    const { cluster } = this.#options;
    const others = cluster.members().filter(({ id }) => id !== cluster.localId);
    if (others.length === 0) {
      then([etcdVersion]);
      return;
    }
    this.#pendingVersions ??= Promise.all(others.map((member) => this.#serverVersionOf(member))).finally(
      () => {
        this.#pendingVersions = undefined;
      },
    );
    void this.#pendingVersions.then((versions) => {
      if (this.#options.log.isLeader) then([etcdVersion, ...versions]);
    });
  }

  async #serverVersionOf(member: Member): Promise<string | undefined> {
    const { peers, logger } = this.#options;
    try {
      return (await peers.versions(member)).server;
    } catch (error) {
      const fields = { "remote-member-id": formatId(member.id), error: (error as Error).message };
      logger.warn("failed to get version", fields);
      return undefined;
    }
  }

  #propose(versions: readonly (string | undefined)[]): void {
    const { cluster, server, logger } = this.#options;
    const { enabled, targetVersion } = cluster.downgrade;
    const target = enabled ? parseVersion(targetVersion) : undefined;
    const decided = decideClusterVersion(cluster.version, versions, target);
    if (decided === "invalid downgrade target") {
      logger.error("Failed to monitor cluster version", { error: decided });
    } else if (decided !== undefined) server.propose(proposalOf(clusterVersionSet, { ver: decided }));
  }

  #endDowngrade(versions: readonly (string | undefined)[]): void {
    const { cluster, logger, server } = this.#options;
    const { enabled, targetVersion } = cluster.downgrade;
    const target = enabled ? parseVersion(targetVersion) : undefined;
    if (target === undefined || !versions.every((version) => hasMinorVersion(version, target))) return;
    logger.info("the cluster has been downgraded", { "cluster-version": targetVersion });
    server.propose(proposalOf(downgradeInfoSet, { enabled: false }));
  }
}

/**
 * Returns the new cluster version, or undefined to keep the current one. `servers` are the members' server
 * versions; `target` is the downgrade target, if any.
 */
export function decideClusterVersion(
  current: string | undefined,
  servers: readonly (string | undefined)[],
  target: MinorVersion | undefined,
): string | undefined {
  const oldest = oldestOf(servers);
  if (current === undefined) return oldest === undefined ? minClusterVersion : formatVersion(oldest);

  const now = parseVersion(current);
  if (oldest === undefined || now === undefined) return undefined;

  if (target !== undefined) {
    if (isSame(now, target)) return undefined;
    const isOneStepDown = isNext(target, now) && isNext(target, oldest);
    return isOneStepDown ? formatVersion(target) : "invalid downgrade target";
  }

  const areAllUpgraded = now.major === oldest.major && isBefore(now, oldest);
  return areAllUpgraded ? formatVersion(oldest) : undefined;
}

/** Undefined unless the versions of all servers are known. */
function oldestOf(servers: readonly (string | undefined)[]): MinorVersion | undefined {
  let oldest: MinorVersion | undefined;
  for (const text of servers) {
    const version = text === undefined ? undefined : parseVersion(text);
    if (version === undefined) return undefined;
    if (oldest === undefined || isBefore(version, oldest)) oldest = version;
  }
  return oldest;
}

const isNext = (a: MinorVersion, b: MinorVersion): boolean => a.major === b.major && a.minor + 1 === b.minor;

function hasMinorVersion(version: string | undefined, minor: MinorVersion): boolean {
  const parsed = version === undefined ? undefined : parseVersion(version);
  return parsed !== undefined && isSame(parsed, minor);
}

const formatVersion = (version: MinorVersion): string => `${formatMinor(version)}.0`;
