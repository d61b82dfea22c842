/**
 * The URLs that a user needs after starting a server: printed as a banner in a terminal, and logged
 * otherwise.
 */
import { resolve } from "node:path";
import type { Config } from "../config/config.ts";
import { redactValue } from "../config/redact.ts";
import type { EtcdUrl } from "../lib/etcd-url.ts";

/** Returns the banner text. `ports` are the ports bound for `--listen-client-urls`, in the same order. */
export function banner(config: Config, ports: readonly number[]): string {
  const [first = "", ...rest] = clientUrls(config, ports);
  const more = rest.length === 0 ? "" : ` (and ${rest.join(", ")})`;
  const lines = [`Clients   ${first}${more}`];

  const url = consoleUrl(config, ports);
  if (url !== undefined) lines.push(`Console   ${url}`);

  const local = config.storageBackend === "memory" ? "in memory" : `in ${resolve(config.dataDir)}`;
  const shared = redactValue("shared-log", config.sharedLog);
  if (shared === "") lines.push(`Data      ${local}`);
  else lines.push(`Data      in ${shared}`, `Cache     ${local}`);

  lines.push("Stop      Ctrl+C");
  return `\n  ${lines.join("\n  ")}\n\n`;
}

/** Returns the URL of the web console, or undefined if it is disabled or has no known TCP port. */
export function consoleUrl(config: Config, ports: readonly number[]): string | undefined {
  // --listen-client-http-urls moves HTTP to separate ports.
  const [http] = config.listenClientHttpUrls;
  const site = http ? localUrl(http, http.port) : (clientUrls(config, ports)[0] ?? "");

  const hasTcpPort = site.startsWith("http") && !site.endsWith(":0");
  return config.enableConsole && hasTcpPort ? `${site}/console` : undefined;
}

function clientUrls(config: Config, ports: readonly number[]): string[] {
  return config.listenClientUrls.map((url, at) => localUrl(url, ports[at]));
}

/** Replaces a wildcard address with localhost, so that the URL can be opened on this host. */
function localUrl({ scheme, hostname, href }: EtcdUrl, port: number | undefined): string {
  if (scheme !== "http" && scheme !== "https") return href;

  const isWildcard = hostname === "" || hostname === "0.0.0.0" || hostname === "::";
  if (isWildcard) return `${scheme}://localhost:${port}`;

  const host = hostname.includes(":") ? `[${hostname}]` : hostname;
  return `${scheme}://${host}:${port}`;
}
