/** Derives the server's settings from the configuration. */
import type { Config } from "../config/config.ts";
import { hostMemoryBytes } from "../runtime/process-stats.ts";
import type { RaftServerSettings } from "../server/raft-server.ts";

const MiB = 1024 * 1024;

/** Maximum size of the row cache used by large range reads. */
const rowCacheBytesMax = 256 * MiB;

/** Caps `bytes` at 1/`divisor` of the memory of the host or container. */
const capByMemory = (bytes: number, divisor: number): number =>
  Math.min(bytes, Math.floor(hostMemoryBytes() / divisor));

export function settingsOf(config: Config): RaftServerSettings {
  return {
    name: config.name,
    advertiseClientUrls: config.advertiseClientUrls.map((url) => url.href),
    tickMs: config.heartbeatIntervalMs,
    electionTicks: config.electionTicks,
    snapshotCount: config.snapshotCount,
    maxWals: config.maxWals,
    maxRequestBytes: config.maxRequestBytes,
    maxTxnOps: config.maxTxnOps,
    quotaBackendBytes: config.quotaBackendBytes,
    storeLimits: {
      generationBytes: MiB,
      // Pending writes are already durable in the WAL. At one put per second, this delay costs 4 KB of
      // backend writes per put, against 18 KB with 50 ms.
      generationDelayMs: 5000,
      overlayBytesMax: capByMemory(config.storageOverlayBytes, 16),
    },
    watchProgressIntervalMs: config.watchProgressNotifyIntervalMs,
    logBytesMax: 64 * MiB,
    cacheBytes: 4 * MiB,
    rowCacheBytes: capByMemory(rowCacheBytesMax, 16),
    historyCacheBytes: capByMemory(128 * MiB, 32),
    strictReconfigCheck: config.strictReconfigCheck,
    initialElectionTickAdvance: config.initialElectionTickAdvance,
    downgradeCheckMs: config.downgradeCheckTimeMs,
    prioritizesRevokes: config.featureGates.PriorityRequest,
    warningApplyDurationMs: config.warningApplyDurationMs,
    corruption: {
      checkMs: config.corruptCheckTimeMs,
      compactHashCheckMs: config.featureGates.CompactHashCheck ? config.compactHashCheckTimeMs : 0,
    },
    compactionPace: {
      batchRows: config.compactionBatchLimit > 0 ? config.compactionBatchLimit : Number.MAX_SAFE_INTEGER,
      sleepMs: Math.max(0, config.compactionSleepIntervalMs),
    },
  };
}
