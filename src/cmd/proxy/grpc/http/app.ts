/** The proxy's HTTP endpoints: health checks and metrics, for both the proxy and its upstream servers. */

import { addPprof, type Profiles } from "../../../../api/http/debug/pprof.ts";
import { rejectOtherMethods } from "../../../../api/http/health.ts";
import { createApp, handlerOf } from "../../../../api/http/routing.ts";
import { textResponse } from "../../../../api/http/text-response.ts";
import type { Client } from "../../../../client/client.ts";
import { range } from "../../../../client/methods/kv.ts";
import { WatchMultiplexer } from "../../../../client/watch-multiplexer.ts";
import { hasReason } from "../../../../codec/errors/etcd-error.ts";
import { IoAwareTimer } from "../../../../lib/io-aware-timer.ts";
import type { Logger } from "../../../../lib/logger.ts";
import type { Metrics } from "../../../../lib/metrics.ts";
import type { FetchHandler } from "../../../../transport/http.ts";

const readTimeoutMs = 1_000;
const watchTimeoutMs = 3_000;
/** The key that health checks read. It does not have to exist. */
const probeKey = Buffer.from("a");

export interface ProxyHttpOptions {
  /** A client of the upstream servers. */
  readonly client: Client;
  /** A client of the proxy itself, at its advertised address; undefined if none is advertised. */
  readonly self: Client | undefined;
  readonly metrics: Metrics;
  /** Fetches an upstream server's /metrics. Rejects if that fails. */
  readonly serverMetrics: () => Promise<string>;
  readonly logger: Logger;
  readonly profiles?: (() => Promise<Profiles>) | undefined;
}

export function createProxyHttp(options: ProxyHttpOptions): FetchHandler {
  const { client, self, metrics, serverMetrics, logger, profiles } = options;
  const app = createApp();
  const type = { "Content-Type": "text/plain; version=0.0.4; charset=utf-8" };
  app.get("/metrics", async (context) => {
    try {
      return context.body(await serverMetrics(), 200, type);
    } catch {
      return context.text("Internal server error\n", 500);
    }
  });
  app.get("/proxy/metrics", (context) => context.body(metrics.expose(), 200, type));
  const success = metrics.counter(
    "etcd_server_health_success",
    "The total number of successful health checks",
  );
  const failures = metrics.counter("etcd_server_health_failures", "The total number of failed health checks");
  const healthResponse = (reason: string): Response => {
    const body = JSON.stringify({ health: reason === "" ? "true" : "false", reason });
    (reason === "" ? success : failures).inc();
    if (reason === "") return textResponse(body);
    logger.warn("/health error", { output: body, "status-code": 503 });
    return textResponse(`${body}\n`, 503);
  };
  app.get("/health", async () => healthResponse(await checkRead(client)));
  app.get("/proxy/health", async () => healthResponse(await checkProxy(self)));
  for (const path of ["/health", "/proxy/health"]) rejectOtherMethods(app, path);
  if (profiles !== undefined) addPprof(app, profiles);
  return handlerOf(app);
}

/** Returns why a read failed, or an empty string if it succeeded. Permission denied counts as success. */
async function checkRead(client: Client): Promise<string> {
  try {
    await client.unary(range, { key: probeKey }, { timeoutMs: readTimeoutMs });
    return "";
  } catch (error) {
    const isDenied = hasReason(error, "permissionDenied");
    return isDenied ? "" : `GET ERROR:${(error as Error).message}`;
  }
}

async function checkProxy(self: Client | undefined): Promise<string> {
  if (self === undefined) return "no connection to proxy";
  const reason = await checkRead(self);
  return reason === "" ? checkWatch(self) : reason;
}

/**
 * Returns an error text if a watch gets no response. A server responds immediately whether or not the watch
 * is permitted.
 */
async function checkWatch(self: Client): Promise<string> {
  const watcher = new WatchMultiplexer(self, { requireLeader: false });
  const result = Promise.withResolvers<string>();
  const timer = new IoAwareTimer(watchTimeoutMs, () => result.resolve("WATCH TIMEOUT"));
  const watch = watcher.watch({ key: probeKey });
  const poll = setInterval(() => {
    if (watch.id !== undefined) result.resolve("");
  }, 5);
  void watch.next().then(() => result.resolve(""));
  try {
    return await result.promise;
  } finally {
    timer.cancel();
    clearInterval(poll);
    watcher.close();
  }
}
