/** The health endpoints of a member that has no server yet. */

import { createMetricsHandler } from "../../api/http/app.ts";
import type { HealthSource } from "../../api/http/health.ts";
import type { Config } from "../../config/config.ts";
import type { Logger } from "../../lib/logger.ts";
import { Metrics } from "../../lib/metrics.ts";
import { problemOf } from "../../lib/problems.ts";
import { registerMissingLeader } from "../../state/metrics/server-metrics.ts";
import { CallRecords } from "../../transport/grpc-server/call-records.ts";
import { registerProblemMetric } from "../monitoring/watch-problems.ts";
import { openPorts, type Ports } from "../ports/listen.ts";
import { fixturesDirOf } from "../trust/fixtures-dir.ts";
import { isSecure, openTls } from "../trust/tls.ts";

const health: HealthSource = {
  alarms: () => [],
  hasLeader: () => false,
  isLearner: () => false,
  tryRead: async (serializable) => {
    if (!serializable) throw new Error("waiting to join a cluster");
  },
};

/**
 * Reports live but not ready, so that a kubelet does not kill the member while it waits for its peers or its
 * data.
 */
export async function openStartupProbes(
  config: Config,
  logger: Logger,
  { metrics, dependency }: Pick<HealthSource, "dependency"> & { readonly metrics?: Metrics } = {},
): Promise<Pick<Ports, "stop">> {
  const usesTls = config.listenMetricsUrls.some(isSecure);
  const fixturesDir = await fixturesDirOf(config);
  const tls = usesTls ? (await openTls(config, logger, fixturesDir)).client : undefined;
  const exposed = metrics ? new Metrics().include(metrics) : new Metrics();
  registerMissingLeader(exposed);
  registerProblemMetric(exposed, () => [problemOf({ kind: "no-response", text: "has not started" })]);
  const fetchMetrics = createMetricsHandler({
    metrics: exposed,
    health: { ...health, dependency },
    logger: logger.at("http"),
    hostWhitelist: config.hostWhitelist,
  });
  const served = {
    routes: new Map(),
    fetch: fetchMetrics,
    fetchMetrics,
    records: new CallRecords([]),
  };
  const metricsOnly = { ...config, listenClientUrls: [], listenClientHttpUrls: [] };
  return openPorts(metricsOnly, logger, served, tls);
}

/** Runs a long step of a start with the probes open. */
export async function whileStarting<T>(config: Config, logger: Logger, step: () => Promise<T>): Promise<T> {
  const probes = await openStartupProbes(config, logger);
  return step().finally(() => probes.stop(0));
}
