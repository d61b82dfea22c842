/**
 * The proxy's upstream endpoints: given by flag, discovered in DNS, or synced periodically from the member
 * list.
 */
import type { Client } from "../../../client/client.ts";
import { urlOfServer } from "../../../client/discovery/client-servers.ts";
import { type GivenEndpoints, isDowngrade } from "../../../client/endpoint.ts";
import { memberList } from "../../../client/methods/cluster.ts";
import type { Logger } from "../../../lib/logger.ts";
import { limitDelay } from "../../../lib/sleep.ts";
import type { FlagValues } from "../../flags/flags.ts";
import { discoveredServers } from "../discovered-servers.ts";

const syncTimeoutMs = 5_000;

/** Returns the initial endpoints. Rejects if there are none. */
export async function endpointsFrom(flags: FlagValues): Promise<readonly string[]> {
  const domain = flags.string("discovery-srv");
  if (domain === "") {
    const named = flags.strings("endpoints").filter((endpoint) => endpoint !== "");
    if (named.length === 0) throw new Error("etcdclient: no available endpoints");
    return named;
  }
  return (await discoveredServers(flags)).map(urlOfServer);
}

/**
 * Implements `--endpoints-auto-sync-interval`. URLs that would give up TLS are skipped. Returns a function
 * that stops the sync.
 */
export function keepInSync(
  client: Client,
  given: GivenEndpoints,
  intervalMs: number,
  logger: Logger,
): () => void {
  if (intervalMs <= 0) return () => {};
  let hasWarned = false;
  const sync = async (): Promise<void> => {
    try {
      const { members } = await client.unary(memberList, {}, { timeoutMs: syncTimeoutMs });
      const listed = members.filter(({ isLearner }) => !isLearner).flatMap(({ clientURLs }) => clientURLs);
      const urls = listed.filter((url) => !isDowngrade(url, given));
      if (urls.length < listed.length && !hasWarned) {
        hasWarned = true;
        logger.warn("ignoring client URLs without TLS; add them to --endpoints to use them", {
          endpoints: listed,
        });
      }
      if (urls.length === 0) return;
      const before = client.channel.endpoints.toSorted().join();
      client.channel.setEndpoints(urls);
      if (urls.toSorted().join() !== before) logger.info("updated endpoints", { endpoints: urls });
    } catch (error) {
      logger.info("Auto sync endpoints failed.", { error: (error as Error).message });
    }
  };
  void sync();
  const timer = setInterval(() => void sync(), limitDelay(intervalMs));
  return () => clearInterval(timer);
}
