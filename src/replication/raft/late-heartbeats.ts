/**
 * Detects late heartbeats. A leader sends none while its event loop is blocked, so its followers may have
 * started an election.
 */
import { formatGoDuration } from "../../lib/go-duration.ts";
import type { EtcdServerDependencies } from "../../server/server-options.ts";

/** Call on each leader tick with the time since the previous tick. */
export function reportLateHeartbeats(
  { settings, logger, metrics, cluster }: EtcdServerDependencies,
  sinceTickMs: number,
): void {
  const expectedMs = 2 * settings.tickMs;
  const peerCount = cluster.members().length - 1;
  if (sinceTickMs <= expectedMs || peerCount <= 0) return;
  metrics.heartbeatsLate.inc(peerCount);
  logger.warn(
    "leader failed to send out heartbeat on time; took too long, leader is overloaded likely from slow disk",
    {
      "heartbeat-interval": formatGoDuration(settings.tickMs),
      "expected-duration": formatGoDuration(expectedMs),
      "exceeded-duration": formatGoDuration(sinceTickMs - expectedMs),
    },
  );
}
