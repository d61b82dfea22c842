/** Assembles and starts a gRPC proxy from its flags. */
import type { ConnectionOptions } from "node:tls";
import { registerTransportMetrics } from "../../../api/grpc/transport-metrics.ts";
import type { Profiles } from "../../../api/http/debug/pprof.ts";
import { Channel } from "../../../client/channel.ts";
import { Client } from "../../../client/client.ts";
import { proxySelector } from "../../../client/http2/select-proxy.ts";
import { stackOf } from "../../../lib/caught.ts";
import { type Logger, silentLogger } from "../../../lib/logger.ts";
import { Metrics } from "../../../lib/metrics.ts";
import { openFilesMax } from "../../../runtime/process/process-stats.ts";
import { Admission, connectionsMaxFor } from "../../../transport/admission/admission.ts";
import type { CallTimes, GrpcLimits } from "../../../transport/grpc.ts";
import { CallRecords } from "../../../transport/grpc-server/call-records.ts";
import type { FetchHandler } from "../../../transport/http.ts";
import { RpcServer, type TransportObserver } from "../../../transport/rpc-server.ts";
import type { TlsIdentity } from "../../../transport/tls/tls-identity.ts";
import type { FlagValues } from "../../flags/flags.ts";
import { endpointsFrom, keepInSync } from "./endpoints.ts";
import { createProxyHttp } from "./http/app.ts";
import { fetchServerMetrics } from "./http/server-metrics.ts";
import { KnownProxies } from "./members/known-proxies.ts";
import { keepRegistered } from "./members/register.ts";
import { ProxyNamespace } from "./namespace/namespace.ts";
import { proxyMetrics } from "./proxy-metrics.ts";
import { createProxyRoutes } from "./routes.ts";
import { dialTls, listenTls } from "./tls.ts";
import { Upstream } from "./upstream.ts";
import type { ProxyWatchHub } from "./watch/watch-hub.ts";

/** Process-level facilities that the caller provides. */
export interface ProxyEnvironment {
  readonly registerMetrics?: (metrics: Metrics) => void;
  readonly profiles?: () => Promise<Profiles>;
}

export interface RunningProxy {
  /** The client port. */
  readonly port: number | undefined;
  readonly metricsPort: number | undefined;
  readonly watches: ProxyWatchHub;
  /** For tests: closes the upstream connections, which then reconnect. */
  dropConnections(): void;
  /** Stops the proxy, giving calls in progress up to `graceMs` to finish. */
  stop(graceMs: number): Promise<void>;
}

/** grpc-go's default receive limit. A larger `--max-send-bytes` raises it. */
const receiveBytesMin = 4 * 1024 * 1024;
/** Minimum ping interval, as in grpc-go. Servers close connections that ping too often. */
const pingMsMin = 10_000;
const selfTimeoutMs = 5_000;

/** Resolves once the proxy is serving. Rejects if a file or an address is unusable. */
export async function startProxy(
  flags: FlagValues,
  logger: Logger,
  environment: ProxyEnvironment = {},
): Promise<RunningProxy> {
  const tls = await listenTls(flags, logger);
  const dial = await dialTls(flags, logger);
  const endpoints = await endpointsFrom(flags);
  const channel = new Channel(endpoints, channelOptions(flags, dial));
  const client = new Client({ endpoints, createChannel: () => channel });
  const metrics = new Metrics();
  const self = await selfClient(flags, tls);
  const ended = new AbortController();
  const close = (): void => {
    ended.abort();
    self?.close();
    client.close();
  };
  try {
    const resolver = createResolver({ flags, client, logger, signal: ended.signal });
    const name = flags.string("namespace");
    const { routes, watches } = createProxyRoutes({
      upstream: new Upstream(channel),
      metrics: proxyMetrics(metrics),
      namespace: name === "" ? undefined : new ProxyNamespace(name),
      advertiseClientUrl: flags.string("advertise-client-url"),
      knownProxies: resolver?.knownProxies,
    });
    const http = { client, self, metrics, logger, serverMetrics: () => anyServerMetrics(channel, dial) };
    const { profiles } = environment;
    const fetch = createProxyHttp(flags.bool("enable-pprof") ? { ...http, profiles } : http);
    const admission = new Admission({ connectionsMax: connectionsMaxFor(openFilesMax()) });
    const server = new RpcServer({
      admission,
      routes,
      fetch,
      observer: observerOf(logger),
      limits: limitsFrom(flags),
      records: new CallRecords(routes.keys(), timesFor(flags, logger)),
    });
    registerTransportMetrics(metrics, server);
    environment.registerMetrics?.(metrics);
    const { servers, port, metricsPort } = await listen(flags, logger, server, {
      admission,
      fetch: createProxyHttp(http),
      tls,
    });
    resolver?.start();
    const syncMs = flags.durationMs("endpoints-auto-sync-interval");
    const stopSync = keepInSync(client, { endpoints, tls: dial }, syncMs, logger);
    return {
      port,
      metricsPort,
      watches,
      dropConnections: () => reconnect(channel),
      stop: async (graceMs) => {
        stopSync();
        ended.abort();
        await Promise.all([resolver?.ended(), ...servers.map((started) => started.shutdown(graceMs))]);
        close();
        logger.info("stop listening gRPC proxy client requests", { address: flags.string("listen-addr") });
      },
    };
  } catch (error) {
    close();
    throw error;
  }
}

/** Registers this proxy and tracks the others. Returns undefined without `--resolver-prefix`. */
function createResolver(options: {
  readonly flags: FlagValues;
  readonly client: Client;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}) {
  const { flags, client, logger, signal } = options;
  if (flags.string("resolver-prefix") === "") return undefined;
  const prefix = `${flags.string("namespace")}${flags.string("resolver-prefix")}`;
  const knownProxies = new KnownProxies({ client, logger, prefix, signal });
  const address = flags.string("advertise-client-url");
  const ttlSeconds = Number(flags.int("resolver-ttl"));
  let running: Promise<unknown> | undefined;
  return {
    knownProxies,
    start: () => {
      const registered = keepRegistered({ client, logger, prefix, address, ttlSeconds, signal });
      running = Promise.all([registered, knownProxies.follow()]);
    },
    /** Resolves once the proxy has deregistered. */
    ended: () => running,
  };
}

function reconnect(channel: Channel): void {
  const { endpoints } = channel;
  channel.setEndpoints(["127.0.0.1:1"]);
  channel.setEndpoints(endpoints);
}

function channelOptions(flags: FlagValues, tls: ConnectionOptions | undefined) {
  const pingMs = flags.durationMs("dial-keepalive-time");
  const send = Number(flags.int("max-send-bytes"));
  const receive = Number(flags.int("max-recv-bytes"));
  return {
    tls,
    proxyFor: proxySelector(process.env),
    loadTls: tls && (() => dialTls(flags, silentLogger).catch(() => tls)),
    keepAlive: {
      timeMs: pingMs > 0 ? Math.max(pingMsMin, pingMs) : 0,
      timeoutMs: flags.durationMs("dial-keepalive-timeout"),
      withoutCalls: flags.bool("permit-without-stream"),
    },
    ...(send > 0 ? { maxSendBytes: send } : {}),
    ...(receive > 0 ? { maxReceiveBytes: receive } : {}),
  };
}

function limitsFrom(flags: FlagValues): GrpcLimits {
  return {
    maxReceiveBytes: Math.max(receiveBytesMin, Number(flags.int("max-send-bytes"))),
    maxConcurrentStreams: Number(flags.uint("max-concurrent-streams")),
    keepaliveMinTimeMs: flags.durationMs("grpc-keepalive-min-time"),
    keepaliveIntervalMs: flags.durationMs("grpc-keepalive-interval"),
    keepaliveTimeoutMs: flags.durationMs("grpc-keepalive-timeout"),
  };
}

/** `--experimental-enable-grpc-logging`: logs every call that has a single request message. */
function timesFor(flags: FlagValues, logger: Logger): CallTimes | undefined {
  if (!flags.bool("experimental-enable-grpc-logging")) return undefined;
  return {
    now: () => performance.now(),
    histogramOf: () => undefined,
    slowMs: -1,
    onSlow: ({ path, peer, tookMs, request, response }) =>
      logger.info("finished call", {
        "grpc.method": path,
        "peer.address": peer.address,
        "grpc.time_ms": Math.round(tookMs * 1000) / 1000,
        "request-bytes": request.length,
        "response-bytes": response.reduce((sum, part) => sum + part.length, 0),
      }),
  };
}

/** Creates a client of the proxy's own advertised address, for health checks. */
async function selfClient(flags: FlagValues, tls: TlsIdentity | undefined): Promise<Client | undefined> {
  const url = flags.string("advertise-client-url");
  if (url === "") return undefined;
  const options = { endpoints: [url], connectTimeoutMs: selfTimeoutMs };
  return new Client(tls === undefined ? options : { ...options, tls: await tls.clientOptions() });
}

function anyServerMetrics(channel: Channel, tls: ConnectionOptions | undefined): Promise<string> {
  const { endpoints } = channel;
  return fetchServerMetrics(endpoints[Math.floor(Math.random() * endpoints.length)]!, tls);
}

function observerOf(logger: Logger): TransportObserver {
  const rejectedMessage = "rejected connection on proxy endpoint";
  return {
    onInternalError: (cause) => {
      const error = stackOf(cause);
      logger.error("gRPC handler failed", { error });
    },
    onConnectionError: (cause, peer) =>
      logger.warn("closed client connection after an error", {
        "remote-addr": peer.address,
        error: cause.message,
      }),
    onTlsError: (cause, address) =>
      logger.warn(rejectedMessage, { "remote-addr": address, error: cause.message }),
    onProtocolMismatch: (error, address) => logger.warn(rejectedMessage, { "remote-addr": address, error }),
  };
}

async function listen(
  flags: FlagValues,
  logger: Logger,
  server: RpcServer,
  options: {
    readonly fetch: FetchHandler;
    readonly tls: TlsIdentity | undefined;
    readonly admission: Admission;
  },
) {
  const { fetch, tls, admission } = options;
  const servers = [server];
  const address = flags.string("listen-addr");
  const metricsUrl = flags.string("metrics-addr");
  try {
    const { port } = await server.listen(`${tls === undefined ? "http" : "https"}://${address}`, tls);
    logger.info("listening for gRPC proxy client requests", { address });
    let metricsPort: number | undefined;
    if (metricsUrl !== "") {
      const metricsServer = new RpcServer({ admission, routes: new Map(), fetch, limits: limitsFrom(flags) });
      servers.push(metricsServer);
      ({ port: metricsPort } = await metricsServer.listen(metricsUrl, tls));
      logger.info("gRPC proxy listening for metrics", { address: metricsUrl });
      logger.info("gRPC proxy server metrics URL serving");
    }
    return { servers, port, metricsPort };
  } catch (error) {
    await Promise.all(servers.map((started) => started.shutdown(0)));
    throw error;
  }
}
