/** The ports of a member that is not running Raft yet: the peer port reports its status, and `--listen-metrics-urls` its liveness. */
import { join, resolve } from "node:path";
import type { Config } from "../../config/config.ts";
import { createMetricsHandler } from "../../http/app.ts";
import type { HealthSource } from "../../http/health.ts";
import type { Logger } from "../../lib/logger.ts";
import { Metrics } from "../../lib/metrics.ts";
import { handleStatus } from "../../peers/handlers/join.ts";
import { statusPath } from "../../peers/join-messages.ts";
import { PeerServer } from "../../peers/peer-server.ts";
import type { Unjoined } from "../../replication/raft/auto/protocol.ts";
import type { BootstrapListener } from "../../replication/raft/auto/resolve-identity.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import { CallRecords } from "../../transport/grpc-server/call-records.ts";
import { openPorts, type Ports } from "../listen.ts";
import { openPeerTls, openTls } from "../tls.ts";

const callersMax = 100;

/** @throws the system's error if a port cannot be bound. */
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
    if (!serializable) throw new Error("waiting to be part of a cluster");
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
    logger: logger.at("http/app.ts"),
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
