/** Opens the client and metrics listeners. The peer listener is in peer-port.ts. */
import type { Config } from "../config/config.ts";
import { stackOf } from "../lib/caught.ts";
import type { Logger } from "../lib/logger.ts";
import { memoryGauge } from "../lib/runtime/memory-pressure.ts";
import { openFilesMax } from "../lib/runtime/process-stats.ts";
import type { Authenticator } from "../transport/admission/account.ts";
import { Admission, connectionsMaxFor, peerConnectionsMaxFor } from "../transport/admission/admission.ts";
import { type GrpcLimits, type GrpcRoutes, grpcOverheadBytes, type OriginCheck } from "../transport/grpc.ts";
import type { CallRecords } from "../transport/grpc-server/call-records.ts";
import type { FetchHandler } from "../transport/http.ts";
import { probeListen } from "../transport/listen/bind.ts";
import type { Listener } from "../transport/listen/listener.ts";
import { RpcServer, type TransportObserver } from "../transport/rpc-server.ts";
import type { TlsIdentity } from "../transport/tls/tls-identity.ts";
import { http2Debug } from "./http2-debug.ts";
import { memoryBudgetOf } from "./settings.ts";

export interface ClientHandlers {
  readonly routes: GrpcRoutes;
  readonly checkOrigin?: OriginCheck;
  /** Handles all non-gRPC requests on the client ports. */
  readonly fetch: FetchHandler;
  /** Handles `--listen-metrics-urls`, which serves only metrics and health checks. */
  readonly fetchMetrics: FetchHandler;
  /** If omitted, every connection has an identity. */
  readonly authenticator?: Authenticator;
  /** Per-method call statistics, for gRPC and all other protocols. */
  readonly records: CallRecords;
  /** Client connections wait until this resolves. Connections to `--listen-metrics-urls` do not. */
  readonly servesFrom: Promise<void>;
}

export interface Ports {
  /** The server behind the client ports, exposed for its counters. */
  readonly clients: RpcServer;
  /** The bound TCP ports of `--listen-client-urls`, in order. Unix sockets are omitted. */
  readonly clientPorts: readonly number[];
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
 * system error.
 */
export async function openPorts(
  config: Config,
  logger: Logger,
  handlers: ClientHandlers,
  tls: TlsIdentity | undefined,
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
  const plan = [
    { server: clients, urls: config.listenClientUrls, what: "client" },
    { server: serverOf(noRoutes, handlers.fetch), urls: config.listenClientHttpUrls, what: "client HTTP" },
    { server: serverOf(noRoutes, handlers.fetchMetrics), urls: config.listenMetricsUrls, what: "metrics" },
  ];
  // As in etcd, a metrics port checks a client's address, and a client port does not.
  const metricsTls = config.clientSkipClientSanVerification ? tls : tls?.withAddressCheck();

  const open: RpcServer[] = [];
  const clientPorts: number[] = [];
  try {
    for (const { server, urls, what } of plan) {
      if (urls.length === 0) continue;
      open.push(server);
      const listeners = await server.listenAll(
        urls.map(({ href }) => href),
        {
          tls: what === "metrics" ? metricsTls : tls,
          reusePort: config.socketReusePort,
          servesFrom: what === "metrics" ? undefined : handlers.servesFrom,
        },
      );
      if (server === clients) clientPorts.push(...listeners.flatMap(({ port }) => port ?? []));
      announce(logger, what, listeners);
    }
  } catch (error) {
    await Promise.all(open.map((server) => server.shutdown(0)));
    throw error;
  }
  return {
    clients,
    clientPorts,
    stop: async (graceMs) => {
      await Promise.all(open.map((server) => server.shutdown(graceMs)));
    },
  };
}

/** Creates the policy that the client and metrics listeners share. */
function admissionOf(config: Config): Admission {
  const files = openFilesMax();
  const memory = memoryBudgetOf(config);
  return new Admission({
    memory: { limitBytes: memory.limitBytes, measure: memoryGauge() },
    connectionsMax: connectionsMaxFor(files, peerConnectionsMaxFor(files)),
    requestBytes: memory.requestBytes,
    anonymousBytes: memory.anonymousBytes,
    send: { serverBytes: memory.responseBytes, connectionBytes: memory.connectionResponseBytes },
  });
}

/** Logs the bound addresses, as etcd does. This reveals the actual port when port 0 was configured. */
function announce(logger: Logger, what: string, listeners: readonly Listener[]): void {
  for (const { address, serves } of listeners) {
    if (serves.plain) {
      logger.info(`serving ${what} traffic insecurely; this is strongly discouraged!`, { address });
    }
    if (serves.secure) logger.info(`serving ${what} traffic securely`, { address });
  }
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
