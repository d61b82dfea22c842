/** `--discovery-srv` for both proxies: finds the upstream servers in DNS. */
import { type DiscoveredServer, discoverServers } from "../../client/discovery/client-servers.ts";
import type { FlagValues } from "../flags/flags.ts";

/**
 * Returns the TLS servers, and with `--insecure-discovery` also the plaintext ones. Rejects if there are
 * none.
 */
export async function discoveredServers(flags: FlagValues): Promise<DiscoveredServer[]> {
  const domain = flags.string("discovery-srv");
  const all = await discoverServers(domain, flags.string("discovery-srv-name"));
  const found = flags.bool("insecure-discovery") ? all : all.filter(({ isSecure }) => isSecure);
  if (found.length === 0) throw new Error(`no TLS endpoints found in ${domain}`);
  return found;
}
