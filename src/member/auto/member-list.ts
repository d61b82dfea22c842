/** Keeps a member's `--initial-cluster` current, in memory and in the file of server/known-members.ts. */
import type { Config } from "../../config/config.ts";
import { messageOf } from "../../lib/caught.ts";
import type { Timer } from "../../lib/clock.ts";
import type { Logger } from "../../lib/logger.ts";
import { waitAtMost } from "../../lib/wait-at-most.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import {
  applyEdits,
  hasMember,
  initialClusterWith,
  type KnownMember,
  type MembersRecord,
  membersFileOf,
  mergeMembers,
  readMembersRecord,
  recordsMembers,
  recordWaitMs,
  writeMembersRecord,
} from "../../server/known-members.ts";
import type { Cluster } from "../../state/membership/cluster.ts";

const retryMs = 60_000;

interface RunningServer {
  readonly cluster: Cluster;
  readonly hasLeader: boolean;
  watchStatus(listener: () => void): () => void;
}

export class MemberList {
  readonly #config: Config;
  readonly #logger: Logger;
  #record: MembersRecord | undefined;
  /** The JSON of the record in the file. */
  #stored: string | undefined;
  /** The server that is being followed, and the function that ends that. */
  #followed: { readonly server: RunningServer; readonly unwatch: () => void } | undefined;
  #writing: Promise<void> | undefined;
  #retry: Timer | undefined;
  #hasFailed = false;

  private constructor(config: Config, logger: Logger, record: MembersRecord | undefined) {
    this.#config = config;
    this.#logger = logger.at("bootstrap");
    this.#record = record;
    this.#stored = JSON.stringify(record);
  }

  static async open(config: Config, logger: Logger): Promise<MemberList> {
    const record = recordsMembers(config) ? await readMembersRecord(config) : undefined;
    return new MemberList(config, logger, record);
  }

  /** The value to use instead of the setting. It includes this member. */
  get initialCluster(): string {
    const config = this.#config;
    return recordsMembers(config) ? initialClusterWith(this.#record, config) : config.initialCluster;
  }

  /** True if neither the setting nor the cluster has ever listed this member. */
  get isUnlisted(): boolean {
    const { name, initialCluster } = this.#config;
    return recordsMembers(this.#config) && !hasMember(applyEdits(this.#record, initialCluster), name);
  }

  /** Records the membership of `server` until `stop` is called. */
  follow(server: RunningServer): void {
    if (!recordsMembers(this.#config)) return;

    this.#followed?.unwatch();
    this.#followed = { server, unwatch: server.watchStatus(() => this.#update()) };
    this.#update();
  }

  /** Resolves when no write is in progress, or the directory has not responded for a few seconds. */
  async stop(): Promise<void> {
    this.#followed?.unwatch();
    this.#followed = undefined;
    this.#retry?.cancel();
    this.#retry = undefined;
    if (this.#writing !== undefined) await waitAtMost(systemClock, recordWaitMs, this.#writing);
  }

  #update(): void {
    if (this.#followed === undefined) return;
    const { cluster, hasLeader } = this.#followed.server;

    // A new member replays the memberships from before its own, and a removed one no longer receives changes.
    const isCurrent = hasLeader && cluster.member(cluster.localId) !== undefined;
    if (!isCurrent) return;

    const { initialClusterToken, initialCluster } = this.#config;
    const record = { initialClusterToken, initialCluster, members: this.#membersOf(cluster) };
    this.#record = record;

    const mayWrite = this.#writing === undefined && this.#retry === undefined;
    if (!mayWrite || JSON.stringify(record) === this.#stored) return;

    this.#writing = this.#write(record).finally(() => {
      this.#writing = undefined;
      this.#update();
    });
  }

  #membersOf(cluster: Cluster): KnownMember[] {
    const named = cluster.members().filter(({ name }) => name !== "");
    const live = named.map(({ name, peerUrls, clientUrls }) => ({ name, peerUrls, clientUrls }));
    // A forced start gives up the peers, even if the data has none to remove.
    if (cluster.hasRemovedMembers || this.#config.forceNewCluster) return live;

    // No member has left, so a listed one that is missing has yet to join, as after a restore.
    return mergeMembers(applyEdits(this.#record, this.#config.initialCluster), live);
  }

  async #write(record: MembersRecord): Promise<void> {
    try {
      await writeMembersRecord(this.#config, record);
      this.#stored = JSON.stringify(record);
    } catch (error) {
      this.#retry = systemClock.after(retryMs, () => {
        this.#retry = undefined;
        this.#update();
      });
      if (this.#hasFailed) return;

      this.#hasFailed = true;
      this.#logger.warn("failed to record the membership", {
        path: membersFileOf(this.#config),
        error: messageOf(error),
        action: "make the directory writable, or keep --initial-cluster up to date",
      });
    }
  }
}
