/** Opens the client and metrics listeners. The peer listener is in peer-port.ts. */
import type { Config } from "../../config/config.ts";
import { stackOf } from "../../lib/caught.ts";
import type { EtcdUrl } from "../../lib/etcd-url.ts";
import type { Logger } from "../../lib/logger.ts";
import { memoryGauge } from "../../runtime/memory/memory-pressure.ts";
import { openFilesMax } from "../../runtime/process/process-stats.ts";
import type { AbsenceReason } from "../../server/members/absence.ts";
import type { Authenticator } from "../../transport/admission/account.ts";
import { Admission, connectionsMaxFor, peerConnectionsMaxFor } from "../../transport/admission/admission.ts";
import {
  type GrpcLimits,
  type GrpcRoutes,
  grpcOverheadBytes,
  type OriginCheck,
} from "../../transport/grpc.ts";
import type { CallRecords } from "../../transport/grpc-server/call-records.ts";
import type { FetchHandler } from "../../transport/http.ts";
import { probeListen } from "../../transport/listen/bind.ts";
import { type ListenSettings, RpcServer, type TransportObserver } from "../../transport/rpc-server.ts";
import type { TlsIdentity } from "../../transport/tls/tls-identity.ts";
import { http2Debug } from "../monitoring/http2-debug.ts";
import { memoryBudgetOf } from "../settings.ts";
import { announce, ClientPorts } from "./client-ports.ts";

export interface ClientHandlers {
  readonly routes: GrpcRoutes;
  readonly checkOrigin?: OriginCheck;
  /** Handles all non-gRPC requests on the client ports. */
  readonly fetch: FetchHandler;
  /** Handles `--listen-metrics-urls`, which serves only metrics and health checks. */
  readonly fetchMetrics: FetchHandler;
  /** Handles the requests of `Etcd.fetch`. */
  readonly fetchMounted?: FetchHandler;
  /** If omitted, every connection has an identity. */
  readonly authenticator?: Authenticator;
  /** Per-method call statistics, for gRPC and all other protocols. */
  readonly records: CallRecords;
  /** Holds new client connections, but not those to `--listen-metrics-urls`. */
  readonly held?: ListenSettings["held"];
}

export interface Ports {
  /** The server behind the client ports, exposed for its counters. */
  readonly clients: RpcServer;
  readonly clientPorts: Pick<ClientPorts, "numbers" | "isOpen" | "setAbsence">;
  /** Serves a request without a port, under the same admission policy. */
  readonly fetch: RpcServer["fetch"];
  /** Stops accepting connections and gives in-flight requests `graceMs` to complete. */
  stop(graceMs: number): Promise<void>;
}

/** Returns the maximum size of a client message in bytes. */
export const maxReceiveBytes = (config: Config): number => config.maxRequestBytes + grpcOverheadBytes;

/**
 * Rejects with a system error if a port is in use. Runs before anything is written to disk, so that a retry
 * with other ports finds no record of the first ones.
 */
export function probePorts(config: Config): Promise<void> {
  const { listenPeerUrls, listenClientUrls, listenClientHttpUrls, listenMetricsUrls } = config;
  const urls = [...listenPeerUrls, ...listenClientUrls, ...listenClientHttpUrls, ...listenMetricsUrls];
  return probeListen(
    urls.map(({ href }) => href),
    config.socketReusePort,
  );
}

/**
 * Opens all client and metrics listeners. If one cannot be bound, closes the others and rejects with the
 * system error. With `absence`, the client ports stay closed for now.
 */
export async function openPorts(
  config: Config,
  logger: Logger,
  handlers: ClientHandlers,
  tls: TlsIdentity | undefined,
  absence?: AbsenceReason,
): Promise<Ports> {
  const limits: GrpcLimits = {
    maxReceiveBytes: maxReceiveBytes(config),
    maxConcurrentStreams: config.maxConcurrentStreams,
    keepaliveMinTimeMs: config.grpcKeepaliveMinTimeMs,
    keepaliveIntervalMs: config.grpcKeepaliveIntervalMs,
    keepaliveTimeoutMs: config.grpcKeepaliveTimeoutMs,
  };
  if (config.socketReusePort || config.socketReuseAddress) {
    const fields = { "reuse-address": config.socketReuseAddress, "reuse-port": config.socketReusePort };
    logger.info("configuring socket options", fields);
  }
  const noRoutes: GrpcRoutes = new Map();
  const separateHttp = config.listenClientHttpUrls.length > 0;
  const shared = {
    observer: observerOf(logger.at("grpc")),
    admission: admissionOf(config),
    authenticator: handlers.authenticator,
    checkOrigin: handlers.checkOrigin,
  };
  const serverOf = (routes: GrpcRoutes, fetch: FetchHandler, records?: CallRecords) => {
    // As in etcd, gRPC keepalive does not apply to a TLS port shared with HTTP, where Go's HTTP server
    // handles the connection.
    const isKeepalivePlaintextOnly = !separateHttp || routes === noRoutes;
    const all = { ...limits, isKeepalivePlaintextOnly };
    return new RpcServer({ ...shared, routes, fetch, limits: all, records });
  };
  const clients = serverOf(handlers.routes, separateHttp ? notFound : handlers.fetch, handlers.records);
  const metrics = serverOf(noRoutes, handlers.fetchMetrics);
  const mounted = serverOf(noRoutes, handlers.fetchMounted ?? notFound);
  const settings = { tls, reusePort: config.socketReusePort };
  const hrefsOf = (urls: readonly EtcdUrl[]) => urls.map(({ href }) => href);
  const clientPorts = new ClientPorts({
    logger,
    settings: { ...settings, held: handlers.held },
    groups: [
      { server: clients, urls: hrefsOf(config.listenClientUrls), what: "client" },
      {
        server: serverOf(noRoutes, handlers.fetch),
        urls: hrefsOf(config.listenClientHttpUrls),
        what: "client HTTP",
      },
    ],
  });

  // As in etcd, a metrics port checks a client's address, and a client port does not.
  const metricsTls = config.clientSkipClientSanVerification ? tls : tls?.withAddressCheck();
  const metricsSettings = { ...settings, tls: metricsTls };

  const stop = async (graceMs: number) => {
    await Promise.all([clientPorts.stop(graceMs), metrics.shutdown(graceMs), mounted.shutdown(graceMs)]);
  };

  try {
    if (absence === undefined) await clientPorts.open();
    announce(logger, "metrics", await metrics.listenAll(hrefsOf(config.listenMetricsUrls), metricsSettings));
  } catch (error) {
    await stop(0);
    throw error;
  }

  clientPorts.setAbsence(absence);
  return { clients, clientPorts, fetch: (request, options) => mounted.fetch(request, options), stop };
}

/** Creates the policy that the client and metrics listeners share. */
function admissionOf(config: Config): Admission {
  const files = openFilesMax();
  const memory = memoryBudgetOf(config);
  const gauge = memoryGauge();
  return new Admission({
    memory: { limitBytes: () => memory().limitBytes, measure: gauge && (() => gauge.usedBytes()) },
    connectionsMax: connectionsMaxFor(files, peerConnectionsMaxFor(files)),
    requestBytes: () => memory().requestBytes,
    anonymousBytes: () => memory().anonymousBytes,
    send: {
      serverBytes: () => memory().responseBytes,
      connectionBytes: () => memory().connectionResponseBytes,
    },
  });
}

const notFound: FetchHandler = () => new Response("404 page not found\n", { status: 404 });

function observerOf(logger: Logger): TransportObserver {
  return {
    onInternalError: (cause) => {
      logger.error("request handler failed", {
        error: stackOf(cause),
      });
    },
    onConnectionError: (cause, peer) => {
      logger.warn("closed connection after an error", { "remote-addr": peer.address, error: cause.message });
    },
    onTlsError: (cause, remoteAddress) => {
      logger.warn("rejected connection on client endpoint", {
        "remote-addr": remoteAddress,
        error: cause.message,
      });
    },
    onProtocolMismatch: (error, remoteAddress) => {
      logger.warn("rejected connection on client endpoint", { "remote-addr": remoteAddress, error });
    },
    ...http2Debug(process.env),
  };
}
