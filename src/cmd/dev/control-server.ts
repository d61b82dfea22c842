/**
 * The HTTP server through which other processes and the console control `etclite dev`. It has its own
 * loopback port, so no fault affects it and no member has such routes. `POST /kill/m1` runs the command
 * `kill m1`.
 */

import { addConsole } from "../../api/http/console/console.ts";
import { createApp, handlerOf } from "../../api/http/routing.ts";
import { ConfigError } from "../../config/config.ts";
import type { EtcdCluster } from "../../embed/local-cluster/cluster.ts";
import type { FetchHandler, HttpRequest } from "../../transport/http.ts";
import { RpcServer } from "../../transport/rpc-server.ts";
import { runControl } from "./controls.ts";

/** The server has no gRPC routes. */
const limits = {
  maxReceiveBytes: 1024,
  maxConcurrentStreams: 100,
  keepaliveMinTimeMs: 0,
  keepaliveIntervalMs: 0,
  keepaliveTimeoutMs: 0,
};

export interface ControlServer {
  /** `http://127.0.0.1:PORT`. */
  readonly url: string;
  close(): Promise<void>;
}

/** Listens on a free port. `current` returns undefined while the cluster is starting. */
export async function openControlServer(current: () => EtcdCluster | undefined): Promise<ControlServer> {
  const pages = createApp();
  addConsole(pages, true, "");
  const servePage = handlerOf(pages);
  const fetch: FetchHandler = (request, peer) => {
    const cluster = current();
    if (cluster === undefined) return respond(503, { message: "the cluster is starting" });
    // The Host check prevents DNS rebinding, and the Origin check prevents requests from other sites.
    const [host, origin] = [request.headers.get("host"), request.headers.get("origin")];
    if (!aliasesOf(url).includes(`http://${host}`))
      return respond(403, { message: `expected the host ${new URL(url).host}` });
    if (origin !== undefined && ![url, ...cluster.endpoints].flatMap(aliasesOf).includes(origin))
      return respond(403, { message: "expected a request from this cluster's console" });
    if (request.method === "POST") return serveCommand(cluster, request, origin);
    if (request.path === "/status") return respond(200, { members: cluster.status() }, origin);
    return servePage(request, peer);
  };
  const server = new RpcServer({ routes: new Map(), fetch, limits });
  const [listener] = await server.listenAll(["http://127.0.0.1:0"]);
  const url = `http://127.0.0.1:${listener!.port}`;
  return { url, close: () => server.shutdown(0) };
}

/** Returns the origins under which a browser reaches a loopback URL. */
const aliasesOf = (url: string): string[] =>
  [url, url.replace("127.0.0.1", "localhost")].map((alias) => new URL(alias).origin);

async function serveCommand(
  cluster: EtcdCluster,
  { path }: HttpRequest,
  origin: string | undefined,
): Promise<Response> {
  try {
    const words = path.split("/").slice(1).map(decodeURIComponent);
    // A page must not obtain passwords that its user has not entered.
    if (words[0] === "env" && origin !== undefined)
      return respond(403, { message: "env is not available to browsers" });
    const message = await runControl(cluster, words);
    return respond(200, { message, members: cluster.status() }, origin);
  } catch (error) {
    const status = error instanceof ConfigError || error instanceof URIError ? 400 : 500;
    return respond(status, { message: (error as Error).message }, origin);
  }
}

function respond(status: number, body: object, origin?: string): Response {
  const headers = { "Cache-Control": "no-store", ...(origin && { "Access-Control-Allow-Origin": origin }) };
  return Response.json(body, { status, headers });
}
