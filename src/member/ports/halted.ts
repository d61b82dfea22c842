/**
 * Serves the ports of a member that has halted because of corruption. Exiting would only make its supervisor
 * restart it into the same error, so the process stays up and reports the error: on its metrics ports, and
 * on its client ports unless a peer serves. It holds no lock, so `etclite utl repair` can run at the same
 * time.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { methods } from "../../api/grpc/services.ts";
import { createMetricsHandler } from "../../api/http/app.ts";
import { fetchReport } from "../../api/peer/requests/report.ts";
import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import { noMember } from "../../lib/ids.ts";
import { Metrics } from "../../lib/metrics.ts";
import { problemOf } from "../../lib/problems.ts";
import { systemClock } from "../../lib/runtime/system-clock.ts";
import { repairCommand } from "../../recovery/ways-out.ts";
import type { KnownMember } from "../../server/known-members.ts";
import { ServingPeers } from "../../server/members/absence.ts";
import { registerMissingLeader } from "../../state/metrics/server-metrics.ts";
import type { GrpcHandler } from "../../transport/grpc.ts";
import { CallRecords } from "../../transport/grpc-server/call-records.ts";
import type { FetchHandler } from "../../transport/http.ts";
import { HttpClient } from "../../transport/http1/client/client.ts";
import { defaultHttp1Limits } from "../../transport/http1/limits.ts";
import { registerProblemMetric } from "../monitoring/watch-problems.ts";
import { settingsOf } from "../settings.ts";
import { fixturesDirOf } from "../trust/fixtures-dir.ts";
import { openTls } from "../trust/tls.ts";
import { registerCorruptionMetric } from "./client-handlers.ts";
import { openPorts, type Ports } from "./listen.ts";
import { localAddressOf } from "./local-address.ts";
import { type DialOptions, dialSettingsOf } from "./peer-port.ts";

export interface HaltedMember extends Pick<DialOptions, "config" | "logger" | "redirect"> {
  /** The other members, as far as they are known. */
  readonly peers: readonly KnownMember[];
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
  member: HaltedMember,
  cause: Error,
  untilStart: () => Promise<void>,
): Promise<void> {
  const { config, logger } = member;
  const remedy = "run `etclite utl repair`, or replace this member if it has peers with a quorum";
  const command = repairCommand(config);
  logger.at("corruption").error("member halted by corruption", { error: cause.message, remedy, command });
  logger.status?.halted(`halted by corruption: ${remedy}`);
  // The cause is omitted because it may contain a key, and clients are not authenticated here.
  const error = new EtcdError(
    GrpcCode.unavailable,
    `etclite: member halted by corruption (see its log); ${remedy}`,
  );
  const metrics = new Metrics();
  registerMissingLeader(metrics);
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
  const routes = new Map(methods.map(({ path }) => [path, failingHandler(error)]));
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
  };
  const tls = await openTls(config, logger, await fixturesDirOf(config));
  const dialSettings = dialSettingsOf({
    ...member,
    tls: tls.peer,
    localAddress: localAddressOf(config, logger),
  });
  const client = new HttpClient({ ...dialSettings, limits: defaultHttp1Limits });
  const peers = queryPeers(member, client);
  const absence = () => (peers.verdict === "serving" ? "halted" : undefined);

  let ports: Ports | undefined;
  const poll = () => {
    peers.poll();
    ports?.clientPorts.setAbsence(absence());
  };
  poll();
  const timer = setInterval(poll, config.heartbeatIntervalMs);
  try {
    // A member that halts again after each attempt to start must not open its ports in between.
    while (peers.verdict === "unknown") await sleep(config.heartbeatIntervalMs);
    ports = await openPorts(config, logger, served, tls.client, absence());
    await untilStart();
  } finally {
    clearInterval(timer);
    client.close();
    await ports?.stop(0);
  }
}

function queryPeers({ config, logger, peers }: HaltedMember, client: HttpClient): ServingPeers {
  const request = { client, logger: logger.at("peer"), timeoutMs: config.electionTimeoutMs };
  const absence = { member: config.name, reason: "halted" } as const;
  return new ServingPeers({
    settings: settingsOf(config),
    clock: systemClock,
    peers: () => peers.map((peer) => ({ ...peer, id: noMember, isLearner: false })),
    // A halted member has no peer port, so its peers learn the reason only from this notice.
    report: (peer) => fetchReport(peer, request, { absence }),
  });
}
