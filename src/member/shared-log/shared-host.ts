/**
 * `--shared-log`: connects to the store, and prepares the data directory of a member. Loaded only when that
 * flag is set.
 */

import { randomInt } from "node:crypto";
import { join } from "node:path";
import type { Config } from "../../config/config.ts";
import { withSpaceFor } from "../../datadir/copy-space.ts";
import { takeInventory } from "../../datadir/inventory.ts";
import { dirsOf, names, storesDirOf } from "../../datadir/layout.ts";
import { type DataDir, openData } from "../../datadir/open-data.ts";
import { checkDiskSpaceForSnapshot, quarantineDataDir } from "../../datadir/quarantine.ts";
import { checkLogKind, type SharedLogMarker, writeMarker } from "../../datadir/shared-log-marker.ts";
import { assert } from "../../lib/assert.ts";
import type { ClusterId } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import { Metrics } from "../../lib/metrics.ts";
import { SnapshotDir } from "../../peer/snapshot/snapshot-dir.ts";
import { isLostData } from "../../recovery/failure.ts";
import { findCluster, prepareMember } from "../../replication/shared-log/bootstrap.ts";
import type { CatchUpOptions } from "../../replication/shared-log/catch-up.ts";
import type { LogStore } from "../../replication/shared-log/log-store.ts";
import { createSharedLogMetrics, type SharedLogMetrics } from "../../replication/shared-log/metrics.ts";
import { openLogStore } from "../../replication/shared-log/open-store.ts";
import { DivergedError, RestartError } from "../../replication/shared-log/restart-error.ts";
import { storeNames } from "../../replication/shared-log/store-monitor.ts";
import { nodeDisk } from "../../runtime/disk/disk.ts";
import { randomU64 } from "../../runtime/random.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import type { RaftServerOptions } from "../../server/raft-server.ts";
import { memoryBudgetOf, settingsOf } from "../settings.ts";
import { openStartupProbes } from "../startup/startup-probes.ts";
import { createSharedServer, type SharedServer, type SharedServerOptions } from "./shared-server.ts";

export interface SharedHostOptions {
  readonly config: Config;
  readonly logger: Logger;
  readonly signal?: AbortSignal | undefined;
  /** Why the member stopped, if this process has run it before. */
  readonly restartCause?: Error | undefined;
  /** Receives the metrics of the shared log. */
  readonly lastingMetrics: Metrics;
}

/** A member that is ready to be assembled. Closing `data` also closes the connections to the store. */
export interface SharedStart {
  readonly data: DataDir;
  createServer(options: RaftServerOptions & Pick<SharedServerOptions, "isListening">): Promise<SharedServer>;
}

/**
 * Resolves once the member's store is within reach of the log. Nothing is left open on failure, and nothing
 * is written before the log is known to be usable.
 * @throws LogStoreError, Error if the data directory belongs to another cluster, or the signal's abort
 * reason.
 */
export async function prepareShared(options: SharedHostOptions): Promise<SharedStart> {
  const { config, signal } = options;
  const logger = options.logger.at("shared-log");
  const marker = config.storageBackend === "memory" ? undefined : await checkLogKind(config);

  // Record a loss of entries at once: the wait for the store may be long, and the backend may lack the latest
  // entries.
  if (marker !== undefined && options.restartCause instanceof DivergedError)
    await writeMarker(storesDirOf(config.dataDir), {
      ...marker,
      lostPosition: options.restartCause.lostPosition,
    });

  const { sharedLog: url, sharedLogPasswordFile: passwordFile, electionTimeoutMs } = config;
  const open = () => openLogStore({ url, passwordFile, timeoutMs: 3 * electionTimeoutMs, logger });
  const [store, bulkStore] = [await open(), await open()];
  const closeStores = () => Promise.all([store.close(), bulkStore.close()]);

  const sharedMetrics = createSharedLogMetrics(options.lastingMetrics, store.displayName);
  const probes = await openStartupProbes(config, options.logger, {
    metrics: options.lastingMetrics,
    dependency: { name: storeNames.name, isDown: () => sharedMetrics.available.value !== 1 },
  });

  signal?.addEventListener("abort", closeStores);
  try {
    const retry = { settings: settingsOf(config), clock: systemClock, logger, signal, random64: randomU64 };
    // A member that restarts within its process may have no marker.
    const mayCreate = config.initialClusterState === "new" && options.restartCause === undefined;
    logger.status?.waiting("waiting for the shared log");
    const clusterId = await findCluster(store, marker?.clusterId, { ...retry, sharedMetrics, mayCreate });

    const found = { store, bulkStore, clusterId, marker, sharedMetrics };
    const start = await prepareData(options, found);
    return { ...start, data: { ...start.data, close: () => start.data.close().finally(closeStores) } };
  } catch (error) {
    await closeStores();
    throw error;
  } finally {
    signal?.removeEventListener("abort", closeStores);
    await probes.stop(0);
  }
}

interface FoundLog {
  readonly store: LogStore;
  readonly bulkStore: LogStore;
  readonly clusterId: ClusterId;
  readonly marker: SharedLogMarker | undefined;
  readonly sharedMetrics: SharedLogMetrics;
}

async function prepareData(options: SharedHostOptions, found: FoundLog): Promise<SharedStart> {
  const { config, signal, restartCause: cause } = options;
  const logger = options.logger.at("shared-log");
  const reportedLoss = cause instanceof RestartError ? cause.lostPosition : undefined;
  const lostPosition = reportedLoss ?? found.marker?.lostPosition;
  if (cause !== undefined) logger.warn("restarting the member", { reason: cause.message });

  const hasDiverged = cause instanceof DivergedError;
  const mustDiscard = hasDiverged || isLostData(cause);
  if (mustDiscard) {
    // The cache may be the last copy of its cluster's data.
    const isInLog = found.marker === undefined || found.marker.clusterId === found.clusterId;
    assert(isInLog, "shared log: a cache is discarded only after its cluster was found in the log");

    found.sharedMetrics.rebuilds[hasDiverged ? "lostWrites" : "corruption"].inc();
    await discardData(options);
  }

  // The probes are open already, so a check needs no `whileChecking`.
  const data = await openData(config, options.logger, { cacheOf: found.clusterId, signal });
  try {
    const mark = async (changed: SharedLogMarker) => data.storesDir && writeMarker(data.storesDir, changed);
    // The old marker is quarantined, and the next attempt must know of the loss if this one fails.
    if (mustDiscard && lostPosition !== undefined) await mark({ clusterId: found.clusterId, lostPosition });

    const files = await SnapshotDir.open({
      disk: nodeDisk,
      dir: data.snapshotDir,
      clock: systemClock,
      metrics: new Metrics(),
    });
    const prepared = await prepareMember({
      ...found,
      stores: data.stores,
      settings: settingsOf(config),
      peerUrls: config.initialAdvertisePeerUrls.map(({ href }) => href),
      previousId: found.marker?.memberId,
      createFile: (index) => files.create(index),
      withSpace: data.storesDir === undefined ? undefined : withSpaceIn(config),
      random64: randomU64,
      clock: systemClock,
      logger,
      signal,
    });

    const marker = { clusterId: found.clusterId, memberId: prepared.plan.id };
    await mark({ ...marker, lostPosition });

    // If the marker stays, the next start repeats a request that has no further effect.
    const onRecovered = () => void mark(marker).catch(() => {});
    const memory = memoryBudgetOf(config);
    const historyBytesMax = () => 2 * memory().raftLogBytes;
    const shared = { ...found, prepared, lostPosition, onRecovered, historyBytesMax, randomBelow: randomInt };
    return { data, createServer: (serverOptions) => createSharedServer({ ...serverOptions, ...shared }) };
  } catch (error) {
    await data.close();
    throw error;
  }
}

function withSpaceIn(config: Config): CatchUpOptions["withSpace"] {
  return async (bytes, download) => {
    const found = await takeInventory(dirsOf(config));
    const dir = join(found.stores, names.secondDatabase);
    const copy = { purpose: "download the snapshot of the shared log", dir, bytes, found, isDownload: true };
    return withSpaceFor(copy, download);
  };
}

async function discardData({ config, logger }: SharedHostOptions): Promise<void> {
  if (config.storageBackend === "memory") return;

  await checkDiskSpaceForSnapshot(config);
  const dirs = await quarantineDataDir(config, new Date());
  logger.at("shared-log").warn("quarantined the old data", { dirs });
}
