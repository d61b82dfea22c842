/**
 * Selects an HTTP proxy from `http_proxy`, `https_proxy` and `no_proxy`: for S3 by the AWS CLI's rules, and
 * for gRPC by Go's.
 */

import { BlockList, isIP } from "node:net";
import { isLoopback } from "../../../lib/loopback.ts";

export interface HttpProxy {
  readonly protocol: string;
  /** An IPv6 address has no brackets. */
  readonly hostname: string;
  readonly port: number;
  /** `Proxy-Authorization`, if the proxy URL has a user name. */
  readonly headers: Readonly<Record<string, string>>;
  /** Values that must not appear in an error message. */
  readonly secrets: readonly string[];
}

type Environment = Readonly<Record<string, string | undefined>>;

const withoutBrackets = (host: string): string => host.replace(/^\[(.*)\]$/, "$1");

export const defaultPort = (protocol: string): number => (protocol === "https:" ? 443 : 80);

/**
 * Returns the proxy for a destination, or undefined for a direct connection. Lower-case variables take
 * precedence.
 * @param protocol `http:` or `https:`.
 * @throws Error if the variable is not an HTTP or HTTPS URL. The message omits the value, which may contain a
 * password.
 */
export function proxyFor(
  env: Environment,
  protocol: string,
  hostname: string,
  port: number,
): HttpProxy | undefined {
  const read = (name: string): string => (env[name] ?? env[name.toUpperCase()] ?? "").trim();
  const variable = protocol === "https:" ? "https_proxy" : "http_proxy";
  const value = read(variable);
  const exclusions = read("no_proxy")
    .toLowerCase()
    .split(/[\s,]+/);
  const host = withoutBrackets(hostname).toLowerCase();
  if (value === "" || exclusions.some((exclusion) => matches(exclusion, host, port))) return undefined;

  const proxy = parseProxyUrl(value);
  if (proxy !== undefined) return proxy;

  throw new Error(
    `${variable.toUpperCase()} is invalid: expected http(s)://[user:password@]host[:port] with a percent-encoded password`,
  );
}

/**
 * Returns the proxy for a gRPC server, or undefined for a direct connection. As in grpc-go, `HTTPS_PROXY`
 * also applies without TLS, upper-case variables take precedence, an invalid value is ignored, and loopback
 * is always direct.
 */
export function grpcProxyFor(env: Environment, hostname: string, port: number): HttpProxy | undefined {
  const read = (name: string): string => (env[name] || env[name.toLowerCase()] || "").trim();
  const value = read("HTTPS_PROXY");
  const host = hostname.toLowerCase();
  if (value === "" || isLoopback(host)) return undefined;

  const exclusions = read("NO_PROXY")
    .toLowerCase()
    .split(/[\s,]+/);
  // With a leading dot, an exclusion covers only the subdomains.
  const isOwnDomain = (exclusion: string) => /^\*?\.([^:]*)/.exec(exclusion)?.[1] === host;
  const isExcluded = exclusions.some(
    (exclusion) => matches(exclusion, host, port) && !isOwnDomain(exclusion),
  );
  return isExcluded ? undefined : parseProxyUrl(value);
}

/** Returns undefined unless `value` is an HTTP or HTTPS URL. The scheme may be omitted. */
function parseProxyUrl(value: string): HttpProxy | undefined {
  const url = URL.parse(value.includes("://") ? value : `http://${value}`);
  if (url === null || !/^https?:$/.test(url.protocol)) return undefined;

  // An unescaped "/", "?" or "#" in the password would turn the user name and password into the host and
  // port.
  if (/@/.test(url.pathname + url.search + url.hash)) return undefined;

  const { unescape: percentDecode } = process.getBuiltinModule("node:querystring");
  const password = percentDecode(url.password);
  const basic = Buffer.from(`${percentDecode(url.username)}:${password}`).toString("base64");
  return {
    protocol: url.protocol,
    hostname: withoutBrackets(url.hostname),
    port: Number(url.port) || defaultPort(url.protocol),
    headers: url.username === "" ? {} : { "proxy-authorization": `Basic ${basic}` },
    secrets: url.username === "" ? [] : [password, basic],
  };
}

/**
 * An exclusion is `*`, a CIDR range, or a domain (including its subdomains) or address with an optional port.
 */
function matches(exclusion: string, host: string, port: number): boolean {
  if (exclusion === "*") return true;
  const [, network, bits] = /^(.+)\/(\d+)$/.exec(exclusion) ?? [];
  if (network !== undefined) return isInSubnet(host, network, Number(bits));

  const [, name = exclusion, onlyPort] = /^(\[.*\]|[^:]*):(\d+)$/.exec(exclusion) ?? [];
  if (onlyPort !== undefined && Number(onlyPort) !== port) return false;

  const domain = withoutBrackets(name).replace(/^\*?\./, "");
  return domain !== "" && (host === domain || host.endsWith(`.${domain}`));
}

function isInSubnet(host: string, network: string, bits: number): boolean {
  const version = isIP(host);
  if (version === 0 || version !== isIP(network)) return false;

  const bitsMax = version === 4 ? 32 : 128;
  if (bits > bitsMax) return false;

  const family = version === 4 ? "ipv4" : "ipv6";
  const subnet = new BlockList();
  subnet.addSubnet(network, bits, family);
  return subnet.check(host, family);
}
