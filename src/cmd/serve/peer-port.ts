/** The members' port, made from the configuration. */
import type { Config } from "../../config/config.ts";
import { HostNames } from "../../lib/host-names.ts";
import type { ClusterId, MemberId } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Metrics } from "../../lib/metrics.ts";
import type { Member } from "../../membership/member.ts";
import { defaultPeerLimits } from "../../peers/limits.ts";
import { PeerServer } from "../../peers/peer-server.ts";
import { PeerTransport } from "../../peers/peer-transport.ts";
import { clusterFinder } from "../../peers/requests/cluster-finder.ts";
import { createPeerRoutes } from "../../peers/routes.ts";
import { SnapshotDir } from "../../peers/snapshot/snapshot-dir.ts";
import { nodeDisk } from "../../runtime/disk.ts";
import { lookupHost } from "../../runtime/lookup-host.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import type { EtcdServer } from "../../server/etcd-server.ts";
import type { AutoClient } from "../../server/members/auto/protocol.ts";
import type { ClusterFinder } from "../../server/members/join-cluster.ts";
import type { TlsIdentity } from "../../transport/tls/tls-identity.ts";

export interface PeerPortOptions {
  readonly config: Config;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** Where snapshots of other members are kept while they come in. */
  readonly snapshotDir: string;
  readonly tls: TlsIdentity | undefined;
  /** To call other members from; the system chooses without it. */
  readonly localAddress: string | undefined;
}

/** How a member calls others, also before it is one of them. */
export type Dialling = Pick<PeerPortOptions, "config" | "logger" | "tls" | "localAddress">;

const diallingOf = ({ config, logger, tls, localAddress }: Dialling) => ({
  clock: systemClock,
  logger,
  dialTimeoutMs: 1_000 + config.electionTimeoutMs,
  tls,
  localAddress,
});

/** Asks the members that are there. */
export function finderOf(dialling: Dialling): ClusterFinder & AutoClient {
  const names = new HostNames({ lookup: lookupHost, logger: dialling.logger.at("lib/host-names.ts") });
  return clusterFinder({ ...diallingOf(dialling), names });
}

/** Made before the server, for which it carries messages, and opened for it afterwards. */
export class PeerPort {
  readonly #options: PeerPortOptions;
  readonly #snapshots: SnapshotDir;
  #transport: PeerTransport | undefined;
  #port: PeerServer | undefined;

  private constructor(options: PeerPortOptions, snapshots: SnapshotDir) {
    this.#options = options;
    this.#snapshots = snapshots;
  }

  static async make(options: PeerPortOptions): Promise<PeerPort> {
    const { snapshotDir: dir, metrics } = options;
    const snapshots = await SnapshotDir.open({ disk: nodeDisk, dir, clock: systemClock, metrics });
    return new PeerPort(options, snapshots);
  }

  /** For a start: asks the members that are there. */
  get finder(): ClusterFinder & AutoClient {
    return finderOf(this.#options);
  }

  /** The other members, for a server that knows who it is. */
  connect(ids: { readonly localId: MemberId; readonly clusterId: ClusterId }): PeerTransport {
    const { config, metrics } = this.#options;
    this.#transport = new PeerTransport({
      ...ids,
      ...diallingOf(this.#options),
      localUrls: config.initialAdvertisePeerUrls.map(({ href }) => href),
      snapshots: this.#snapshots,
      metrics,
      limits: {
        // A message holds at least one entry, however large --max-request-bytes allows it to be.
        messageBytes: Math.max(defaultPeerLimits.messageBytes, 2 * config.maxRequestBytes),
        streamBytes: Math.max(defaultPeerLimits.streamBytes, 4 * config.maxRequestBytes),
        streamTimeoutMs: config.raftReadTimeoutMs,
        streamStallTimeoutMs: config.raftWriteTimeoutMs,
      },
    });
    return this.#transport;
  }

  /** Requests a peer's backup checkpoint. Rejects if the peer does not respond. */
  backupCheckpointOf(member: Member): Promise<string> {
    return this.#transport!.backupCheckpoint(member);
  }

  /** Opens the port for `server`. Rejects with the system's error. */
  async open(server: EtcdServer, backupCheckpoint?: () => string): Promise<void> {
    const { config, logger, tls } = this.#options;
    const transport = this.#transport!;
    transport.serve(server);
    const routes = createPeerRoutes({
      transport,
      member: server,
      clock: systemClock,
      logger,
      backupCheckpoint,
    });
    this.#port = new PeerServer({ routes, clock: systemClock, logger });
    const urls = config.listenPeerUrls.map(({ href }) => href);
    for (const { address } of await this.#port.listenAll(urls, tls, config.socketReusePort)) {
      logger.at("cmd/serve/peer-port.ts").info("serving peer traffic", { address });
    }
  }

  async stop(graceMs: number): Promise<void> {
    this.#transport?.stop();
    await this.#port?.close(graceMs);
  }
}
