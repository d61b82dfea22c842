/**
 * Serves everything on the client port except gRPC: health checks, metrics, the version and the JSON gateway.
 * Hono routes the requests. The checks that apply to all of them run before it as plain functions, because
 * middleware would cost every request several promises.
 */
import { methodsOf, type Service } from "../../codec/services.ts";
import type { Logger } from "../../lib/logger.ts";
import { isLoopbackInBrowser } from "../../lib/loopback.ts";
import type { Metrics } from "../../lib/metrics.ts";
import { type MemberVersions, versionPage } from "../../lib/versions.ts";
import type { GrpcRoutes, OriginCheck, Peer } from "../../transport/grpc.ts";
import type { CallRecords } from "../../transport/grpc-server/call-records.ts";
import { isAddress } from "../../transport/host-header.ts";
import type { FetchHandler, HttpRequest, HttpResponse, WebSocketGuard } from "../../transport/http.ts";
import { addConsole } from "./console/console.ts";
import { Cors, rpcPath } from "./cors.ts";
import { addPprof, type Profiles } from "./debug/pprof.ts";
import { addVariables, type Variables } from "./debug/vars.ts";
import { addHealth, type HealthSource, rejectOtherMethods } from "./health.ts";
import { createHostCheck } from "./host-whitelist.ts";
import type { Conversions } from "./json/convert-request.ts";
import { type App, createApp, handlerOf, routedPath } from "./routing.ts";
import { addScrape } from "./scrape.ts";
import { addServices } from "./services.ts";
import { httpError, redirectToCleanPath, textResponse } from "./text-response.ts";

export interface HttpOptions {
  readonly services: readonly Service[];
  readonly routes: GrpcRoutes;
  readonly heavyWork: Conversions;
  readonly health: HealthSource;
  readonly metrics: Metrics;
  readonly logger: Logger;
  /** Records statistics for calls that do not use gRPC. */
  readonly records?: CallRecords | undefined;
  /** Whether authentication is enabled. */
  readonly isAuthEnabled?: () => boolean;
  /** The versions that /version reports. */
  readonly versions: () => MemberVersions;
  /** `--cors`: the allowed origins; `*` allows all. */
  readonly cors: readonly string[];
  /** Whether TLS connections are admitted only with a client certificate. */
  readonly requiresClientCertificate?: boolean;
  /**
   * `--cluster-secret-file`: a certificate is optional. It identifies the user of the JSON gateway too, and
   * /debug needs root's.
   */
  readonly hasClusterSecret?: boolean;
  /** `--host-whitelist`. */
  readonly hostWhitelist: readonly string[];
  /** Allows loopback origins and host names, and an empty `hostWhitelist` allows no other. */
  readonly isLoopbackOnly?: boolean | undefined;
  /** Whether errors name the options of `Etcd.start`, because the server has no flags. */
  readonly isLibrary?: boolean | undefined;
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
  /** The control server of `etclite dev`. See `addConsole`. */
  readonly controlUrl?: string | undefined;
  /** Maximum size of a request message, the same as for gRPC. */
  readonly maxReceiveBytes: number;
}

/** Creates the handler that `transport` calls for each HTTP request on the client port. */
export function createHttpHandler(options: HttpOptions): FetchHandler {
  const route = handlerOf(createClientApp(options), options.gateway);
  const cors = new Cors(options.cors, options.isLoopbackOnly);
  const accessControl = new AccessControl(options, cors);

  const handler: FetchHandler = (request, peer) => {
    const access = accessControl.check(request, peer);
    if (!isPeer(access)) return access;

    const response = route(request, access);
    if (response instanceof Promise) return response.then((later) => cors.addHeaders(request, later));
    return cors.addHeaders(request, response);
  };

  if (!options.gateway) return handler;
  return Object.assign(handler, { webSockets: createWebSocketGuard(accessControl, cors) });
}

function createClientApp(options: HttpOptions): App {
  const app = createLoggingApp(options.logger);
  app.get("/version", () =>
    textResponse(versionPage(options.versions()), 200, { "Content-Type": "application/json" }),
  );
  rejectOtherMethods(app, "/version");
  addScrape(app, options.metrics);
  addHealth(app, options.health, options.metrics, options.logger);
  addVariables(app, options.variables ?? {});

  if (options.profiles) addPprof(app, options.profiles);
  if (options.console) addConsole(app, options.gateway, options.controlUrl);
  if (options.gateway) addServices(app, options);
  return app;
}

/**
 * The response to a request that is rejected or is a CORS preflight, or else the peer as which it is served.
 */
type Access = HttpResponse | Peer;

const isPeer = (access: Access): access is Peer => "address" in access;

const gatewayPath = /^\/v3(?:beta)?(?:\/|$)/;

/** The checks that precede routing. */
class AccessControl {
  readonly #options: HttpOptions;
  readonly #cors: Cors;
  readonly #checkHost: ReturnType<typeof createHostCheck>;
  /** The paths of Connect and gRPC-web, if the gateway is disabled. */
  readonly #disabledPaths: ReadonlySet<string>;

  constructor(options: HttpOptions, cors: Cors) {
    this.#options = options;
    this.#cors = cors;
    const { hostWhitelist, logger, isLibrary } = options;
    this.#checkHost = options.isLoopbackOnly
      ? createHostCheck(["localhost", ...hostWhitelist], logger, { isExempt: isLoopbackInBrowser, isLibrary })
      : createHostCheck(hostWhitelist, logger, { isLibrary });

    const disabledMethods = options.gateway ? [] : options.services.flatMap(methodsOf);
    this.#disabledPaths = new Set(disabledMethods.map(({ path }) => path));
  }

  check(request: HttpRequest, peer: Peer, isUpgrade = false): Access {
    const { method, headers } = request;

    // These checks precede CORS, so that a browser's preflight for a rejected path fails too.
    const rejection =
      this.#checkHost(headers, peer) ??
      this.#checkDebugPath(request, peer) ??
      this.#checkGatewayPath(request, peer);
    if (rejection !== undefined) return rejection;

    if (method === "OPTIONS") return this.#cors.addHeaders(request, textResponse("", 200));
    if (this.#cors.trusts(headers.get("origin"), headers.get("host"), peer)) return peer;
    return this.#checkUntrustedOrigin(request, peer, isUpgrade);
  }

  get #isAuthEnabled(): boolean {
    return this.#options.isAuthEnabled?.() === true;
  }

  #checkDebugPath(request: HttpRequest, peer: Peer): Response | undefined {
    if (!routedPath(request).startsWith("/debug")) return undefined;

    if (this.#options.hasClusterSecret && peer.certificateCommonName !== "root") {
      return httpError("403 this path needs the certificate of root\n", 403);
    }

    // A profile is expensive, and a page's GET for an image or a frame has no `Origin`.
    const { headers } = request;
    const isFromOtherSite = headers.get("sec-fetch-site")?.endsWith("-site") === true;
    if (isFromOtherSite && !headers.has("origin")) {
      return httpError("403 another site may not request this path; open its URL directly\n", 403);
    }
    return undefined;
  }

  #checkGatewayPath(request: HttpRequest, peer: Peer): Response | undefined {
    const { gateway, hasClusterSecret } = this.#options;
    if (!gateway) return this.#disabledPaths.has(routedPath(request)) ? gatewayDisabled() : undefined;

    // etcd rejects a certificate that names a user too, because its gateway would call the server with its
    // own certificate instead of the client's.
    const hasIgnoredName = peer.certificateCommonName && !hasClusterSecret && this.#isAuthEnabled;
    if (hasIgnoredName && gatewayPath.test(routedPath(request))) return commonNameError();
    return undefined;
  }

  /** Checks a request from a page whose origin may not use the browser's client certificate. */
  #checkUntrustedOrigin(request: HttpRequest, peer: Peer, isUpgrade: boolean): Access {
    // CORS only hides a response from the page: it stops neither a form's POST nor a WebSocket.
    const canWrite = isUpgrade || request.method === "POST";
    const isAllowed = this.#cors.allows(request.headers.get("origin"));
    if (canWrite && !isAllowed) {
      const setting = this.#options.isLibrary ? "the option `cors`" : "--cors";
      return httpError(`403 origin not allowed by ${setting}\n`, 403);
    }
    if (!hasCertificate(peer, this.#options)) return peer;

    // The page may continue only where it needs credentials of its own. Elsewhere the certificate is the only
    // access control.
    const path = routedPath(request);
    const needsCredentials = this.#isAuthEnabled && (rpcPath.test(path) || gatewayPath.test(path));
    // A WebSocket keeps the identity of its connection.
    const keepsName = isUpgrade && peer.certificateCommonName;
    if (needsCredentials && !keepsName) return { ...peer, certificateCommonName: undefined };

    return this.#cors.addHeaders(request, httpError(`403 ${untrustedOriginText}\n`, 403));
  }
}

function hasCertificate(peer: Peer, options: Pick<HttpOptions, "requiresClientCertificate">): boolean {
  if (peer.certificateCommonName !== undefined) return true;
  return peer.secure && options.requiresClientCertificate === true;
}

const untrustedOriginText = "a page may use a client certificate only if --cors lists its origin by name";

/** Creates the check for gRPC calls that have an `Origin` header, which a page can send with `fetch`. */
export function createGrpcOriginCheck(
  options: Pick<HttpOptions, "cors" | "requiresClientCertificate">,
): OriginCheck {
  const cors = new Cors(options.cors);
  return (origin, host, peer) =>
    hasCertificate(peer, options) && !cors.trusts(origin, host, peer)
      ? `etclite: ${untrustedOriginText}`
      : undefined;
}

/** Checks WebSocket upgrades on the gateway's paths like any gateway request. */
function createWebSocketGuard(accessControl: AccessControl, cors: Cors): WebSocketGuard {
  return {
    hasPath: (path) => path.startsWith("/v3/") || path.startsWith("/v3beta/"),
    check(request, peer) {
      const access = accessControl.check(request, peer, true);
      if (!isPeer(access)) return access;
      const redirect = redirectToCleanPath(request, true);
      return redirect && cors.addHeaders(request, redirect);
    },
    acceptsCookie: ({ headers }, peer) => cors.trusts(headers.get("origin"), headers.get("host"), peer),
  };
}

/**
 * Creates the handler for `--listen-metrics-urls`, which serves metrics and health checks without
 * credentials.
 */
export function createMetricsHandler(
  options: Pick<HttpOptions, "metrics" | "health" | "logger" | "hostWhitelist" | "isLibrary">,
): FetchHandler {
  const app = createLoggingApp(options.logger);
  addScrape(app, options.metrics);
  addHealth(app, options.health, options.metrics, options.logger);
  const checkHost = createHostCheck(options.hostWhitelist, options.logger, {
    isExempt: isAddress,
    isLibrary: options.isLibrary,
  });
  const route = handlerOf(app);
  return (request, peer) => checkHost(request.headers, peer) ?? route(request, peer);
}

/** The error is in Connect's format, so that its clients can display it. */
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

function createLoggingApp(logger: Logger): App {
  return createApp().onError((error, context) => {
    logger.warn("failed to serve HTTP request", { path: context.req.path, error: error.message });
    return httpError("Internal Server Error\n", 500);
  });
}
