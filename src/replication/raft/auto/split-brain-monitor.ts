/** Compares a running member with what its peers report. */
import type { Clock, Timer } from "../../../lib/clock.ts";
import type { Logger } from "../../../lib/logger.ts";
import { LostDataError } from "../../../lib/lost-data-error.ts";
import type { Cluster } from "../../../state/membership/cluster.ts";
import {
  type AutoClient,
  type AutoFlags,
  joinedPeers,
  type PolledPeer,
  pollPeers,
  type UrlsByName,
} from "./protocol.ts";
import { describeRival, detectRestoredPeers, isSeparate, type LocalCluster } from "./validate-local-state.ts";

const monitorIntervalMs = 2_000;
/**
 * A multi-member cluster with a leader and no suspected split brain is polled only once in this many
 * intervals.
 */
const quietIntervals = 5;
/**
 * Consecutive polls that must agree before the monitor changes its verdict. A membership change can look like
 * a split briefly.
 */
const confirmations = 2;

export interface MonitorOptions {
  readonly server: { readonly cluster: Cluster; readonly hasLeader: boolean };
  readonly flags: AutoFlags;
  readonly client: Pick<AutoClient, "status">;
  readonly clock: Pick<Clock, "after">;
  readonly logger: Logger;
  /** Called once, with a LostDataError, if the peers were restored without this member. */
  readonly onFatal: (error: Error) => void;
}

/**
 * Detects what validation could not, because a peer was unreachable then or was forced to start. Both sides
 * of a split brain may have acknowledged writes, so the monitor only reports it: an operator chooses which
 * history to keep.
 */
export class SplitBrainMonitor {
  readonly #options: MonitorOptions;
  #splitBrain: string | undefined;
  /** Consecutive polls that contradict the current verdict. */
  #contradictions = 0;
  #intervals = 0;
  #timer: Timer | undefined;

  constructor(options: MonitorOptions) {
    this.#options = options;
    const { urlsByName, hasClusterSecret } = options.flags;
    if (urlsByName.size > 1 || hasClusterSecret) this.#schedule();
  }

  /** Describes the peer that serves a separate cluster; undefined if there is none. */
  get splitBrain(): string | undefined {
    return this.#splitBrain;
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #schedule(): void {
    const { clock, onFatal } = this.#options;
    this.#timer = clock.after(monitorIntervalMs, () => void this.#check().catch(onFatal));
  }

  async #check(): Promise<void> {
    const { server, flags, client } = this.#options;
    const { cluster } = server;
    const isSingleMember = cluster.members().length === 1;
    const local = { localId: cluster.localId, clusterId: cluster.id, cluster, isSingleMember };

    const suspectsSplit = this.#splitBrain !== undefined || this.#contradictions > 0;
    const isQuiet = !isSingleMember && server.hasLeader && !suspectsSplit;
    const isDue = !isQuiet || this.#intervals % quietIntervals === 0;
    this.#intervals++;

    if (isDue) {
      const peers = await pollPeers({ ...flags, urlsByName: this.#peerUrls() }, client, local);
      const wasStopped = this.#timer === undefined;
      if (wasStopped) return;
      this.#evaluate(local, peers);
    }
    this.#schedule();
  }

  /** @throws LostDataError if the peers were restored without this member. */
  #evaluate(local: LocalCluster, peers: readonly PolledPeer[]): void {
    const { server, flags } = this.#options;

    const reason = server.hasLeader ? undefined : detectRestoredPeers(local, flags, peers);
    if (reason !== undefined) throw new LostDataError(reason);

    const rival = joinedPeers(peers).find(
      ({ status }) => status.hasLeader && isSeparate(local, flags, status),
    );
    // Without a leader, this member may have started before its peers had one, and would otherwise wait in
    // silence.
    const isLasting = server.hasLeader || rival?.status.clusterId !== local.clusterId;
    this.#observe(rival && isLasting ? describeRival(rival) : undefined);
  }

  /** With a cluster secret, the operator does not add later members to `--initial-cluster` (rule 14). */
  #peerUrls(): UrlsByName {
    const { server, flags } = this.#options;
    if (!flags.hasClusterSecret) return flags.urlsByName;

    const peers = server.cluster
      .members()
      .filter(({ id, name }) => name !== "" && id !== server.cluster.localId);
    return new Map([...flags.urlsByName, ...peers.map(({ name, peerUrls }) => [name, peerUrls] as const)]);
  }

  #observe(rival: string | undefined): void {
    const { logger, flags } = this.#options;
    const agrees = (rival === undefined) === (this.#splitBrain === undefined);
    this.#contradictions = agrees ? 0 : this.#contradictions + 1;
    if (this.#contradictions < confirmations) return;

    this.#contradictions = 0;
    this.#splitBrain = rival;
    if (rival === undefined) {
      logger.info("split brain resolved: no peer serves a separate cluster");
      return;
    }
    logger.error("split brain: another member is serving a separate cluster", {
      reason: rival,
      "data-dir": flags.dataDir,
      action:
        "choose the data to keep, stop the members of the other cluster, remove their data directories and start them again",
    });
  }
}
