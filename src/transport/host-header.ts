/** The rule of `--host-whitelist`, which the client, metrics and peer ports share. */
import { isIP } from "node:net";

/** Returns a Host header without its port. A value that is not `host:port` is returned unchanged. */
export function hostName(host: string): string {
  const match = /^(?:\[([^[\]]*)\]|([^:[\]]*)):[^:[\]]*$/.exec(host);
  return match ? (match[1] ?? match[2] ?? "") : host;
}

/** An empty whitelist allows every host, like "*". */
export const allowsAllHosts = (whitelist: readonly string[]): boolean =>
  whitelist.length === 0 || whitelist.includes("*");

/**
 * Whether a host name is resolved without DNS, so that no website can rebind it. Probes, scrapers and peers
 * use such names.
 */
export const isAddress = (name: string): boolean => name === "localhost" || isIP(name) !== 0;
