/**
 * Membership changes: validated, proposed as ConfChange entries, and completed once they are applied locally.
 * A leader accepts one at a time, so later changes are queued.
 */

import type { ConfChange } from "../../../codec/conf-change.ts";
import { EtcdError, GrpcCode } from "../../../codec/errors/etcd-error.ts";
import { errors } from "../../../codec/errors/table.ts";
import type { Clock } from "../../../lib/clock.ts";
import { isWitnessId, type MemberId } from "../../../lib/ids.ts";
import type { Logger } from "../../../lib/logger.ts";
import { encodeUtf8 } from "../../../lib/utf8.ts";
import { clusterVersion } from "../../../lib/versions.ts";
import type { RawNode } from "../../../raft/raw-node.ts";
import type { Proposal } from "../../../state/apply/proposal.ts";
import { type Cluster, ConfChangeType } from "../../../state/membership/cluster.ts";
import { computeMemberId, formatId, type Member, memberToJson } from "../../../state/membership/member.ts";
import { rowMismatches } from "../../../state/membership/raft-members.ts";
import type { ServerMetrics } from "../../../state/metrics/server-metrics.ts";
import type { StateMachine } from "../../../state/state-machine.ts";
import { sha1 } from "../../initial-members.ts";
import type { LeaderCalls } from "../../leader-calls.ts";
import type { LogListener, Reconfiguration } from "../../log.ts";
import type { RaftPeers, RaftSettings } from "../options.ts";
import type { RaftLoop } from "../raft-loop.ts";
import type { Witness } from "../witness/witness.ts";
import type { Departure } from "./departure.ts";
import { NewLearners } from "./new-learners.ts";
import { checkAdd, checkPromote, checkRemove } from "./strict-reconfig.ts";

/** A learner is ready to vote once it has this fraction of the leader's log. */
const readyRatio = 0.9;
/** Maximum number of queued changes. */
const waitingMax = 1000;

export interface MemberChangesOptions {
  readonly cluster: Cluster;
  readonly node: Pick<RawNode, "role" | "term" | "commitIndex" | "status">;
  readonly peers: RaftPeers;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly machine: Pick<StateMachine, "proposals" | "whenApplied" | "rejections">;
  readonly metrics: Pick<ServerMetrics, "learnersPromoted" | "promotionFailed">;
  readonly settings: Pick<RaftSettings, "strictReconfigCheck" | "lacksPeerPort">;
  readonly leaderCalls: LeaderCalls;
  readonly departure: Departure;
  readonly witness: Pick<Witness, "checkRemoval">;
  readonly listener: Pick<LogListener, "learnerMatches">;
  readonly loop: Pick<RaftLoop, "withNode" | "process">;
}

interface WaitingChange {
  readonly change: ConfChange;
  readonly proposal: Proposal;
}

export class MemberChanges implements Reconfiguration {
  readonly newLearners: NewLearners;
  readonly #options: MemberChangesOptions;
  #waiting: WaitingChange[] = [];
  /** Members whose promotion this member has proposed again. */
  readonly #repeated = new Set<MemberId>();

  constructor(options: MemberChangesOptions) {
    this.#options = options;
    this.newLearners = new NewLearners(options);
  }

  /**
   * Adds a member at `peerUrls`. Unless `name` is given, the member publishes its name when it starts. Like
   * the other methods, rejects with etcd's errors.
   */
  async add(
    peerUrls: readonly string[],
    isLearner: boolean,
    name = "",
  ): Promise<{ member: Member; members: Member[] }> {
    const { clock, machine, settings } = this.#options;
    // A new member may need a snapshot, and the quorum would depend on it.
    if (machine.rejections?.isSingleMember && machine.rejections.alarm !== undefined) {
      const message =
        "etclite: this member is corrupt; if that lasts, run `etclite utl repair` before adding members";
      throw new EtcdError(GrpcCode.failedPrecondition, message);
    }
    // The quorum would include a member that can never respond, so not even its removal could be committed.
    if (!isLearner && settings.lacksPeerPort) {
      const message =
        "etclite: this member has no peer port, so a second voter would stop it for good; " +
        "start it with listenPeerUrls and update its peer URLs to match, or start a local cluster with more members";
      throw new EtcdError(GrpcCode.failedPrecondition, message);
    }
    if (!isLearner) this.#options.cluster.checkNewVoter();
    const id = computeMemberId(sha1, peerUrls, "", Math.floor(clock.wallMs() / 1000));
    const member: Member = { id, peerUrls, isLearner, name, clientUrls: [] };
    this.#checkStrictly("member add", id, (context) => checkAdd(context, isLearner));
    const type = isLearner ? ConfChangeType.addLearnerNode : ConfChangeType.addNode;
    return { member, members: await this.#configure(type, id, memberToJson(member)) };
  }

  async remove(id: MemberId): Promise<Member[]> {
    const { cluster, departure, witness } = this.#options;
    if (isWitnessId(id)) throw errors.memberNotFound();
    if (cluster.witnessId !== undefined) await witness.checkRemoval(id);
    this.#checkStrictly("member remove", id, (context) => checkRemove(context, id));
    if (id !== cluster.localId) return this.#configure(ConfChangeType.removeNode, id, "");
    await departure.check();
    // A leader that is also leaving may not notify this member that its removal is committed; another peer
    // then reports it.
    await Promise.race([this.#configure(ConfChangeType.removeNode, id, ""), departure.removed]);
    // A client that asks a member to remove itself is likely to shut that member down next.
    await departure.waitForPropagation();
    return cluster.members().filter((member) => member.id !== id);
  }

  /** Adds or removes a witness. An etcd member that replays these entries later needs a URL in the first. */
  changeWitness(change: "add" | "remove", id: MemberId): Promise<Member[]> {
    if (change === "remove") return this.#configure(ConfChangeType.removeNode, id, "");
    const peerUrls = ["http://witness.invalid:2380"];
    const context = memberToJson({ id, peerUrls, isLearner: false, name: "", clientUrls: [] });
    return this.#configure(ConfChangeType.addNode, id, context);
  }

  async update(id: MemberId, peerUrls: readonly string[]): Promise<Member[]> {
    const member: Member = { id, peerUrls, isLearner: false, name: "", clientUrls: [] };
    return this.#configure(ConfChangeType.updateNode, id, memberToJson(member));
  }

  /**
   * Promotes a learner. Only the leader knows whether it is ready, so a follower forwards the request with
   * the caller's `token`.
   */
  async promote(id: MemberId, token?: string): Promise<Member[]> {
    const { leaderCalls, cluster, peers } = this.#options;
    if (cluster.member(id)?.isLearner) cluster.checkNewVoter();
    const finalErrors = [
      "learnerNotReady",
      "memberNotFound",
      "memberNotLearner",
      "memberNotEnoughStarted",
    ] as const;
    return leaderCalls.call(async (leader) => {
      return leader.id === cluster.localId ? this.promoteHere(id) : peers.promote(leader, id, token);
    }, finalErrors);
  }

  /**
   * Promotes a learner without forwarding.
   * @throws EtcdError `notLeader` on a follower.
   */
  async promoteHere(id: MemberId): Promise<Member[]> {
    const { machine, node, metrics } = this.#options;
    await new Promise<void>((resolve) => machine.whenApplied(node.commitIndex, resolve));
    if (node.role !== "leader") throw errors.notLeader();
    try {
      this.#checkReady(id);
      this.#checkStrictly("member promote", id, checkPromote);
      await this.#checkData(id);
      const members = await this.#promote(id);
      metrics.learnersPromoted.inc();
      return members;
    } catch (error) {
      metrics.promotionFailed((error as Error).message);
      throw error;
    }
  }

  /**
   * Called on a new leader: promotes again the voters whose rows listed them as learners. The local rows are
   * correct by now, but the peers' rows may have the same error, and etcd 3.7 reads the voters from its rows.
   * A member with correct rows rejects the promotion, and Raft ignores it. Nothing is proposed if any member
   * is older than 3.7, because those versions do not read the voters from the rows.
   */
  repeatPromotions(): void {
    const { cluster, logger } = this.#options;
    if (cluster.version !== clusterVersion) return;
    for (const { id, mismatch } of cluster.rowMismatches) {
      if (mismatch !== rowMismatches.notPromoted || this.#repeated.has(id)) continue;
      this.#repeated.add(id);
      logger.info("repeating the promotion of a voter for members that did not record it", {
        "member-id": formatId(id),
      });
      this.#promote(id).catch(() => {});
    }
  }

  #promote(id: MemberId): Promise<Member[]> {
    const promoted: Member = { id, peerUrls: [], isLearner: false, name: "", clientUrls: [] };
    return this.#configure(ConfChangeType.addNode, id, memberToJson(promoted, true));
  }

  /**
   * Proposes queued changes. Must be called on every tick, when a leader is elected, and after a change is
   * applied.
   */
  retry(): void {
    if (this.#waiting.length > 0) this.#proposeWaiting();
  }

  #checkReady(id: MemberId): void {
    const { node, logger, cluster } = this.#options;
    const { progress } = node.status();
    const learner = progress.get(id);
    if (learner === undefined) throw errors.memberNotFound();
    const own = progress.get(cluster.localId);
    if (own === undefined || learner.match >= own.match * readyRatio) return;
    logger.warn("rejecting promote learner: learner is not ready", {
      "member-id": formatId(id),
      "learner-ready-percent": learner.match / own.match,
      "ready-percent-threshold": readyRatio,
    });
    throw errors.learnerNotReady();
  }

  /**
   * Every rejection is etcd's `learnerNotReady`, on which clients and peers retry. The server log has the
   * reason.
   */
  async #checkData(id: MemberId): Promise<void> {
    const { cluster, peers, listener, logger, node } = this.#options;
    const learner = cluster.member(id);
    // Applying the change rejects it with etcd's error.
    if (!learner?.isLearner) return;

    const connectedSinceMs = peers.activeSinceMs(id);
    if (connectedSinceMs === undefined) {
      logger.warn("rejecting promote learner: learner is not connected", { "member-id": formatId(id) });
      throw errors.learnerNotReady();
    }

    // Scripts written for etcd promote only once, and the comparison of a large store outlasts their timeout.
    const matches = await listener.learnerMatches(learner, connectedSinceMs);
    const mayVote = matches ?? this.newLearners.has(id);
    if (!mayVote) throw errors.learnerNotReady();

    // A former leader's proposal would go to the next leader, which has not checked the learner.
    if (node.role !== "leader") throw errors.notLeader();
  }

  #checkStrictly(
    operation: string,
    id: MemberId,
    check: (context: { cluster: Cluster; peers: RaftPeers; nowMs: number }) => void,
  ): void {
    const { settings, cluster, peers, clock, logger } = this.#options;
    if (!settings.strictReconfigCheck) return;
    try {
      check({ cluster, peers, nowMs: clock.monotonicMs() });
    } catch (error) {
      logger.warn(`rejecting ${operation} request`, {
        "local-member-id": formatId(cluster.localId),
        "requested-member-id": formatId(id),
        error: (error as Error).message,
      });
      throw error;
    }
  }

  #configure(type: ConfChange["type"], nodeId: MemberId, context: string): Promise<Member[]> {
    const { machine, clock } = this.#options;
    if (this.#waiting.length >= waitingMax) return Promise.reject(errors.tooManyRequests());
    return new Promise((resolve, reject) => {
      const done = (error: EtcdError | undefined, members: unknown) =>
        error ? reject(error) : resolve(members as Member[]);
      const { id, proposal } = machine.proposals.register(clock.monotonicMs(), done);
      this.#waiting.push({ change: { id, type, nodeId, context: encodeUtf8(context) }, proposal });
      this.#proposeWaiting();
    });
  }

  #proposeWaiting(): void {
    const { loop } = this.#options;
    // The deferred ticks of an idle member must run first, or they would count against a new voter.
    loop.withNode((node) => this.#proposeTo(node));
    loop.process();
  }

  #proposeTo(node: Pick<RawNode, "proposeConfChange" | "term">): void {
    const { proposals } = this.#options.machine;
    while (this.#waiting.length > 0) {
      const { change, proposal } = this.#waiting[0]!;
      if (proposals.isPending(proposal)) {
        const rejection = node.proposeConfChange(change);
        if (
          rejection === "no leader" ||
          rejection === "transferring" ||
          rejection === "conf change not possible now"
        )
          break;
        if (rejection === undefined) proposal.sentTerm = node.term;
        else proposals.finish(proposal, errors.stopped());
      }
      this.#waiting.shift();
    }
  }
}
