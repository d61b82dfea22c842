/** Parses endpoints as clientv3 does: `host:port`, `http://…`, `https://…`, `unix://…`, `unixs://…`. */
import { hostForRequest } from "../lib/request-host.ts";

export interface Endpoint {
  /** The original text. */
  readonly text: string;
  /** A TCP address or the path of a Unix socket. */
  readonly address: { readonly host: string; readonly port: number } | { readonly path: string };
  /** The address as it appears in Go's dial errors: `tcp 127.0.0.1:2379`, `unix /run/etcd.sock`. */
  readonly dialAddress: string;
  /** The name that the server's certificate must match. */
  readonly serverName: string;
  /** The value of the `:authority` header. */
  readonly authority: string;
  /** The endpoint without its scheme, as shown in logs. */
  readonly target: string;
  /** Whether to use TLS, according to the scheme. `if-configured` uses it if the client has TLS options. */
  readonly tls: "always" | "never" | "if-configured";
}

export function parseEndpoint(text: string): Endpoint {
  const unix = /^unix(s?):(?:\/\/)?(.*)$/.exec(text);
  if (unix) {
    const path = unix[2] as string;
    const fileName = path.split("/").at(-1) as string;
    return {
      text,
      address: { path },
      dialAddress: `unix ${path}`,
      // Treat the file name as `host[:port]`, so that a certificate can be issued for it.
      serverName: fileName.replace(/:\d*$/, ""),
      authority: fileName,
      target: path,
      tls: unix[1] === "s" ? "always" : "if-configured",
    };
  }
  const url = /^([a-z][a-z0-9+.-]*):\/\/([^/?#]*)/i.exec(text);
  const scheme = url?.[1]?.toLowerCase();
  const { host, port, authority } = splitHostPort(url?.[2] ?? text);
  return {
    text,
    address: { host, port },
    dialAddress: `tcp ${url?.[2] ?? text}`,
    serverName: hostForRequest(host),
    authority,
    target: text.replace(/^[^/]*?:\/\//, ""),
    tls: tlsOfScheme(scheme),
  };
}

function tlsOfScheme(scheme: string | undefined): Endpoint["tls"] {
  if (scheme === "https") return "always";
  if (scheme === "http") return "never";
  return "if-configured";
}

export const usesTls = ({ tls }: Endpoint, hasTlsOptions: boolean): boolean =>
  tls === "always" || (tls === "if-configured" && hasTlsOptions);

/** The endpoints and TLS options that the user chose. */
export interface GivenEndpoints {
  readonly endpoints: readonly string[];
  readonly tls?: object | undefined;
}

/**
 * Whether using `learned`, a URL from the member list, would send credentials and data in plaintext although
 * the user chose TLS for an endpoint. A URL that the user also gave is never a downgrade.
 */
export function isDowngrade(learned: string, { endpoints, tls }: GivenEndpoints): boolean {
  const isSecure = (text: string) => usesTls(parseEndpoint(text), tls !== undefined);
  return !isSecure(learned) && !endpoints.includes(learned) && endpoints.some(isSecure);
}

/** The port defaults to 443, as in grpc-go. An IPv6 zone may follow "%" or, as in a URL, "%25". */
function splitHostPort(text: string): { host: string; port: number; authority: string } {
  const [, address, name = "", colonPort = ""] = /^(?:\[([^\]]*)\]|([^:]*))(:\d*)?$/.exec(text) ?? [];
  const host = address?.replace("%25", "%") ?? name;
  if (host === "" && colonPort === "") return { host: text || "localhost", port: 443, authority: text };
  const authorityHost = address === undefined ? hostForRequest(host) : `[${hostForRequest(host)}]`;
  return {
    host: host || "localhost",
    port: Number(colonPort.slice(1)) || 443,
    authority: authorityHost + colonPort,
  };
}
