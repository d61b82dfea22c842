/**
 * Changes of the membership: checked, proposed as entries of their own kind, and answered once they are applied here. A
 * leader takes one at a time; what comes too early waits for its turn.
 */
import type { EtcdError } from "../../errors/etcd-error.ts";
import { errors } from "../../errors/table.ts";
import type { Clock } from "../../lib/clock.ts";
import type { MemberId } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import { clusterVersion } from "../../lib/versions.ts";
import { type Cluster, ConfChangeType } from "../../membership/cluster.ts";
import {
  computeMemberId,
  formatId,
  type Member,
  memberToJson,
  type Sha1,
  utf8,
} from "../../membership/member.ts";
import { rowFaults } from "../../membership/raft-members.ts";
import type { ConfChange } from "../../raft/confchange/types.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { LeaderCalls } from "../consensus/leader-calls.ts";
import type { ServerMetrics } from "../metrics/server-metrics.ts";
import type { Peers } from "../peers.ts";
import type { Proposal, Proposals } from "../propose/proposal.ts";
import type { Departure } from "./departure.ts";
import { checkAdd, checkPromote, checkRemove } from "./strict-reconfig.ts";

/** A learner with this part of the leader's log is ready to vote. */
const readyPart = 0.9;
/** Changes that may wait for their turn. */
const waitingMax = 1000;

export interface MemberChangesOptions {
  readonly cluster: Cluster;
  readonly node: RawNode;
  readonly peers: Peers;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly proposals: Proposals;
  readonly sha1: Sha1;
  readonly metrics: Pick<ServerMetrics, "learnersPromoted" | "promotionFailed">;
  /** `--strict-reconfig-check`. */
  readonly strict: boolean;
  readonly leaderCalls: LeaderCalls;
  readonly departure: Departure;
  /** Resolves when everything committed now is applied. */
  readonly caughtUp: () => Promise<void>;
  /** Carries out what Raft wants done. */
  readonly process: () => void;
}

interface WaitingChange {
  readonly change: ConfChange;
  readonly proposal: Proposal;
}

export class MemberChanges {
  readonly #options: MemberChangesOptions;
  #waiting: WaitingChange[] = [];
  /** Members whose promotion this one has repeated. */
  readonly #repeated = new Set<MemberId>();

  constructor(options: MemberChangesOptions) {
    this.#options = options;
  }

  /** Adds a member that will be found at `peerUrls`. It tells its name itself when it starts, unless the name is given. Rejects with etcd's errors, as all of these do. */
  async add(
    peerUrls: readonly string[],
    isLearner: boolean,
    name = "",
  ): Promise<{ member: Member; members: Member[] }> {
    const { clock, sha1 } = this.#options;
    const id = computeMemberId(sha1, peerUrls, "", Math.floor(clock.wallMs() / 1000));
    const member: Member = { id, peerUrls, isLearner, name, clientUrls: [] };
    this.#checkStrictly("member add", id, (context) => checkAdd(context, isLearner));
    const type = isLearner ? ConfChangeType.addLearnerNode : ConfChangeType.addNode;
    return { member, members: await this.#configure(type, id, memberToJson(member)) };
  }

  async remove(id: MemberId): Promise<Member[]> {
    this.#checkStrictly("member remove", id, (context) => checkRemove(context, id));
    const { cluster, departure } = this.#options;
    if (id !== cluster.localId) return this.#configure(ConfChangeType.removeNode, id, "");
    await departure.check();
    // A leader that goes as well may not have told this member that its removal is committed; then another one does.
    await Promise.race([this.#configure(ConfChangeType.removeNode, id, ""), departure.begun]);
    // Whoever takes this member out through itself switches it off next.
    await departure.known();
    return cluster.members().filter((member) => member.id !== id);
  }

  async update(id: MemberId, peerUrls: readonly string[]): Promise<Member[]> {
    const member: Member = { id, peerUrls, isLearner: false, name: "", clientUrls: [] };
    return this.#configure(ConfChangeType.updateNode, id, memberToJson(member));
  }

  /** Promotes a learner. Only the leader knows whether it is ready, so a follower forwards the request with the caller's `token`. */
  async promote(id: MemberId, token?: string): Promise<Member[]> {
    const { leaderCalls, cluster, peers } = this.#options;
    const answers = [
      errors.learnerNotReady,
      errors.memberNotFound,
      errors.memberNotLearner,
      errors.memberNotEnoughStarted,
    ];
    return leaderCalls.ask(async (leader) => {
      return leader.id === cluster.localId ? this.promoteHere(id) : peers.promote(leader, id, token);
    }, answers);
  }

  /** The same on the leader. Rejects with ErrNotLeader elsewhere. */
  async promoteHere(id: MemberId): Promise<Member[]> {
    const { caughtUp, node, metrics } = this.#options;
    await caughtUp();
    if (node.role !== "leader") throw errors.notLeader();
    try {
      this.#checkReady(id);
      this.#checkStrictly("member promote", id, checkPromote);
      const members = await this.#promote(id);
      metrics.learnersPromoted.inc();
      return members;
    } catch (error) {
      metrics.promotionFailed((error as Error).message);
      throw error;
    }
  }

  /**
   * For a leader that begins: promotes voters again whose rows were found to say that they are learners. This
   * member's rows are right by now, but the rows of other members may be as wrong, and an etcd 3.7 reads in its rows
   * who votes. A member whose rows are right refuses the promotion, and Raft ignores it. In a cluster with members
   * older than 3.7 nothing is proposed: they know the voters from elsewhere.
   */
  repeatPromotions(): void {
    const { cluster, logger } = this.#options;
    if (cluster.version !== clusterVersion) return;
    for (const { id, fault } of cluster.rowFaults) {
      if (fault !== rowFaults.notPromoted || this.#repeated.has(id)) continue;
      this.#repeated.add(id);
      logger.info("promoting a voter again, for members that did not record it", {
        "member-id": formatId(id),
      });
      this.#promote(id).catch(() => {});
    }
  }

  #promote(id: MemberId): Promise<Member[]> {
    const promoted: Member = { id, peerUrls: [], isLearner: false, name: "", clientUrls: [] };
    return this.#configure(ConfChangeType.addNode, id, memberToJson(promoted, true));
  }

  /** To be called in each tick, and when a leader is found or a change applied: proposes what waits. */
  retry(): void {
    if (this.#waiting.length > 0) this.#proposeWaiting();
  }

  #checkReady(id: MemberId): void {
    const { node, logger, cluster } = this.#options;
    const { progress } = node.status();
    const learner = progress.get(id);
    if (learner === undefined) throw errors.memberNotFound();
    const own = progress.get(cluster.localId);
    if (own === undefined || learner.match >= own.match * readyPart) return;
    logger.warn("rejecting promote learner: learner is not ready", {
      "member-id": formatId(id),
      "learner-ready-percent": learner.match / own.match,
      "ready-percent-threshold": readyPart,
    });
    throw errors.learnerNotReady();
  }

  #checkStrictly(
    what: string,
    id: MemberId,
    check: (context: { cluster: Cluster; peers: Peers; nowMs: number }) => void,
  ): void {
    const { strict, cluster, peers, clock, logger } = this.#options;
    if (!strict) return;
    try {
      check({ cluster, peers, nowMs: clock.monotonicMs() });
    } catch (error) {
      logger.warn(`rejecting ${what} request`, {
        "local-member-id": formatId(cluster.localId),
        "requested-member-id": formatId(id),
        error: (error as Error).message,
      });
      throw error;
    }
  }

  #configure(type: ConfChange["type"], nodeId: MemberId, context: string): Promise<Member[]> {
    const { proposals, clock } = this.#options;
    if (this.#waiting.length >= waitingMax) return Promise.reject(errors.tooManyRequests());
    return new Promise((resolve, reject) => {
      const done = (error: EtcdError | undefined, members: unknown) =>
        error ? reject(error) : resolve(members as Member[]);
      const { id, proposal } = proposals.register(clock.monotonicMs(), done);
      this.#waiting.push({ change: { id, type, nodeId, context: utf8(context) }, proposal });
      this.#proposeWaiting();
    });
  }

  #proposeWaiting(): void {
    const { node, proposals, process } = this.#options;
    while (this.#waiting.length > 0) {
      const { change, proposal } = this.#waiting[0]!;
      if (proposals.isPending(proposal)) {
        const refusal = node.proposeConfChange(change);
        if (
          refusal === "no leader" ||
          refusal === "transferring" ||
          refusal === "conf change not possible now"
        )
          break;
        if (refusal === undefined) proposal.sentTerm = node.term;
        else proposals.finish(proposal, errors.stopped());
      }
      this.#waiting.shift();
    }
    process();
  }
}
