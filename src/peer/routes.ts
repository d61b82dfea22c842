/** Routes requests on the peer port. */

import { stackOf } from "../lib/caught.ts";
import type { Clock } from "../lib/clock.ts";
import type { Logger } from "../lib/logger.ts";
import { backupPositionPath, handleBackupPosition } from "./backup-position.ts";
import {
  clusterIdMismatch,
  isForOtherCluster,
  isOwnRequest,
  type LocalIdentity,
  namesThisCluster,
} from "./cluster-headers.ts";
import type { Exchange } from "./exchange.ts";
import { handleBaseRequest } from "./handlers/base.ts";
import {
  downgradeEnabledPath,
  handleDowngradeEnabled,
  handleMembers,
  handleProbing,
  handleVersion,
} from "./handlers/cluster.ts";
import { auditLinesPath, handleAuditLines, handleReport, reportPath } from "./handlers/explore.ts";
import { handleHashKv, hashKvPath } from "./handlers/hash-kv.ts";
import { handleJoin, handleStatus } from "./handlers/join.ts";
import {
  handleLeases,
  leaseBatchPath,
  leasesInternalPath,
  leasesPath,
  overduePath,
} from "./handlers/leases.ts";
import { handlePipeline } from "./handlers/pipeline.ts";
import { handlePromote, promotePath } from "./handlers/promote.ts";
import { SnapshotHandler } from "./handlers/snapshot.ts";
import { handleStream, streamPrefix } from "./handlers/stream.ts";
import { basePath, joinHerePath, joinPath, statusPath } from "./join-messages.ts";
import type { LocalMember } from "./local-member.ts";
import { handleMaintenance, maintenancePath } from "./maintenance.ts";
import type { PeerTransport } from "./peer-transport.ts";
import { pipelinePath } from "./pipeline.ts";
import { probingPath } from "./prober.ts";
import { addressHeaders } from "./requests/addresses.ts";
import { snapshotPath } from "./snapshot/snapshot-uploader.ts";
import { handleWitness, witnessPath } from "./witness.ts";

export interface PeerRoutesOptions {
  readonly transport: PeerTransport;
  readonly member: LocalMember;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Undefined without `--backup-to`. */
  readonly backupPosition?: (() => string) | undefined;
}

export type PeerRoutes = (exchange: Exchange) => void;

const leaseRequestBytesMax = 64;

/**
 * Whether a request names this cluster, or is a request for one lease, with which etcd sends no cluster ID.
 * This only keeps strangers out of the members' budget. Peer certificates are what authenticates a member.
 */
export function isFromMember(exchange: Exchange, local: LocalIdentity): boolean {
  if (namesThisCluster(exchange, local)) return true;
  if (!exchange.path.startsWith(leasesPath)) return false;

  const isChunked = exchange.header("transfer-encoding") !== "";
  return !isChunked && Number(exchange.header("content-length")) <= leaseRequestBytesMax;
}

/**
 * Creates the request router. Every request eventually gets a response. A handler error is a bug: it is
 * logged, and the response is 500.
 */
export function createPeerRoutes(options: PeerRoutesOptions): PeerRoutes {
  const { transport, member, clock } = options;
  const logger = options.logger.at("peer");
  const { local, limits } = transport;
  const snapshots = new SnapshotHandler(transport, clock, logger);

  const route = (exchange: Exchange): void | Promise<void> => {
    const { path } = exchange;
    if (transport.isStopped) return exchange.destroy();

    // These handlers decide for themselves how to treat a request for another cluster.
    if (path === pipelinePath) return handlePipeline(transport, exchange, logger);
    if (path.startsWith(streamPrefix)) return handleStream(transport, exchange, logger);
    if (path === snapshotPath) return snapshots.handle(exchange);
    if (path === probingPath) return handleProbing(exchange, clock);
    if (path === hashKvPath) return handleHashKv(exchange, { member, local, limits, logger });

    if (isForOtherCluster(exchange, local)) return exchange.sendError(412, clusterIdMismatch);
    return routeWithinCluster(exchange, options);
  };

  return (exchange) => {
    if (isOwnRequest(exchange, local)) {
      exchange.sendError(421, "the address leads to the caller itself");
      return;
    }

    const handled = route(exchange);
    handled?.catch((error: unknown) => {
      logger.error("peer request handler failed", {
        path: exchange.path,
        error: stackOf(error),
      });
      exchange.sendError(500, "Internal Server Error");
    });
  };
}

/** Routes a request that does not name another cluster. */
function routeWithinCluster(exchange: Exchange, options: PeerRoutesOptions): void | Promise<void> {
  const { transport, member, clock, backupPosition } = options;
  const { local, limits } = transport;
  const { path } = exchange;

  if (path.startsWith(promotePath)) return handlePromote(exchange, local, member);
  if (path.startsWith(maintenancePath)) return handleMaintenance(exchange, local, member);
  if (path.startsWith(statusPath))
    return handleStatus(exchange, member.log, addressHeaders(transport.reportedUrls()));
  if (path === basePath && member.log.bases) return handleBaseRequest(exchange, member.log.bases);
  if (path === witnessPath && member.log.witness) return handleWitness(exchange, local, member.log.witness);

  switch (path) {
    case "/members":
      return handleMembers(exchange, local, member);
    case "/version":
      return handleVersion(exchange, member);
    case downgradeEnabledPath:
      return handleDowngradeEnabled(exchange, local, member);
    case leasesPath:
    case leasesInternalPath:
    case leaseBatchPath:
    case overduePath:
      return handleLeases(exchange, { member, clock, limits });
    case auditLinesPath:
      return handleAuditLines(exchange, member);
    case reportPath:
      return handleReport(exchange, member);
    case backupPositionPath:
      return handleBackupPosition(exchange, backupPosition?.() ?? "");
    case joinPath:
    case joinHerePath:
      return handleJoin(exchange, member.log);
    default:
      return exchange.sendError(404, "404 page not found");
  }
}
