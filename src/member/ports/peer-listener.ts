/** The peer port of a member that is not running Raft. */

import type { Config } from "../../config/config.ts";
import type { Logger } from "../../lib/logger.ts";
import { PeerServer } from "../../peer/peer-server.ts";
import type { PeerRoutes } from "../../peer/routes.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import { fixturesDirOf } from "../trust/fixtures-dir.ts";
import { openPeerTls } from "../trust/tls.ts";
import { peerHostCheck } from "./peer-hosts.ts";

/**
 * Serves `routes` at `--listen-peer-urls`, with the member's peer TLS and host check.
 * @throws if the TLS files are unusable, or the system's error if a port cannot be bound.
 */
export async function openPeerListener(
  config: Config,
  logger: Logger,
  routes: PeerRoutes,
): Promise<PeerServer> {
  const server = new PeerServer({ clock: systemClock, logger, allowsHost: peerHostCheck(config), routes });
  const tls = await openPeerTls(config, logger, await fixturesDirOf(config));

  const urls = config.listenPeerUrls.map(({ href }) => href);
  await server.listenAll(urls, tls, config.socketReusePort);
  return server;
}
