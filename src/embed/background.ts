/** Starts the server's periodic tasks: auto-compaction, quota monitoring and certificate expiry warnings. */
import type { Config } from "../config/config.ts";
import type { Logger } from "../lib/logger.ts";
import type { Metrics } from "../lib/metrics.ts";
import { systemClock } from "../runtime/system-clock.ts";
import { startAutoCompaction } from "../server/auto-compaction/auto-compactor.ts";
import { watchQuota } from "../server/auto-compaction/near-quota.ts";
import type { EtcdServer } from "../server/etcd-server.ts";
import { CertificateWatch } from "./certificate-watch.ts";
import type { ServerTls } from "./tls.ts";

export interface BackgroundOptions {
  readonly config: Config;
  readonly logger: Logger;
  readonly server: EtcdServer;
  readonly tls: ServerTls;
  readonly metrics: Metrics;
}

export function startBackground(options: BackgroundOptions): { stop(): void } {
  const { config, logger, server, tls, metrics } = options;
  const started = [
    startAutoCompaction(config.autoCompaction, {
      clock: systemClock,
      logger: logger.at("mvcc"),
      revision: () => server.store.revision,
      isLeader: () => server.isLeader,
      compact: (revision) => server.compact(revision),
      revisionAt: (timeMs) => retainedRevisionAt(server, timeMs),
    }),
    watchQuota({
      clock: systemClock,
      logger: logger.at("mvcc"),
      compacts: config.autoCompactionNearQuota,
      ...server.quotaSource(),
    }),
    new CertificateWatch({
      identities: [tls.client, tls.peer].filter((identity) => identity !== undefined),
      clock: systemClock,
      logger: logger.at("tls"),
      metrics,
    }),
  ];
  return { stop: () => started.forEach((work) => void work?.stop()) };
}

/** Returns the revision at `timeMs`, or undefined if it is unknown or has been compacted. */
function retainedRevisionAt(server: EtcdServer, timeMs: number): number | undefined {
  try {
    const { revision } = server.revisionAt(timeMs);
    return revision > server.store.compactRevision ? revision : undefined;
  } catch {
    // The store has already logged any corruption. Retention is then measured from startup, as in etcd.
    return undefined;
  }
}
