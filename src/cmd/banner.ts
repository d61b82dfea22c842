/** The URLs that a user needs after starting a server: printed as a banner in a terminal, and logged otherwise. */
import { resolve } from "node:path";
import type { Config } from "../config/config.ts";
import { redactValue } from "../config/redact.ts";
import type { EtcdUrl } from "../lib/etcd-url.ts";

/** Returns the banner text. `ports` are the ports bound for `--listen-client-urls`, in the same order. */
export function banner(config: Config, ports: readonly number[]): string {
  const [first = "", ...rest] = clientUrls(config, ports);
  const local = config.storageBackend === "memory" ? "in memory" : `in ${resolve(config.dataDir)}`;
  const shared = redactValue("shared-log", config.sharedLog);
  const data = shared === "" ? local : `in ${shared}\n  Cache     ${local}`;
  const more = rest.length === 0 ? "" : ` (and ${rest.join(", ")})`;
  const url = consoleUrl(config, ports);
  return `
  Clients   ${first}${more}
${url === undefined ? "" : `  Console   ${url}\n`}  Data      ${data}
  Stop      Ctrl+C

`;
}

/** Returns the URL of the web console, or undefined if it is disabled or has no known TCP port. */
export function consoleUrl(config: Config, ports: readonly number[]): string | undefined {
  // --listen-client-http-urls moves HTTP to separate ports.
  const [http] = config.listenClientHttpUrls;
  const site = http ? localUrl(http, http.port) : (clientUrls(config, ports)[0] ?? "");
  return config.enableConsole && site.startsWith("http") && !site.endsWith(":0")
    ? `${site}/console`
    : undefined;
}

function clientUrls(config: Config, ports: readonly number[]): string[] {
  return config.listenClientUrls.map((url, at) => localUrl(url, ports[at]));
}

/** Replaces a wildcard address with localhost, so that the URL can be opened on this host. */
function localUrl({ scheme, hostname, href }: EtcdUrl, port: number | undefined): string {
  if (scheme !== "http" && scheme !== "https") return href;
  const isWildcard = hostname === "" || hostname === "0.0.0.0" || hostname === "::";
  const host = isWildcard ? "localhost" : hostname.includes(":") ? `[${hostname}]` : hostname;
  return `${scheme}://${host}:${port}`;
}
