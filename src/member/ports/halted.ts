/**
 * Serves the ports of a member that has halted because of corruption, or because a copy has not fitted.
 * Exiting would only make its supervisor restart it into the same error, so the process stays up and reports
 * the error: on its metrics ports, and on its client ports unless a peer serves. It holds no lock, so
 * `etclite utl repair` can run at the same time.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { methods } from "../../api/grpc/services.ts";
import { createMetricsHandler } from "../../api/http/app.ts";
import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import { noMember } from "../../lib/ids.ts";
import { Metrics } from "../../lib/metrics.ts";
import { problemOf } from "../../lib/problems.ts";
import { fetchReport } from "../../peer/requests/report.ts";
import { repairCommand } from "../../recovery/commands.ts";
import type { HaltStep } from "../../recovery/steps.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import type { KnownMember } from "../../server/known-members.ts";
import { type AbsenceReason, ServingPeers } from "../../server/members/absence.ts";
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

type Halt = Pick<HaltStep, "error" | "forMs" | "lacksOnlySpace">;

/**
 * Logs the halt, and returns its summary for clients. That omits the cause, because it may contain a key, and
 * clients are not authenticated here.
 */
export function announceHalt(
  { config, logger }: HaltedMember,
  { error, forMs, lacksOnlySpace }: Halt,
): string {
  if (lacksOnlySpace) {
    const remedy = "free disk space; the member then continues by itself";
    const fields = { error: error.message, remedy, "retry-after-seconds": Math.ceil(forMs / 1000) };
    logger.at("datadir").error("member halted by a lack of disk space", fields);

    // `halted` would report readiness, and a rolling migration would continue with the next member.
    logger.status?.waiting(`halted by a lack of disk space: ${remedy}`);
    return `etclite: member halted by a lack of disk space (see its log); ${remedy}`;
  }

  const command = repairCommand(config);
  const remedy =
    command === undefined
      ? "check the disk, and restart this member with an empty data directory"
      : "run `etclite utl repair` as its log shows, or replace this member if it has peers with a quorum";
  logger.at("corruption").error("member halted by corruption", { error: error.message, remedy, command });
  logger.status?.halted(`halted by corruption: ${remedy}`);
  return `etclite: member halted by corruption (see its log); ${remedy}`;
}

/** Resolves when `untilStart` does. @throws the system's error if a port cannot be bound. */
export async function serveHalted<End>(
  member: HaltedMember,
  halt: Halt,
  untilStart: () => Promise<End>,
): Promise<End> {
  const { config, logger } = member;
  const error = new EtcdError(GrpcCode.unavailable, announceHalt(member, halt));
  const isCorrupt = !halt.lacksOnlySpace;
  const kind = isCorrupt ? "corruption" : "disk-full";
  const reason = isCorrupt ? "halted" : "disk-full";

  const metrics = new Metrics();
  registerMissingLeader(metrics);
  registerCorruptionMetric(metrics, () => isCorrupt);
  registerProblemMetric(metrics, () => [problemOf({ kind, text: error.message })]);
  const fetchMetrics = createMetricsHandler({
    hostWhitelist: config.hostWhitelist,
    metrics,
    logger: logger.at("http"),
    health: {
      alarms: () => [],
      isCorrupt: () => isCorrupt,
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
  const peers = queryPeers(member, client, reason);
  const absence = () => (peers.verdict === "serving" ? reason : undefined);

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
    return await untilStart();
  } finally {
    clearInterval(timer);
    client.close();
    await ports?.stop(0);
  }
}

function queryPeers(
  { config, logger, peers }: HaltedMember,
  client: HttpClient,
  reason: AbsenceReason,
): ServingPeers {
  const request = { client, logger: logger.at("peer"), timeoutMs: config.electionTimeoutMs };
  const absence = { member: config.name, reason };
  return new ServingPeers({
    settings: settingsOf(config),
    clock: systemClock,
    peers: () => peers.map((peer) => ({ ...peer, id: noMember, isLearner: false })),
    // A halted member has no peer port, so its peers learn the reason only from this notice.
    report: (peer) => fetchReport(peer, request, { absence }),
  });
}
