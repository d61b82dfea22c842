/** Tells the peers that this member is checking its database. See peer/DESIGN.md. */

import type { Config } from "../../config/config.ts";
import { messageOf } from "../../lib/caught.ts";
import type { Logger } from "../../lib/logger.ts";
import { respondWhileChecking } from "../../peer/checking.ts";
import { watchProgress } from "../../replication/raft/peer-check.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import { openPeerListener } from "../ports/peer-listener.ts";
import { settingsOf } from "../settings.ts";

export interface CheckAnnouncement {
  /** Resolves when the peer port is free. */
  close(): Promise<void>;
}

/**
 * Opens the peer port for the duration of a check. Call it only for a member that has one. `progress` returns
 * a counter, which must rise at least once per request timeout (7 s by default).
 *
 * Never rejects: if the port cannot be opened, the check must still run.
 * @param startId See `respondWhileChecking`.
 */
export async function announceCheck(
  config: Config,
  logger: Logger,
  progress: () => number,
  startId?: string,
): Promise<CheckAnnouncement> {
  const isAdvancing = watchProgress(progress, systemClock, settingsOf(config));

  try {
    const server = await openPeerListener(config, logger, (exchange) =>
      respondWhileChecking(exchange, isAdvancing(), startId),
    );
    return { close: () => server.close(0) };
  } catch (error) {
    logger.warn("cannot tell the peers that this member is checking its database", {
      error: messageOf(error),
    });
    return { close: async () => {} };
  }
}
