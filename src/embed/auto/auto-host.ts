/** Runs the state machine of `--initial-cluster-state auto` on a real data directory and network. */
import { randomBytes } from "node:crypto";
import { join, resolve } from "node:path";
import { parseInitialCluster } from "../../config/bootstrap.ts";
import type { Config } from "../../config/config.ts";
import { type DataDir, openData } from "../../datadir/open-data.ts";
import { createMetricsHandler } from "../../http/app.ts";
import type { HealthSource } from "../../http/health.ts";
import type { Logger } from "../../lib/logger.ts";
import { Metrics } from "../../lib/metrics.ts";
import { handleStatus } from "../../peers/handlers/join.ts";
import { statusPath } from "../../peers/join-messages.ts";
import { PeerServer } from "../../peers/peer-server.ts";
import { requestTimeoutMs } from "../../replication/log.ts";
import {
  type AutoHost,
  type AutoStart,
  runAutoBootstrap,
} from "../../replication/raft/auto/auto-bootstrap.ts";
import { memoryRecord, RecordFile } from "../../replication/raft/auto/bootstrap-record.ts";
import type { Unjoined, UrlsByName } from "../../replication/raft/auto/protocol.ts";
import type { BootstrapListener } from "../../replication/raft/auto/resolve-identity.ts";
import { joinCluster } from "../../replication/raft/join-cluster.ts";
import { nodeDisk } from "../../runtime/disk.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import { CallRecords } from "../../transport/grpc-server/call-records.ts";
import { initialClusterOf } from "../discover.ts";
import { openPorts, type Ports } from "../listen.ts";
import { localAddressOf } from "../local-address.ts";
import { finderOf } from "../peer-port.ts";
import { settingsOf } from "../settings.ts";
import { openPeerTls, openTls } from "../tls.ts";
import { checkDiskSpaceForSnapshot, quarantineDataDir } from "./quarantine.ts";

/**
 * Resolves with the result of `start`, which takes ownership of the data directory. If `start` rejects because the data is
 * unusable, the member rejoins under a new ID and `start` is called again.
 * @throws the signal's abort reason if it is aborted first.
 */
export async function startAuto<T>(
  {
    config,
    logger,
    signal,
    lost,
  }: { config: Config; logger: Logger; signal?: AbortSignal | undefined; lost?: Error | undefined },
  start: (data: DataDir, auto: AutoStart) => Promise<T>,
): Promise<T> {
  const log = logger.at("bootstrap");
  const createNonce = () => randomBytes(16).toString("hex");
  const host: AutoHost<DataDir, T> = {
    flags: {
      name: config.name,
      peerUrls: config.initialAdvertisePeerUrls.map(({ href }) => href),
      // Use the flag's literal value, so that a member with data does not wait for DNS.
      urlsByName: hrefs(parseInitialCluster(config.initialCluster)),
      token: config.initialClusterToken,
    },
    replacesData: config.replaceDamagedData,
    forceNewCluster: config.forceNewCluster,
    record:
      config.storageBackend === "memory"
        ? memoryRecord(createNonce())
        : new RecordFile(() => nodeDisk, join(resolve(config.dataDir), "member"), createNonce),
    clock: systemClock,
    logger: log,
    isStopped: () => signal?.aborted === true,
    open: () => openData(config, logger),
    isEmpty: async ({ stores, hasWal }) => !hasWal && stores.current.position.appliedIndex === 0,
    close: (data) => data.close(),
    prepareReplacement: () => checkDiskSpaceForSnapshot(config),
    quarantine: async () =>
      log.warn("quarantined the old data", { dirs: await quarantineDataDir(config, new Date()) }),
    listen: () => openBootstrapListener(config, logger),
    discover: () => discover(config, logger),
    start,
  };
  const started = await runAutoBootstrap(host, lost);
  if (started === undefined) throw signal!.reason;
  return started;
}

async function discover(config: Config, logger: Logger): ReturnType<AutoHost<unknown, unknown>["discover"]> {
  const urlsByName = hrefs(await initialClusterOf(config, logger));
  const tls = await openPeerTls(config, logger, join(resolve(config.dataDir), "fixtures"));
  const client = finderOf({ config, logger, tls, localAddress: localAddressOf(config, logger) });
  const joinExisting = async (peerUrls: readonly string[]) => {
    const { id, localId, members } = await joinCluster({
      finder: {
        ...client,
        cluster: (urls, timeoutMs) =>
          client.cluster(
            urls.filter((url) => peerUrls.includes(url)),
            timeoutMs,
          ),
      },
      logger,
      name: config.name,
      urlsByName,
      maxLearners: config.maxLearners,
      timeoutMs: requestTimeoutMs(settingsOf(config)),
    });
    return { localId, clusterId: id, initialMembers: [], remotes: members };
  };
  return { urlsByName, client, joinExisting };
}

const hrefs = (cluster: ReadonlyMap<string, readonly { readonly href: string }[]>): UrlsByName =>
  new Map([...cluster].map(([name, urls]) => [name, urls.map(({ href }) => href)]));

const callersMax = 100;

/**
 * Opens the ports of a member that is not running Raft yet: the peer port reports its status, and `--listen-metrics-urls` its liveness.
 * @throws the system's error if a port cannot be bound.
 */
export async function openBootstrapListener(config: Config, logger: Logger): Promise<BootstrapListener> {
  const callers = new Set<string>();
  let status: Unjoined | undefined;
  const server = new PeerServer({
    clock: systemClock,
    logger,
    routes: (exchange) => {
      if (status !== undefined && exchange.path.startsWith(statusPath)) {
        handleStatus(exchange, { bootstrapStatus: () => status });
        return;
      }
      // Only running members send this header.
      const urls = exchange.header("x-peerurls");
      if (urls !== "" && callers.size < callersMax) callers.add(urls.split(",", 1)[0]!);
      exchange.sendError(503, "this member has not joined a cluster yet");
    },
  });
  const tls = await openPeerTls(config, logger, join(resolve(config.dataDir), "fixtures"));
  await server.listenAll(
    config.listenPeerUrls.map(({ href }) => href),
    tls,
    config.socketReusePort,
  );
  const probes = await openProbes(config, logger).catch(async (error: Error) => {
    await server.close(0);
    throw error;
  });
  return {
    publish(current) {
      status = current;
    },
    callers: () => [...callers],
    async close() {
      await probes.stop(0);
      await server.close(0);
    },
  };
}

const health: HealthSource = {
  alarms: () => [],
  hasLeader: () => false,
  isLearner: () => false,
  tryRead: async (serializable) => {
    if (!serializable) throw new Error("waiting to join a cluster");
  },
};

/** Reports live but not ready, so that a kubelet does not kill the member while it waits for its peers. */
async function openProbes(config: Config, logger: Logger): Promise<Pick<Ports, "stop">> {
  const isSecure = config.listenMetricsUrls.some(({ scheme }) => scheme === "https" || scheme === "unixs");
  const fixturesDir = join(resolve(config.dataDir), "fixtures");
  const tls = isSecure ? (await openTls(config, logger, fixturesDir)).client : undefined;
  const fetchMetrics = createMetricsHandler({
    metrics: new Metrics(),
    health,
    logger: logger.at("http"),
  });
  const served = {
    routes: new Map(),
    fetch: fetchMetrics,
    fetchMetrics,
    records: new CallRecords([]),
    servesFrom: Promise.resolve(),
  };
  const metricsOnly = { ...config, listenClientUrls: [], listenClientHttpUrls: [] };
  return openPorts(metricsOnly, logger, served, tls);
}
