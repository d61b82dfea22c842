/** Logs the effective configuration at startup, for troubleshooting. */

import type { Config } from "../../config/config.ts";
import { changedGates } from "../../config/feature-gates.ts";
import { formatMebibytes, memoryBudget, memoryLimitBytesMin } from "../../config/memory-budget.ts";
import { redactValue } from "../../config/redact.ts";
import type { DataDir } from "../../datadir/open-data.ts";
import type { EtcdUrl } from "../../lib/etcd-url.ts";
import { formatGoDuration } from "../../lib/go-duration.ts";
import type { Logger } from "../../lib/logger.ts";
import { etcdVersion } from "../../lib/versions.ts";
import type { SystemMemory } from "../../runtime/memory/system-memory.ts";
import { etcliteVersion, gitSha, goArch, goOs, goVersion } from "../version.ts";

type MemberData = Pick<DataDir, "hasWal" | "memberDir">;

/** Call before any step that a wrong setting could make fail. Field names and order match etcd's. */
export function announceStart(config: Config, data: MemberData, logger: Logger): void {
  logger.info("starting an etcd server", {
    "etcd-version": etcdVersion,
    "etclite-version": etcliteVersion,
    "git-sha": gitSha,
    "go-version": goVersion(),
    "go-os": goOs,
    "go-arch": goArch,
    "member-initialized": config.sharedLog === "" ? data.hasWal : undefined,
    ...memberFields(config, data),
    ...clusterFields(config),
    ...limitFields(config),
    ...discoveryFields(config),
    "downgrade-check-interval": formatGoDuration(config.downgradeCheckTimeMs),
    "max-learners": config.maxLearners,
    "v2-deprecation": "write-only",
  });
}

/**
 * Logs the memory limit and its source, and warns if the system provides less memory than the member needs.
 */
export function announceMemoryLimit(config: Config, system: SystemMemory, logger: Logger): void {
  const { limitBytes } = memoryBudget(config, system.bytes);
  const source = config.memoryLimitBytes === 0 ? system.source : "--memory-limit";
  const fields = { "memory-limit-bytes": limitBytes, "memory-limit": formatMebibytes(limitBytes), source };
  logger.info("sized caches and buffers for the memory limit", fields);
  const requiredBytes = Math.max(limitBytes, memoryLimitBytesMin(config.maxRequestBytes));
  if (system.bytes >= requiredBytes) return;
  logger.warn(`the ${system.source} has too little memory; the process may be killed under load`, {
    available: formatMebibytes(system.bytes),
    required: formatMebibytes(requiredBytes),
  });
}

/** Call once all listeners are open. */
export function announceServing(config: Config, localMemberId: string, logger: Logger): void {
  logger.info("now serving peer/client/metrics", {
    "local-member-id": localMemberId,
    ...urlFields(config),
  });
}

const hrefs = (urls: readonly EtcdUrl[]): string[] => urls.map(({ href }) => href);

const urlFields = (config: Config) => ({
  "initial-advertise-peer-urls": hrefs(config.initialAdvertisePeerUrls),
  "listen-peer-urls": hrefs(config.listenPeerUrls),
  "advertise-client-urls": hrefs(config.advertiseClientUrls),
  "listen-client-urls": hrefs(config.listenClientUrls),
  "listen-metrics-urls": hrefs(config.listenMetricsUrls),
});

const memberFields = (config: Config, { memberDir }: MemberData) => ({
  name: config.name,
  "data-dir": config.dataDir,
  "wal-dir": config.walDir,
  "member-dir": memberDir ?? "",
  "storage-backend": config.storageBackend,
  "force-new-cluster": config.forceNewCluster,
  "heartbeat-interval": formatGoDuration(config.heartbeatIntervalMs),
  "election-timeout": formatGoDuration(config.electionTicks * config.heartbeatIntervalMs),
  "initial-election-tick-advance": config.initialElectionTickAdvance,
  "snapshot-count": config.snapshotCount,
  "max-wals": config.maxWals,
  "max-snapshots": config.maxSnapshots,
  "snapshot-catchup-entries": config.snapshotCatchupEntries,
});

const clusterFields = (config: Config) => ({
  ...urlFields(config),
  cors: config.cors,
  "host-whitelist": config.hostWhitelist,
  ...(config.sharedLog === ""
    ? {
        "initial-cluster": redactValue("initial-cluster", config.initialCluster),
        "initial-cluster-state": config.initialClusterState,
        "initial-cluster-token": config.initialClusterToken,
      }
    : { "shared-log": redactValue("shared-log", config.sharedLog) }),
});

const limitFields = (config: Config) => ({
  "quota-backend-bytes": config.quotaBackendBytes,
  "max-request-bytes": config.maxRequestBytes,
  "max-concurrent-streams": config.maxConcurrentStreams,
  "pre-vote": config.preVote,
  "feature-gates": changedGates(config.featureGates),
  "initial-corrupt-check": config.featureGates.InitialCorruptCheck,
  "corrupt-check-time-interval": formatGoDuration(config.corruptCheckTimeMs),
  "compact-check-time-interval": formatGoDuration(config.compactHashCheckTimeMs),
  "auto-compaction-mode": config.autoCompactionMode,
  "auto-compaction-retention": retentionText(config),
});

/** Discovery settings, with passwords redacted. */
const discoveryFields = (config: Config) => ({
  "discovery-token": config.discoveryToken,
  "discovery-endpoints": redactValue("discovery-endpoints", config.discoveryEndpoints.join(",")),
  "discovery-dial-timeout": formatGoDuration(config.discoveryDialTimeoutMs),
  "discovery-request-timeout": formatGoDuration(config.discoveryRequestTimeoutMs),
  "discovery-keepalive-time": formatGoDuration(config.discoveryKeepaliveTimeMs),
  "discovery-keepalive-timeout": formatGoDuration(config.discoveryKeepaliveTimeoutMs),
  "discovery-insecure-transport": config.discoveryInsecureTransport,
  "discovery-insecure-skip-tls-verify": config.discoveryInsecureSkipTlsVerify,
  "discovery-cert": config.discoveryCert,
  "discovery-key": config.discoveryKey,
  "discovery-cacert": config.discoveryCacert,
  "discovery-user": redactValue("discovery-user", config.discoveryUser),
});

function retentionText({ autoCompaction }: Config): string {
  if (autoCompaction === undefined) return "0s";
  return autoCompaction.mode === "periodic"
    ? formatGoDuration(autoCompaction.retentionMs)
    : String(autoCompaction.retentionRevisions);
}
