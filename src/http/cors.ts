/** `--cors`: the origins that may call the server from a browser. */
import {
  CompleteResponse,
  type HeaderFields,
  type HttpRequest,
  type HttpResponse,
} from "../transport/http.ts";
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

const rpcPath = /^\/[\w.]+\.\w+\/\w+$/;

export class Cors {
  /** The response headers for each allowed origin, on Connect and gRPC-web paths and on other paths. */
  readonly #origins = new Map<string, { readonly rpc: HeaderFields; readonly other: HeaderFields }>();

  /** `allowed` lists origins; `*` allows all. */
  constructor(allowed: readonly string[]) {
    for (const origin of allowed) {
      const other = {
        "Access-Control-Allow-Methods": etcdMethods,
        "Access-Control-Allow-Origin": origin,
        "Access-Control-Allow-Headers": etcdHeaders,
      };
      const rpc = {
        ...other,
        "Access-Control-Allow-Headers": rpcHeaders,
        "Access-Control-Expose-Headers": rpcExposed,
      };
      this.#origins.set(origin, { rpc, other });
    }
  }

  /** Adds the CORS headers to `response` if the request's origin is allowed. */
  addHeaders(request: HttpRequest, response: HttpResponse): HttpResponse {
    const origin = this.#origins.has("*") ? "*" : request.headers.get("origin");
    const allowed = origin === undefined ? undefined : this.#origins.get(origin);
    if (allowed === undefined) return response;
    const fields = rpcPath.test(routedPath(request)) ? allowed.rpc : allowed.other;
    if (response instanceof CompleteResponse)
      return new CompleteResponse(response.head.with(fields), response.parts);
    for (const [name, value] of Object.entries(fields)) response.headers.set(name, value);
    return response;
  }

  /** Whether the request has an allowed origin, this server's own origin, or no `Origin` header. */
  allows({ headers }: HttpRequest): boolean {
    const origin = headers.get("origin");
    if (origin === undefined || this.#origins.has("*") || this.#origins.has(origin)) return true;
    const host = URL.parse(origin)?.host;
    return host !== undefined && host === headers.get("host");
  }
}
