/** Constructs the peer transport and peer listener from the configuration. */

import type { Config } from "../../config/config.ts";
import { HostNames } from "../../lib/host-names.ts";
import type { ClusterId, MemberId } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Metrics } from "../../lib/metrics.ts";
import { instanceHeaders } from "../../peer/cluster-headers.ts";
import { defaultPeerLimits } from "../../peer/limits.ts";
import type { LocalMember } from "../../peer/local-member.ts";
import { PeerServer } from "../../peer/peer-server.ts";
import { PeerTransport } from "../../peer/peer-transport.ts";
import { clusterFinder } from "../../peer/requests/cluster-finder.ts";
import { originalProbe } from "../../peer/requests/original.ts";
import { createPeerRoutes, isFromMember } from "../../peer/routes.ts";
import { SnapshotDir } from "../../peer/snapshot/snapshot-dir.ts";
import type { AutoClient } from "../../replication/raft/auto/protocol.ts";
import type { OriginalProbe } from "../../replication/raft/duplicate-member.ts";
import type { ClusterFinder } from "../../replication/raft/start/join-cluster.ts";
import { nodeDisk } from "../../runtime/disk/disk.ts";
import { lookupHost } from "../../runtime/dns/lookup-host.ts";
import { randomU64 } from "../../runtime/random.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import type { Member } from "../../state/membership/member.ts";
import type { Redirect } from "../../transport/http1/client/dial.ts";
import type { TlsIdentity } from "../../transport/tls/tls-identity.ts";
import { memoryBudgetOf } from "../settings.ts";
import { peerHostCheck } from "./peer-hosts.ts";

export interface PeerPortOptions {
  readonly config: Config;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** Holds snapshots while they are being received from peers. */
  readonly snapshotDir: string;
  readonly tls: TlsIdentity | undefined;
  /** Source address of outgoing peer connections. If undefined, the OS chooses. */
  readonly localAddress: string | undefined;
  readonly redirect?: Redirect | undefined;
  /** Cancels the requests of `finder`. */
  readonly signal?: AbortSignal | undefined;
}

/** Options for connecting to peers, which is also needed before this member has joined. */
export type DialOptions = Pick<PeerPortOptions, "config" | "logger" | "tls" | "localAddress" | "redirect">;

export const dialSettingsOf = ({ config, logger, tls, localAddress, redirect }: DialOptions) => ({
  clock: systemClock,
  logger,
  dialTimeoutMs: 1_000 + config.electionTimeoutMs,
  tls,
  localAddress,
  redirect,
});

/**
 * Whether the addresses that peers report can be trusted. Without `auto`, a member's advertised URLs are
 * ignored after its first start, and so may be wrong.
 */
export const followsMoves = (
  config: Pick<Config, "initialClusterState">,
  tls: Pick<TlsIdentity, "isRequired"> | undefined,
): boolean => tls?.isRequired === true && config.initialClusterState === "auto";

/** Creates a client that queries the members of an existing cluster. */
export function finderOf(
  options: DialOptions,
  signal: AbortSignal | undefined,
  instanceId?: string,
): ClusterFinder & AutoClient {
  const names = new HostNames({ lookup: lookupHost, logger: options.logger.at("bootstrap"), signal });
  return clusterFinder({ ...dialSettingsOf(options), names, signal, headers: instanceHeaders(instanceId) });
}

/**
 * The peer transport and listener. Created before the server, which needs the transport, and opened once the
 * server exists.
 */
export class PeerPort {
  readonly #options: PeerPortOptions;
  readonly #snapshots: SnapshotDir;
  readonly #instanceId = randomU64().toString(16);
  #transport: PeerTransport | undefined;
  #port: PeerServer | undefined;

  private constructor(options: PeerPortOptions, snapshots: SnapshotDir) {
    this.#options = options;
    this.#snapshots = snapshots;
  }

  static async create(options: PeerPortOptions): Promise<PeerPort> {
    const { snapshotDir: dir, metrics } = options;
    const snapshots = await SnapshotDir.open({ disk: nodeDisk, dir, clock: systemClock, metrics });
    return new PeerPort(options, snapshots);
  }

  /** A client that queries existing members during bootstrap. */
  get finder(): ClusterFinder & AutoClient {
    return finderOf(this.#options, this.#options.signal, this.#instanceId);
  }

  get originalProbe(): OriginalProbe {
    return originalProbe({ ...dialSettingsOf(this.#options), headers: instanceHeaders(this.#instanceId) });
  }

  /** Creates the transport once the member and cluster IDs are known. */
  connect(ids: { readonly localId: MemberId; readonly clusterId: ClusterId }): PeerTransport {
    const { config, metrics, tls } = this.#options;
    const memory = memoryBudgetOf(config);
    this.#transport = new PeerTransport({
      ...ids,
      ...dialSettingsOf(this.#options),
      localUrls: config.initialAdvertisePeerUrls.map(({ href }) => href),
      instanceId: this.#instanceId,
      snapshots: this.#snapshots,
      metrics,
      followsMoves: followsMoves(config, tls),
      limits: {
        // A message must fit at least one entry of the maximum request size.
        messageBytes: Math.max(defaultPeerLimits.messageBytes, 2 * config.maxRequestBytes),
        streamBytes: () => 4 * Math.max(memory().proposalBytes, config.maxRequestBytes),
        streamTimeoutMs: config.raftReadTimeoutMs,
        linkHeartbeatMs: config.raftReadTimeoutMs / 3,
        streamStallTimeoutMs: config.raftWriteTimeoutMs,
      },
    });
    return this.#transport;
  }

  /** Requests a peer's backup position. Rejects if the peer does not respond. */
  backupPositionOf(member: Member): Promise<string> {
    return this.#transport!.backupPosition(member);
  }

  /** Starts listening for peers of `server`. Rejects with a system error if a port cannot be bound. */
  async open(server: LocalMember, backupPosition?: () => string): Promise<void> {
    const { config, logger, tls } = this.#options;
    const transport = this.#transport!;
    transport.serve(server);
    tls?.settings.connections?.onRotation(() => transport.reconnect());
    const routes = createPeerRoutes({
      transport,
      member: server,
      clock: systemClock,
      logger,
      backupPosition,
    });
    const allowsHost = peerHostCheck(config, () => server.cluster.members());
    const memory = memoryBudgetOf(config);
    this.#port = new PeerServer({
      routes,
      clock: systemClock,
      logger,
      allowsHost,
      // A peer posts up to four messages at once while it has no stream.
      admission: {
        requestBytes: () => Math.max(memory().requestBytes / 2, 5 * config.maxRequestBytes),
        anonymousBytes: () => memory().anonymousBytes / 2,
      },
      isFromMember: (exchange) => isFromMember(exchange, transport.local),
    });
    const urls = config.listenPeerUrls.map(({ href }) => href);
    for (const { address } of await this.#port.listenAll(urls, tls, config.socketReusePort)) {
      logger.at("peer").info("serving peer traffic", { address });
    }
  }

  async stop(graceMs: number): Promise<void> {
    this.#transport?.stop();
    await this.#port?.close(graceMs);
  }
}
