/**
 * Serves everything on the client port except gRPC: health checks, metrics, the version and the JSON gateway.
 * It is a Hono application, so it can be tested without a socket (`app.request("/version")`).
 */
import { type Context, Hono, type MiddlewareHandler } from "hono";
import { methodsOf, type ServiceTable } from "../codec/message-table.ts";
import type { Logger } from "../lib/logger.ts";
import type { Metrics } from "../lib/metrics.ts";
import { type MemberVersions, versionPage } from "../lib/versions.ts";
import type { FetchHandler, GrpcRoutes, Peer, WebSocketGuard } from "../transport/grpc.ts";
import type { CallRecords } from "../transport/grpc-server/call-records.ts";
import { addConsole } from "./console/console.ts";
import { allowOrigin, isOriginAllowed } from "./cors.ts";
import { addPprof, type Profiles } from "./debug/pprof.ts";
import { addVariables, type Variables } from "./debug/vars.ts";
import { addHealth, type HealthSource, rejectOtherMethods } from "./health.ts";
import { checkHost } from "./host-whitelist.ts";
import { addScrape } from "./scrape.ts";
import { addServices, type ServicesOptions } from "./services.ts";
import { httpError, redirectToCleanPath, textResponse } from "./text-response.ts";

export interface HttpOptions {
  readonly services: readonly ServiceTable[];
  readonly routes: GrpcRoutes;
  readonly health: HealthSource;
  readonly metrics: Metrics;
  readonly logger: Logger;
  /** Records statistics for calls that do not use gRPC. */
  readonly records?: CallRecords | undefined;
  /** Whether authentication is enabled. */
  readonly isAuthEnabled?: () => boolean;
  readonly authenticate?: ServicesOptions["authenticate"];
  /** The versions that /version reports. */
  readonly versions: () => MemberVersions;
  /** `--cors`: the allowed origins; `*` allows all. */
  readonly cors: readonly string[];
  /** `--host-whitelist`. */
  readonly hostWhitelist: readonly string[];
  /** The variables served at /debug/vars. */
  readonly variables?: Variables;
  /** `--enable-pprof`: loads the profiler. */
  readonly profiles?: (() => Promise<Profiles>) | undefined;
  /**
   * `--enable-grpc-gateway`: JSON, Connect, gRPC-web and WebSockets. Without it, the API is available only
   * over gRPC.
   */
  readonly gateway: boolean;
  /** `--enable-console`. */
  readonly console?: boolean;
  /** Maximum size of a request message, the same as for gRPC. */
  readonly maxReceiveBytes: number;
}

type Bindings = { peer: Peer };

/** Creates the handler that `transport` calls for each HTTP request on the client port. */
export function createHttpHandler(options: HttpOptions): FetchHandler {
  const app = createBaseApp(options);
  app.get("/version", () =>
    textResponse(versionPage(options.versions()), 200, { "Content-Type": "application/json" }),
  );
  rejectOtherMethods(app, "/version");
  addScrape(app, options.metrics);
  addHealth(app, options.health, options.metrics, options.logger);
  addVariables(app, options.variables ?? {});
  if (options.profiles) addPprof(app, options.profiles);
  if (options.console) addConsole(app, options.gateway);
  if (options.gateway) addServices(app, options, addNotFoundHandler);
  const handler = toFetchHandler(app, options.logger);
  return options.gateway ? Object.assign(handler, { webSockets: createWebSocketGuard(options) }) : handler;
}

/** Creates an application with the middleware that applies to every request. */
function createBaseApp(options: HttpOptions): Hono {
  const app = new Hono();
  const peerOf = (context: Context) => (context.env as Bindings).peer;
  app.use(checkHost(options.hostWhitelist, (context) => peerOf(context).secure, options.logger));
  if (options.gateway) {
    const rejectCommonName: MiddlewareHandler = async (context, next) => {
      // etcd rejects these too, because its gateway would call the server with its own certificate instead of
      // the client's.
      const hasCommonName = Boolean(peerOf(context).certificateCommonName);
      if (hasCommonName && options.isAuthEnabled?.() === true) return commonNameError();
      return next();
    };
    app.use("/v3/*", rejectCommonName);
    app.use("/v3beta/*", rejectCommonName);
  } else {
    // Registered before the CORS middleware, so that a browser's preflight for these paths fails too.
    for (const { path } of options.services.flatMap(methodsOf)) app.all(path, gatewayDisabled);
  }
  app.use(async (context, next) => {
    if (context.req.method === "OPTIONS") return allowOrigin(context, options.cors, textResponse("", 200));
    await next();
    allowOrigin(context, options.cors, context.res);
    return undefined;
  });
  app.use(redirectToCleanPath(options.gateway));
  return app;
}

/**
 * Checks WebSocket upgrades on the gateway's paths like any gateway request, and also checks their origin.
 * Browsers enforce CORS for HTTP responses but not for WebSockets, so the server has to. etcd accepts every
 * origin.
 */
function createWebSocketGuard(options: HttpOptions): WebSocketGuard {
  const app = createBaseApp(options);
  app.use(async (context, next) => {
    return isOriginAllowed(context, options.cors)
      ? next()
      : httpError("403 origin not allowed by --cors\n", 403);
  });
  app.all("*", () => new Response(null, { status: 204 }));
  return {
    hasPath: (path) => path.startsWith("/v3/") || path.startsWith("/v3beta/"),
    check: async (request, peer) => {
      const response = await app.fetch(request, { peer } satisfies Bindings);
      return response.status === 204 ? undefined : response;
    },
  };
}

/**
 * Creates the handler for `--listen-metrics-urls`, which serves metrics and health checks without access
 * control.
 */
export function createMetricsHandler(
  options: Pick<HttpOptions, "metrics" | "health" | "logger">,
): FetchHandler {
  const app = new Hono();
  app.use(redirectToCleanPath(false));
  addScrape(app, options.metrics);
  addHealth(app, options.health, options.metrics, options.logger);
  return toFetchHandler(app, options.logger);
}

/** The error is in Connect's format, so that a console that is still open can display it. */
function gatewayDisabled(): Response {
  const message = "Connect and gRPC-web are disabled by --enable-grpc-gateway=false";
  return textResponse(JSON.stringify({ code: "unimplemented", message }), 404, {
    "Content-Type": "application/json",
  });
}

function commonNameError(): Response {
  const text =
    "CommonName of client sending a request against gateway will be ignored and not used as expected\n";
  return httpError(text, 400);
}

function addNotFoundHandler(app: Hono): void {
  app.notFound(() => httpError("404 page not found\n", 404));
}

function toFetchHandler(app: Hono, logger: Logger): FetchHandler {
  addNotFoundHandler(app);
  app.onError((error, context) => {
    logger.warn("failed to serve HTTP request", { path: context.req.path, error: error.message });
    return httpError("Internal Server Error\n", 500);
  });
  return (request, peer) => app.fetch(request, { peer } satisfies Bindings);
}
