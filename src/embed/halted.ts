/**
 * Serves the ports of a member that has halted because of corruption. Exiting would only make its supervisor
 * restart it into the same error, so the process stays up and reports the error on its client and metrics
 * ports. It holds no lock, so `etclite utl repair` can run at the same time.
 */

import { isClusterMethod } from "../api/grpc/redirect/needs.ts";
import { methods } from "../api/grpc/services.ts";
import { createMetricsHandler } from "../api/http/app.ts";
import { EtcdError, GrpcCode } from "../codec/errors/etcd-error.ts";
import { errors } from "../codec/errors/table.ts";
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

export interface HaltedMember {
  readonly config: Config;
  readonly logger: Logger;
  /** Whether its clients may have another member to go to. */
  readonly hasPeers: boolean;
}

function failingHandler(error: EtcdError): GrpcHandler {
  return {
    kind: "stream",
    open(call) {
      call.fail(error);
      return { onMessage() {}, onHalfClose() {} };
    },
  };
}

/** Resolves when `untilStart` does. @throws the system's error if a port cannot be bound. */
export async function serveHalted(
  { config, logger, hasPeers }: HaltedMember,
  cause: Error,
  untilStart: () => Promise<void>,
): Promise<void> {
  const remedy = "run `etclite utl repair` on a single member, or replace a cluster member";
  logger.at("corruption").error("member halted by corruption", { error: cause.message, remedy });
  logger.status?.halted(`halted by corruption: ${remedy}`);
  // The cause is omitted because it may contain a key, and clients are not authenticated here.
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
  // Status and the other methods that concern this member keep the explanation.
  const errorOf = (path: string) => (hasPeers && isClusterMethod(path) ? errors.noConnection() : error);
  const routes = new Map(methods.map(({ path }) => [path, failingHandler(errorOf(path))]));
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
