/** Derives the server's settings from the configuration. */

import type { Config } from "../config/config.ts";
import { followMemoryBudget, type MemoryBudget } from "../config/memory-budget.ts";
import { MiB } from "../lib/scales.ts";
import { repairCommand } from "../recovery/commands.ts";
import { memoryGauge } from "../runtime/memory/memory-pressure.ts";
import { systemMemory } from "../runtime/memory/system-memory.ts";
import { hasRoomNow, type MemorySettings } from "../server/memory/ceiling.ts";
import { lightResponseBytesMax } from "../server/memory/heavy-work.ts";
import type { RaftServerSettings } from "../server/raft-server.ts";
import { leaseCheckpointMs } from "../state/lease/lessor.ts";

/** Returns a function that gives the current budget, which follows the cgroup's limit. */
export function memoryBudgetOf(config: Config): () => MemoryBudget {
  return followMemoryBudget(config, () => systemMemory().bytes);
}

export function settingsOf(config: Config): RaftServerSettings {
  const memory = memoryBudgetOf(config);
  const memorySettings: MemorySettings = {
    limitBytes: () => memory().limitBytes,
    systemBytes: () => systemMemory().bytes,
    gauge: memoryGauge(),
  };
  return {
    name: config.name,
    repairCommand: repairCommand(config),
    advertiseClientUrls: config.advertiseClientUrls.map((url) => url.href),
    tickMs: config.heartbeatIntervalMs,
    electionTicks: config.electionTicks,
    snapshotCount: config.snapshotCount,
    maxWals: config.maxWals,
    maxRequestBytes: config.maxRequestBytes,
    maxTxnOps: config.maxTxnOps,
    quotaBackendBytes: config.quotaBackendBytes,
    storeLimits: {
      memtableBytes: MiB,
      // The largest size at which a sealed and an active memtable do not pace proposals.
      busyMemtableBytes: () => Math.min(8 * MiB, memory().overlayBytes / 4),
      memtableDelayMs: 5000,
      // Pending writes are already durable in the WAL. With a shared log, the store is the only local copy.
      ...(config.sharedLog === "" && { memtableDelayMsMax: 60_000 }),
      overlayBytesMax: () => memory().overlayBytes,
    },
    watchProgressIntervalMs: config.watchProgressNotifyIntervalMs,
    logBytesMax: 64 * MiB,
    cacheBytes: () => memory().hotCacheBytes,
    rowCacheBytes: () => memory().rowCacheBytes,
    prevKvBytesMax() {
      const { responseBytes } = memory();
      return hasRoomNow(memorySettings, responseBytes) ? responseBytes : lightResponseBytesMax;
    },
    heldResponseBytesMax: () => memory().heldResponseBytes,
    stateBytesMax: () => memory().stateBytes,
    memory: memorySettings,
    proposalBytesMax: () => memory().proposalBytes,
    strictReconfigCheck: config.strictReconfigCheck,
    initialElectionTickAdvance: config.initialElectionTickAdvance,
    downgradeCheckMs: config.downgradeCheckTimeMs,
    leaseCheckpointMs: config.featureGates.LeaseCheckpoint ? leaseCheckpointMs : undefined,
    hasExpiryTimes: config.library !== undefined,
    prioritizesRevokes: config.featureGates.PriorityRequest,
    warningApplyDurationMs: config.warningApplyDurationMs,
    corruption: {
      checkMs: config.corruptCheckTimeMs,
      compactHashCheckMs: config.featureGates.CompactHashCheck ? config.compactHashCheckTimeMs : 0,
    },
    compactionReadsAll: config.featureGates.CompactHashCheck,
    compactionPace: {
      batchRows: config.compactionBatchLimit > 0 ? config.compactionBatchLimit : Number.MAX_SAFE_INTEGER,
      sleepMs: Math.max(0, config.compactionSleepIntervalMs),
    },
  };
}
