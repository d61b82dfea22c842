/**
 * Implements the SetMemberLocalAddr feature gate, which selects the source address of outgoing peer
 * connections.
 */

import { isIP } from "node:net";
import type { Config } from "../../config/config.ts";
import type { Logger } from "../../lib/logger.ts";
import { isLoopback } from "../../lib/loopback.ts";

const isUnspecified = (address: string): boolean => /^0\.0\.0\.0$|^::$/.test(address);

/**
 * Returns the first advertised peer IP address that is neither loopback nor unspecified, or undefined to let
 * the OS choose.
 */
export function localAddressOf(
  config: Pick<Config, "featureGates" | "initialAdvertisePeerUrls">,
  logger: Logger,
): string | undefined {
  if (!config.featureGates.SetMemberLocalAddr) return undefined;
  const at = logger.at("peer");
  const fields = { "advertise-peer-urls": config.initialAdvertisePeerUrls.map(({ href }) => href) };
  at.info("searching for a suitable member local address in AdvertisePeerURLs", fields);
  for (const { hostname } of config.initialAdvertisePeerUrls) {
    if (isIP(hostname) === 0 || isLoopback(hostname) || isUnspecified(hostname)) continue;
    at.info("setting member local address", { LocalAddr: hostname });
    return hostname;
  }
  at.warn("unable to set a member local address due to lack of suitable local addresses", fields);
  return undefined;
}
