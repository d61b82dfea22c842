/**
 * Serves the ports of a member that has halted because of corruption. Exiting would only make its supervisor
 * restart it into the same error, so the process stays up and reports the error on its client and metrics
 * ports. It holds no lock, so `etclite utl repair` can run at the same time.
 */

import { methods } from "../api/grpc/services.ts";
import { createMetricsHandler } from "../api/http/app.ts";
import { EtcdError, GrpcCode } from "../codec/errors/etcd-error.ts";
import type { Config } from "../config/config.ts";
import type { Logger } from "../lib/logger.ts";
import { Metrics } from "../lib/metrics.ts";
import { problemOf } from "../lib/problems.ts";
import { fixturesDirOf } from "../server/datadir/layout.ts";
import type { GrpcHandler } from "../transport/grpc.ts";
import { CallRecords } from "../transport/grpc-server/call-records.ts";
import type { FetchHandler } from "../transport/http.ts";
import { registerCorruptionMetric } from "./client-handlers.ts";
import { openPorts } from "./listen.ts";
import { openTls } from "./tls.ts";
import { registerProblemMetric } from "./watch-problems.ts";

/** Resolves when `untilStart` does. @throws the system's error if a port cannot be bound. */
export async function serveHalted(
  { config, logger }: { readonly config: Config; readonly logger: Logger },
  cause: Error,
  untilStart: () => Promise<void>,
): Promise<void> {
  const remedy = "run `etclite utl repair` on a single member, or replace a cluster member";
  logger.at("corruption").error("member halted by corruption", { error: cause.message, remedy });
  logger.status?.halted(`halted by corruption: ${remedy}`);
  // Unavailable makes clients try another endpoint. The cause is omitted because it may contain a key, and
  // clients are not authenticated here.
  const error = new EtcdError(
    GrpcCode.unavailable,
    `etclite: member halted by corruption (see its log); ${remedy}`,
  );
  const metrics = new Metrics();
  registerCorruptionMetric(metrics, () => true);
  registerProblemMetric(metrics, () => [problemOf({ kind: "corruption", text: error.message })]);
  const fetchMetrics = createMetricsHandler({
    hostWhitelist: config.hostWhitelist,
    metrics,
    logger: logger.at("http"),
    health: {
      alarms: () => [],
      isCorrupt: () => true,
      hasLeader: () => true,
      isLearner: () => false,
      tryRead: async (serializable) => {
        if (!serializable) throw error;
      },
    },
  });
  const handler: GrpcHandler = {
    kind: "stream",
    open(call) {
      call.fail(error);
      return { onMessage() {}, onHalfClose() {} };
    },
  };
  const routes = new Map(methods.map(({ path }) => [path, handler]));
  const fetch: FetchHandler = async (request, ...rest) => {
    const isGateway = request.path.startsWith("/v3");
    if (!isGateway && !routes.has(request.path)) return fetchMetrics(request, ...rest);
    // gRPC-web and streaming Connect clients derive Unavailable from the HTTP status.
    const code = isGateway ? error.code : "unavailable";
    return Response.json({ code, message: error.message }, { status: 503 });
  };
  const served = {
    routes,
    fetch,
    fetchMetrics,
    records: new CallRecords(routes.keys()),
    servesFrom: Promise.resolve(),
  };
  const tls = await openTls(config, logger, fixturesDirOf(config));
  const ports = await openPorts(config, logger, served, tls.client);
  await untilStart();
  await ports.stop(0);
}
