/**
 * `--cors`: the origins that may call the server from a browser.
 *
 * A browser adds its client certificate and its cookies to the requests of any page. These ambient
 * credentials count only for a trusted origin: the server's own, or one that is listed by name. `*` allows
 * every origin, and trusts none.
 */
import { isLoopbackInBrowser } from "../../lib/loopback.ts";
import type { Peer } from "../../transport/grpc.ts";
import {
  CompleteResponse,
  type HeaderFields,
  type HttpRequest,
  type HttpResponse,
} from "../../transport/http.ts";
import { routedPath } from "./routing.ts";

/** The values that etcd sends. */
const etcdMethods = "POST, GET, OPTIONS, PUT, DELETE";
const etcdHeaders = "accept, content-type, authorization";

/** gRPC-web and Connect add their own headers, and their callers may send `token` and `hasleader`. */
const rpcHeaders = [
  etcdHeaders,
  "connect-protocol-version",
  "connect-timeout-ms",
  "connect-content-encoding",
  "connect-accept-encoding",
  "content-encoding",
  "accept-encoding",
  "grpc-message-type",
  "x-grpc-web",
  "x-user-agent",
  "grpc-timeout",
  "token",
  "hasleader",
].join(", ");
const rpcExposed =
  "Grpc-Status, Grpc-Message, Grpc-Status-Details-Bin, Content-Encoding, Connect-Content-Encoding";

/** Matches the paths of Connect and gRPC-web. */
export const rpcPath = /^\/[\w.]+\.\w+\/\w+$/;

/** The response headers for an allowed origin, on Connect and gRPC-web paths and on other paths. */
interface CorsHeaders {
  readonly rpc: HeaderFields;
  readonly other: HeaderFields;
}

function headersFor(origin: string, extra?: HeaderFields): CorsHeaders {
  const other = {
    "Access-Control-Allow-Methods": etcdMethods,
    "Access-Control-Allow-Origin": origin,
    "Access-Control-Allow-Headers": etcdHeaders,
    ...(origin !== "*" && { "Access-Control-Allow-Credentials": "true", Vary: "Origin" }),
    ...extra,
  };
  const rpc = {
    ...other,
    "Access-Control-Allow-Headers": rpcHeaders,
    "Access-Control-Expose-Headers": rpcExposed,
  };
  return { rpc, other };
}

/** Adds the headers that a preflight asks for. If there are no others, the response stays etcd's. */
function withRequestedHeaders(fields: HeaderFields, { headers }: HttpRequest): HeaderFields {
  const usual = fields["Access-Control-Allow-Headers"]!.split(", ");
  const requested = (headers.get("access-control-request-headers") ?? "").toLowerCase().split(",");
  const others = requested
    .map((name) => name.trim())
    .filter((name) => /^[\w.-]+$/.test(name) && !usual.includes(name));
  if (others.length === 0) return fields;

  const Vary = [fields["Vary"] ?? [], "Access-Control-Request-Headers"].flat().join(", ");
  return { ...fields, "Access-Control-Allow-Headers": [...usual, ...others].join(", "), Vary };
}

const loopbackHeaders = headersFor("*", { Vary: "Origin" });

export class Cors {
  readonly #origins: ReadonlyMap<string, CorsHeaders>;
  readonly #allowsLoopback: boolean;

  /** `allowed` lists origins; `*` allows all. `allowsLoopback` acts as `*` does, for loopback origins. */
  constructor(allowed: readonly string[], allowsLoopback = false) {
    this.#origins = new Map(allowed.map((origin) => [origin, headersFor(origin)]));
    this.#allowsLoopback = allowsLoopback;
  }

  /** Undefined if `origin` is not allowed. */
  #headersOf(origin = "*"): CorsHeaders | undefined {
    const listed = this.#origins.get(origin) ?? this.#origins.get("*");
    if (listed !== undefined || !this.#allowsLoopback) return listed;
    return isLoopbackInBrowser(URL.parse(origin)?.hostname ?? "") ? loopbackHeaders : undefined;
  }

  /** Adds the CORS headers to `response` if the request's origin is allowed. */
  addHeaders(request: HttpRequest, response: HttpResponse): HttpResponse {
    const allowed = this.#headersOf(request.headers.get("origin"));
    if (allowed === undefined) return response;
    const usual = rpcPath.test(routedPath(request)) ? allowed.rpc : allowed.other;
    const fields = request.method === "OPTIONS" ? withRequestedHeaders(usual, request) : usual;
    if (response instanceof CompleteResponse)
      return new CompleteResponse(response.head.with(fields), response.parts, response.isChunked);
    for (const [name, value] of Object.entries(fields)) response.headers.set(name, value);
    return response;
  }

  allows(origin: string | undefined): boolean {
    return this.#headersOf(origin) !== undefined;
  }

  /** Whether a request to `host` has no `origin`, the server's own, or one that is listed by name. */
  trusts(origin: string | undefined, host: string | undefined, { secure }: Peer): boolean {
    if (origin === undefined || (origin !== "*" && this.#origins.has(origin))) return true;
    // A plaintext connection may come from a proxy that terminates TLS. The reverse is a page that the
    // network can forge.
    const schemes = secure ? ["https"] : ["http", "https"];
    return schemes.some((scheme) => origin === URL.parse(`${scheme}://${host ?? ""}`)?.origin);
  }
}
