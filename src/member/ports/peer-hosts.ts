import type { Config } from "../../config/config.ts";
import { hostForRequest } from "../../lib/request-host.ts";
import type { Member } from "../../state/membership/member.ts";
import { allowsAllHosts, hostName, isAddress } from "../../transport/host-header.ts";

/** Returns the host name in `host:port`, in a URL or in `name=URL`. */
const nameOf = (text: string): string => hostForRequest(hostName(text.split("://").at(-1)!)).toLowerCase();

/**
 * Returns the check of `--host-whitelist` for the peer port, or undefined if every host is allowed. It also
 * accepts addresses and the hosts of all known peer URLs, so that a whitelist that was written for clients
 * cannot cut members off.
 */
export function peerHostCheck(
  config: Config,
  members: () => readonly Pick<Member, "peerUrls">[] = () => [],
): ((host: string) => boolean) | undefined {
  if (allowsAllHosts(config.hostWhitelist)) return undefined;
  const urls = [
    ...config.initialAdvertisePeerUrls.map(({ href }) => href),
    ...config.initialCluster.split(","),
  ];
  const names = new Set([...config.hostWhitelist, ...urls].map(nameOf));
  return (host) => {
    const name = hostName(host).replace(/\.$/, "").toLowerCase();
    const hasName = (url: string) => nameOf(url) === name;
    return names.has(name) || isAddress(name) || members().some(({ peerUrls }) => peerUrls.some(hasName));
  };
}
